// This target has no interface; linking it is its whole effect.
