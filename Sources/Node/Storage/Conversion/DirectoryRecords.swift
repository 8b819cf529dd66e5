public import KVProtocols

extension StorageConversion.Place {
    /// Passes every record in a stopped node's data directory to `body`, including tombstones. The records are ordered
    /// by partition and key, in pages of up to 1,000 records or 16 MiB. Records that are only in the journal are first
    /// flushed to the backend. A transaction that the node knows to have taken effect is included completely, and any
    /// other transaction is omitted completely.
    /// - Parameter partitions: the cluster's number of partitions.
    /// - Throws: `.inUse` while a node runs in the directory, `.foreign` if the directory holds no data of this backend
    ///   type or a `DataDirectory.setAside` of it was interrupted, `.unsupported` for a backend that is not durable,
    ///   `.damaged` if a record fails verification, the backend's errors as `StorageError`, and the errors of `body`.
    public func records(_ partitions: Int, _ body: ([(key: Key, record: Record)]) throws -> Void) throws {
        let disk = SystemDisk()
        let disownedKeys: [Key] = try flushJournalToBackend(partitions, disk)
        let directory = try DataDirectory(path: path, backendType: type, disk: disk, newIdentity: nil)
        defer { directory.release() }
        let backend = try open(partitions)
        backend.keyFiles?.disown(disownedKeys)
        let result = Result {
            for partition in 0..<partitions {
                let id = PartitionID(UInt16(partition))
                var missing = try DirectoryRecords.missingWrites(of: id, in: backend)[...]
                var pages = RecordPages(backend, id, after: nil, limits: FlushJob.Limits())
                while let page = try pages.next() { try body(DirectoryRecords.merge(page, &missing)) }
                if !missing.isEmpty { try body(missing.map { ($0.key, $0.record) }) }
            }
        }
        try backend.close()
        try result.get()
    }
}

/// Completes a backend's records with the writes of chosen transactions that are only in the transaction record.
private enum DirectoryRecords {
    /// Returns the writes of chosen transactions that this member has not stored yet, in key order.
    ///
    /// The leader sends a transaction's writes only once the transaction is chosen. A stored write therefore proves
    /// that its transaction is chosen, and so does a newer stored version of the same key from the same leader. Every
    /// earlier transaction in the transaction record is then chosen too.
    static func missingWrites(of partition: PartitionID, in backend: any StorageBackend) throws(StorageError)
        -> [KeyRecord]
    {
        guard let register = try BackendRegister.readRegister(backend, partition)?.register else { return [] }
        var storedVersions: [Key: Version] = [:]
        for write in register.entries.flatMap(\.writes) {
            storedVersions[write.key] = try backend.version(partition, write.key) ?? .zero
        }
        let lastChosenIndex = register.entries.lastIndex { entry in
            entry.writes.contains { write in
                let version = storedVersions[write.key] ?? .zero
                return version.ballot == write.record.version.ballot && version >= write.record.version
            }
        }
        guard let lastChosenIndex else { return [] }
        var newest: [Key: KeyRecord] = [:]
        for write in register.entries[...lastChosenIndex].flatMap(\.writes)
        where write.record.version > storedVersions[write.key] ?? .zero {
            newest[write.key] = write
        }
        return newest.values.sorted { $0.key < $1.key }
    }

    /// Returns the page, merged with the records of `missing` up to the page's last key. Removes the merged records
    /// from `missing`.
    static func merge(
        _ page: [(key: Key, record: Record)], _ missing: inout ArraySlice<KeyRecord>
    ) -> [(key: Key, record: Record)] {
        guard !missing.isEmpty else { return page }
        var merged: [(key: Key, record: Record)] = []
        for entry in page {
            while let next = missing.first, next.key < entry.key {
                merged.append((next.key, next.record))
                missing.removeFirst()
            }
            if let next = missing.first, next.key == entry.key {
                merged.append((next.key, next.record))
                missing.removeFirst()
            } else {
                merged.append(entry)
            }
        }
        return merged
    }
}
