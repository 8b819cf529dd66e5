// The machine's inputs and outputs are made of these types, so every user of this module needs them.
@_exported public import KVOperations
