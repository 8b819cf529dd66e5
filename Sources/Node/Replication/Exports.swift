// The inputs and outputs of `PartitionMachine` use the types of `KVOperations`, so every user of this module needs
// them.
@_exported public import KVOperations
