/// Determines which data directory may write to a backend's store. Nodes, the controller and the tools check this
/// before they write.
///
/// A data directory's lock protects only a store inside that directory. An external store, such as a table on a
/// database server, is reachable from any directory with the same options. The store therefore records its owner's
/// *identity*, a number that identifies the data directory.
package struct StoreOwnership {
    /// A summary of a store's content.
    package struct Content: Sendable {
        /// The identity of the data directory that owns the store; `nil` if none is recorded.
        package let owner: UInt64?
        /// Whether a node or controller has run on the store. `false` if the store was only the target of an unfinished
        /// copy.
        package let hasBeenUsed: Bool
        package let isEmpty: Bool
    }

    /// The metadata name of a node's checkpoint, which contains the owner's identity in the 8 bytes at offset 9. Stores
    /// of earlier releases record their owner only there.
    package static let checkpointMetadataName: String = "storage_checkpoint"
    package static let controllerMetadataName: String = "controller_state"
    private static let ownerMetadataName: String = "storage_owner"
    /// The metadata name of the record that holds the latest claimant's identity. See `claim`.
    private static let arrivalMetadataName: String = "storage_claim_arrival"
    /// The metadata name of the record that a claimant sets to exclude later claimants. See `claim`.
    private static let doorMetadataName: String = "storage_claim_door"

    private let backend: any StorageBackend
    private let partitions: Int

    package init(of backend: any StorageBackend, partitions: Int) {
        self.backend = backend
        self.partitions = partitions
    }

    /// Inspects the store without writing to it. Cost: a few lookups, and one short scan of each partition if the store
    /// records no owner.
    package func inspect() throws(StorageError) -> Content {
        if let checkpoint = try backend.metadata(.node, Self.checkpointMetadataName) {
            return Content(owner: try Self.identity(in: checkpoint.dropFirst(9)), hasBeenUsed: true, isEmpty: false)
        }
        let owner: UInt64? = try readIdentity(named: Self.ownerMetadataName)
        let hasBeenUsed: Bool = try backend.metadata(.node, Self.controllerMetadataName) != nil
        let doorClaimant: UInt64? = try readIdentity(named: Self.doorMetadataName)
        var isEmpty: Bool = owner == nil && !hasBeenUsed && doorClaimant == nil
        for number in 0..<partitions where isEmpty {
            let request = ScanRequest(partition: PartitionID(UInt16(number)), limit: 1, values: false)
            isEmpty = try backend.scan(request).entries.isEmpty
        }
        return Content(owner: owner, hasBeenUsed: hasBeenUsed, isEmpty: isEmpty)
    }

    /// Checks that the caller may write to the store. Writes nothing.
    /// - Parameters:
    ///   - identity: the identity of the writer's data directory; `nil` if the store should be new.
    ///   - adoptsData: whether data without a recorded owner belongs to the writer, as in a directory from an earlier
    ///     release.
    /// - Throws: `.foreign`, with a message that gives the fix, or the backend's errors.
    @discardableResult
    package func check(for identity: UInt64?, adoptsData: Bool = false) throws(StorageError) -> Content {
        let found: Content = try inspect()
        guard let identity else {
            guard found.isEmpty else { throw Self.notEmptyError }
            return found
        }
        if let owner = found.owner {
            guard owner == identity else { throw Self.otherOwnerError }
        } else if let doorClaimant = try self.readIdentity(named: Self.doorMetadataName) {
            guard doorClaimant == identity else { throw Self.concurrentClaimError }
        } else if !found.isEmpty, !adoptsData {
            throw Self.notEmptyError
        }
        return found
    }

    /// Runs `check`, and then durably records the owner. If several directories claim a store concurrently, at most one
    /// succeeds.
    ///
    /// A backend has no compare-and-swap, so this uses Lamport's splitter. A claimant first writes its identity to the
    /// arrival record. It fails if the door record is already set, and otherwise sets the door record. It wins if the
    /// arrival record still holds its identity. Both records are kept, to stop a slower claimant.
    package func claim(for identity: UInt64, adoptsData: Bool = false) throws(StorageError) {
        guard try check(for: identity, adoptsData: adoptsData).owner == nil else { return }
        // If a crash interrupted this claim after the door record was set, resume at the final check.
        if try self.readIdentity(named: Self.doorMetadataName) != identity {
            try write(identity, to: Self.arrivalMetadataName)
            guard try self.readIdentity(named: Self.doorMetadataName) == nil else { throw Self.concurrentClaimError }
            try write(identity, to: Self.doorMetadataName)
        }
        guard let lastArrival = try self.readIdentity(named: Self.arrivalMetadataName) else {
            throw StorageError(
                .damaged, "the backend's metadata differs from what was written; test it with `kv backend verify`")
        }
        guard lastArrival == identity else { throw Self.concurrentClaimError }
        try write(identity, to: Self.ownerMetadataName)
    }

    private func write(_ identity: UInt64, to name: String) throws(StorageError) {
        try backend.apply([.metadata(.node, name, withUnsafeBytes(of: identity.littleEndian) { Array($0) })])
    }

    private func readIdentity(named name: String) throws(StorageError) -> UInt64? {
        guard let bytes = try backend.metadata(.node, name) else { return nil }
        return try Self.identity(in: bytes[...])
    }

    private static func identity(in bytes: ArraySlice<UInt8>) throws(StorageError) -> UInt64 {
        guard bytes.count >= 8 else { throw StorageError(.damaged, "the record of the store's owner is unreadable") }
        return bytes.prefix(8).reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    package static let otherOwnerError = StorageError(
        .foreign,
        """
        the backend's store belongs to another data directory. If another node uses it, change this backend's options \
        to name a store of its own. If files were copied here, restore this directory's own. If this directory was \
        wiped or its data was moved aside, the store may be the only copy: delete the store's content only if the \
        other replicas are complete
        """)

    package static let notEmptyError = StorageError(
        .foreign,
        """
        the backend's options name a store that already has data, and it was left unchanged. Name an empty store, \
        such as a new table, or delete the store's content if no node needs it
        """)

    private static let concurrentClaimError = StorageError(
        .foreign,
        """
        another node has started on the backend's store at the same time. Change the backend's options to give each \
        node a new, empty store of its own
        """)
}
