/// A noncopyable view of an operation in a batch. Inspecting it causes no reference counting.
public struct OperationInPlace: ~Copyable {
    public let operation: StorageOperation
}

extension [StorageOperation] {
    /// Passes every operation to `body`, in order, without copying it.
    ///
    /// Use this method in backends that do little work per operation. A `for`-`in` loop copies an operation each time
    /// it is passed to a function, which retains and releases four references. That costs about as much as appending a
    /// short record in LMDB.
    @inlinable
    public func forEachInPlace<Failure: Error>(
        _ body: (borrowing OperationInPlace) throws(Failure) -> Void
    ) throws(Failure) {
        try withUnsafeBufferPointer { operations throws(Failure) in
            // A struct with one field has the same memory layout as that field.
            guard let start = UnsafeRawPointer(operations.baseAddress)?.assumingMemoryBound(to: OperationInPlace.self)
            else { return }
            for index in 0..<operations.count { try body(start[index]) }
        }
    }
}
