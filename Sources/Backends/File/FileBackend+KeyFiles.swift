package import KVProtocols
import Synchronization

extension FileBackend: KeyFiles {
    package func key(ofFile name: String) -> Key? { FileName.key(of: name) }

    package func disown(_ keys: [Key]) {
        for key in keys {
            shards[Int(key.partition(of: partitions).rawValue)].state.withLock { _ = $0.index.remove(key) }
        }
    }

    package func disownUnreadableFiles() throws(StorageError) {
        let directories: FileDirectories = try usableDirectories()
        _ = try directories.values.forEachFile { name throws(StorageError) in
            guard let key = key(ofFile: name), indexedLocation(of: key) == .value else { return }
            if try directories.isCorrupt(.value, key) { disown([key]) }
        }
    }

    package func setLacksRecords(_ lacksRecords: Bool, in partition: PartitionID) {
        shards[Int(partition.rawValue)].state.withLock { $0.lacksRecords = lacksRecords }
    }

    /// A long key whose file has lost its attributes cannot be indexed, but is not absent.
    func rejectKeylessFile(_ partition: PartitionID, _ key: Key) throws(StorageError) {
        guard !keylessFiles.isEmpty, case let name = FileName.name(of: key), keylessFiles.contains(name),
            try withShard(partition, { shard, _ in shard.lacksRecords })
        else { return }
        throw FileDirectories.corruptionError("\(path)/\(name)")
    }

    package func requireAttributes() throws(StorageError) {
        let indexes: [KeyIndex] = shards.map { shard in shard.state.withLock { $0.index } }
        try AttributeCheck(directories: usableDirectories(), indexes: indexes, keylessFiles: keylessFiles).run()
    }

    package func forEachUnprovenFile(_ visit: (_ name: String, _ mayBeRecord: Bool) -> Void) throws(StorageError) {
        let directories: FileDirectories = try usableDirectories()
        let lacksRecords: Bool = shards.contains { shard in shard.state.withLock { $0.lacksRecords } }
        _ = try directories.values.forEachFile(ofAnyType: true) { name throws(StorageError) in
            guard name.utf8.first != UInt8(ascii: "."), name != "lost+found",
                let hasHeader = try directories.values.hasHeader(name)
            else { return }
            guard let key = key(ofFile: name) else {
                if !hasHeader { visit(name, keylessFiles.contains(name) ? lacksRecords : FileName.isHashed(name)) }
                return
            }
            let isIndexed: Bool = indexedLocation(of: key) == .value
            guard hasHeader else { return visit(name, isIndexed) }
            // Either a user has copied a record with its attributes, or a batch is adding or removing this key.
            guard !isIndexed else { return }
            if try retryingOnReuse({ () throws(StorageError) in try directories.isCorrupt(.value, key) }) {
                visit(name, false)
            }
        }
    }
}
