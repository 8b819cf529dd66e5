import KVProtocols

/// Detects a data directory that was copied without extended attributes (`cp -r`, `rsync -a`, `tar`, many backup
/// programs). The values survive such a copy, but their versions are lost.
struct AttributeCheck {
    /// The number of files to examine.
    private static let sampleSize = 64
    /// If the marker attribute is present, at least this many sampled files must lack the header attribute for the data
    /// directory to be rejected. If there are fewer, those files are assumed to have been edited individually, and
    /// other replicas have their records.
    private static let minimumMissingHeaders = 3

    let directories: FileDirectories
    let indexes: [KeyIndex]
    /// See `FileLoader.keylessFiles`.
    let keylessFiles: Set<String>

    /// Checks and marks a directory that has no marker. In a marked one, files without a header may be a user's, so the
    /// check waits until the digests have been compared.
    func runOnOpen() throws(StorageError) {
        guard try !directories.hasMarker() else { return }
        if !directories.isNew { try run(threshold: 1) }
        do {
            try directories.tombstones.openFile(".")?.setAttribute(KeyFileAttribute.marker.rawValue, [1])
        } catch  where error.code == .full {
            // Writing the marker is retried the next time that the backend is opened.
        }
    }

    /// Rejects a directory in which most files, and at least `threshold`, lack the attribute with their record header.
    /// - Throws: `.damaged`, with a message that lists the commands that copy attributes.
    func run(threshold: Int = minimumMissingHeaders) throws(StorageError) {
        var (withoutHeader, withHeader) = (Array(keylessFiles), 0)
        for (key, location) in sampleKeys() {
            let name: String = FileName.name(of: key)
            // Even an invalid header shows that attributes were copied.
            guard let hasHeader = try directories[location].hasHeader(name) else { continue }
            if hasHeader { withHeader += 1 } else { withoutHeader.append(name) }
        }
        guard withoutHeader.count >= threshold, withoutHeader.count > withHeader, let first = withoutHeader.min() else {
            return
        }
        throw StorageError(
            .damaged,
            """
            the key files have lost their extended attributes, which store their versions: the directory was \
            copied without them. If files such as '\(first)' are yours and not keys, move them elsewhere. \
            Otherwise copy the original again with `cp -a`, `rsync -aX` or `tar --xattrs` (also needed when \
            extracting), or \(StorageError.rebuildAdvice)
            """,
            path: directories.values.path)
    }

    /// A sample of keys, spread evenly over the directory.
    private func sampleKeys() -> [(key: Key, location: KeyIndex.Location)] {
        let keysPerPartition = max(1, Self.sampleSize / indexes.count)
        let all = indexes.flatMap { $0.sample(keysPerPartition) }
        let step = max(1, all.count / Self.sampleSize)
        return stride(from: 0, to: all.count, by: step).map { all[$0] }
    }
}
