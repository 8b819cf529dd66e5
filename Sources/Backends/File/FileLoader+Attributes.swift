import KVProtocols

/// Detects a data directory that was copied without extended attributes (`cp -r`, `rsync -a`, `tar`, many backup
/// programs). The values survive such a copy, but their versions are lost.
extension FileLoader {
    /// The name of a marker attribute on the tombstone directory, which users do not edit. If the marker is missing,
    /// either a copy has dropped the attributes, or an older release created the directory.
    private static let markerAttribute = "user.kv.folder"
    /// The number of files to examine.
    private static let sampleSize = 64
    /// If the marker attribute is present, at least this many sampled files must lack the header attribute for the data
    /// directory to be rejected. If there are fewer, those files are assumed to have been edited individually, and
    /// other replicas have their records.
    private static let minimumMissingHeaders = 3

    /// Rejects a directory in which most files have lost the extended attribute that holds their record header. Opens
    /// up to 64 files.
    /// - Throws: `.damaged`, with a message that lists the commands that copy attributes.
    func requireAttributes() throws(StorageError) {
        guard !directories.isNew else { return try writeMarkerAttribute() }
        var (withoutHeader, withHeader) = (missingKeyAttributeCount, 0)
        for (key, location) in sampleKeys() {
            guard let file = try directories[location].openFile(FileName.name(of: key)) else { continue }
            // Even an invalid header shows that attributes were copied.
            let hasHeader = try file.attribute(OpenFile.headerAttribute, limit: RecordHeader.length) != nil
            if hasHeader { withHeader += 1 } else { withoutHeader += 1 }
        }
        let threshold = try hasMarkerAttribute() ? FileLoader.minimumMissingHeaders : 1
        guard withoutHeader >= threshold, withoutHeader > withHeader else { return try writeMarkerAttribute() }
        throw StorageError(
            .damaged,
            """
            the key files have lost their extended attributes, which store their versions: the directory was \
            copied without them. Copy the original again with `cp -a`, `rsync -aX` or `tar --xattrs` (also \
            needed when extracting), or \(StorageError.rebuildAdvice)
            """,
            path: directories.values.path)
    }

    private func hasMarkerAttribute() throws(StorageError) -> Bool {
        try directories.tombstones.openFile(".")?.attribute(FileLoader.markerAttribute, limit: 1) != nil
    }

    /// Whether a node has already used this directory. A node stores metadata before it writes any key.
    func wasUsedByNode() throws(StorageError) -> Bool {
        var count = 0
        _ = try directories.metadata.forEachFile { _ in count += 1 }
        if count > 0 { return true }
        return try hasMarkerAttribute()
    }

    /// A sample of keys, spread evenly over the directory.
    private func sampleKeys() -> [(key: Key, location: KeyIndex.Location)] {
        let keysPerPartition = max(1, FileLoader.sampleSize / partitions)
        let all = indexes.flatMap { $0.sample(keysPerPartition) }
        let step = max(1, all.count / FileLoader.sampleSize)
        return stride(from: 0, to: all.count, by: step).map { all[$0] }
    }

    private func writeMarkerAttribute() throws(StorageError) {
        guard try !hasMarkerAttribute(), let directory = try directories.tombstones.openFile(".") else { return }
        do {
            try directory.setAttribute(FileLoader.markerAttribute, [1])
        } catch  where error.code == .full {
            // Writing the marker is retried the next time that the backend is opened.
        }
    }
}
