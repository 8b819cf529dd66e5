/// Decides who may write to a backend's store. Nodes, the controller and the tools check it before they write.
///
/// The lock of a data directory protects only a store inside it. One outside, such as a table on a database server, can
/// be reached from any directory with the same options, so the store itself records its directory's identity.
package struct StoreOwnership {
    /// What a store holds.
    package struct Content: Sendable {
        /// The identity of its data directory; `nil` if it records none.
        package let owner: UInt64?
        /// Whether it has been the store of a process, and not only the target of an unfinished copy.
        package let hasServed: Bool
        package let isEmpty: Bool
    }

    /// A node's checkpoint, which has the identity in its bytes 9 to 16. It is all that released stores record.
    package static let checkpointName: String = "storage_checkpoint"
    package static let controllerStateName: String = "controller_state"
    private static let ownerName: String = "storage_owner"
    private static let arrivalName: String = "storage_claim_arrival"
    private static let doorName: String = "storage_claim_door"

    private let backend: any StorageBackend
    private let partitions: Int

    package init(of backend: any StorageBackend, partitions: Int) {
        self.backend = backend
        self.partitions = partitions
    }

    /// Writes nothing. Cost: a few lookups, and one short scan of each partition if the store records no owner.
    package func content() throws(StorageError) -> Content {
        if let checkpoint = try backend.metadata(.node, Self.checkpointName) {
            return Content(owner: try Self.identity(in: checkpoint.dropFirst(9)), hasServed: true, isEmpty: false)
        }
        let owner: UInt64? = try identity(named: Self.ownerName)
        let hasServed: Bool = try backend.metadata(.node, Self.controllerStateName) != nil
        let door: UInt64? = try identity(named: Self.doorName)
        var isEmpty: Bool = owner == nil && !hasServed && door == nil
        for number in 0..<partitions where isEmpty {
            let request = ScanRequest(partition: PartitionID(UInt16(number)), limit: 1, values: false)
            isEmpty = try backend.scan(request).entries.isEmpty
        }
        return Content(owner: owner, hasServed: hasServed, isEmpty: isEmpty)
    }

    /// Checks that the store may be written. Writes nothing.
    /// - Parameters:
    ///   - identity: that of the writer's data directory; `nil` if the store should be new.
    ///   - adoptsData: whether data that records no owner is the writer's own, as in a released directory.
    /// - Throws: `.foreign` with the remedy, and the backend's errors.
    @discardableResult
    package func check(for identity: UInt64?, adoptsData: Bool = false) throws(StorageError) -> Content {
        let found: Content = try content()
        guard let identity else {
            guard found.isEmpty else { throw Self.notEmpty }
            return found
        }
        if let owner = found.owner {
            guard owner == identity else { throw Self.foreign }
        } else if let door = try self.identity(named: Self.doorName) {
            guard door == identity else { throw Self.contested }
        } else if !found.isEmpty, !adoptsData {
            throw Self.notEmpty
        }
        return found
    }

    /// Like `check`, and then durably records the owner. Of directories that claim a store together, at most one
    /// succeeds.
    ///
    /// A backend has no compare-and-swap, so this is Lamport's splitter: announce the arrival, close the door unless it
    /// is closed, and win if no other arrival has followed. Both records stay, to stop a slower claim.
    package func claim(for identity: UInt64, adoptsData: Bool = false) throws(StorageError) {
        guard try check(for: identity, adoptsData: adoptsData).owner == nil else { return }
        // A claim that a crash has interrupted continues behind the door.
        if try self.identity(named: Self.doorName) != identity {
            try write(identity, to: Self.arrivalName)
            guard try self.identity(named: Self.doorName) == nil else { throw Self.contested }
            try write(identity, to: Self.doorName)
        }
        guard let lastArrival = try self.identity(named: Self.arrivalName) else {
            throw StorageError(
                .damaged, "the backend's metadata differs from what was written; test it with `kv backend verify`")
        }
        guard lastArrival == identity else { throw Self.contested }
        try write(identity, to: Self.ownerName)
    }

    private func write(_ identity: UInt64, to name: String) throws(StorageError) {
        try backend.apply([.metadata(.node, name, withUnsafeBytes(of: identity.littleEndian) { Array($0) })])
    }

    private func identity(named name: String) throws(StorageError) -> UInt64? {
        guard let bytes = try backend.metadata(.node, name) else { return nil }
        return try Self.identity(in: bytes[...])
    }

    private static func identity(in bytes: ArraySlice<UInt8>) throws(StorageError) -> UInt64 {
        guard bytes.count >= 8 else { throw StorageError(.damaged, "the record of the store's owner is unreadable") }
        return bytes.prefix(8).reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    package static let foreign = StorageError(
        .foreign,
        """
        the backend's store belongs to another data directory. If another node uses it, change this backend's options \
        to name a store of its own. If files were copied here, restore this directory's own. If this directory was \
        wiped or its data was moved aside, the store may be the only copy: delete the store's content only if the \
        other replicas are complete
        """)

    package static let notEmpty = StorageError(
        .foreign,
        """
        the backend's options name a store that already has data, and it was left unchanged. Name an empty store, \
        such as a new table, or delete the store's content if no node needs it
        """)

    private static let contested = StorageError(
        .foreign,
        """
        another node has started on the backend's store at the same time. Change the backend's options to give each \
        node a new, empty store of its own
        """)
}
