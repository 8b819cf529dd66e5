import KVProtocols

/// Some copies lose the extended attributes of files (`cp -r`, `rsync -a`, `tar`, many backup programs). The values are
/// still there then, but their versions are unknown.
extension FileLoader {
    /// An attribute of the folder of tombstones, which nobody edits. Where it is missing, a copy has lost the
    /// attributes, or an older program created the folder.
    private static let mark = "user.kv.folder"
    /// The number of files to examine.
    private static let sampleSize = 64
    /// With the mark present, fewer files without a header than this were edited one by one; other replicas have their
    /// records.
    private static let fewest = 3

    /// Refuses a folder in which most files have no header any more. Opens up to 64 files.
    /// - Throws: `.damaged` with the commands that copy attributes.
    func requireAttributes() throws(StorageError) {
        guard !folders.isNew else { return try leaveMark() }
        var (missing, whole) = (nameless, 0)
        for (key, place) in sample() {
            guard let file = try folders[place].file(FileName.name(of: key)) else { continue }
            // Any attribute, valid or not, shows that attributes were copied.
            let isThere = try file.attribute(OpenFile.headerAttribute, limit: RecordHeader.length) != nil
            if isThere { whole += 1 } else { missing += 1 }
        }
        let least = try isMarked() ? FileLoader.fewest : 1
        guard missing >= least, missing > whole else { return try leaveMark() }
        throw StorageError(
            .damaged,
            """
            the key files have lost their extended attributes, which store their versions: the directory was \
            copied without them. Copy the original again with `cp -a`, `rsync -aX` or `tar --xattrs` (also \
            needed when extracting), or \(StorageError.rebuildAdvice)
            """,
            path: folders.values.path)
    }

    private func isMarked() throws(StorageError) -> Bool {
        try folders.tombstones.file(".")?.attribute(FileLoader.mark, limit: 1) != nil
    }

    /// Whether a node has stored something here, which it does before any key is written.
    func isInUse() throws(StorageError) -> Bool {
        var count = 0
        _ = try folders.metadata.forEachFile { _ in count += 1 }
        if count > 0 { return true }
        return try isMarked()
    }

    /// Keys spread evenly over the folder.
    private func sample() -> [(key: Key, place: KeyIndex.Place)] {
        let each = max(1, FileLoader.sampleSize / partitions)
        let all = indexes.flatMap { $0.sample(each) }
        let step = max(1, all.count / FileLoader.sampleSize)
        return stride(from: 0, to: all.count, by: step).map { all[$0] }
    }

    private func leaveMark() throws(StorageError) {
        guard try !isMarked(), let folder = try folders.tombstones.file(".") else { return }
        do {
            try folder.setAttribute(FileLoader.mark, [1])
        } catch  where error.code == .full {
            // The next opening creates the mark.
        }
    }
}
