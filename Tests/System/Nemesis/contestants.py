"""A stand-in for tools.Tools."""


class Nothing:
    """Tools of a run that injects nothing but kills."""

    shim = None
