import KVProtocols

extension ConformanceSuite {
    static let corruptionCases: [ConformanceCase] = [
        ConformanceCase("two stored values that changed places are both noticed", needs: .damage) { store in
            let keys = try [Key("{t}one"), Key("{t}two")]
            let other = try Key("{t}bystander")
            let values = ["the first of two values, 5be1c0de", "the other of the values, 91f3a7d2"].map {
                Array($0.utf8)
            }
            try store.put(other, [9])
            for (key, value) in zip(keys, values) { try store.put(key, value) }
            try store.backend.close()
            try StoredBytes.swap(store.directory, values[0], Array(values[1].prefix(values[0].count)))
            store.figures.damages += 1
            try store.open()
            for key in keys { try store.expect(.damaged, "read of \(key)") { _ = try store.read(key) } }
            try store.toleratingBlockCorruption {
                try store.expectEqual(store.read(other)?.value, [9], "an unaffected record")
            }
        },
        ConformanceCase("metadata damaged on the disk is noticed", needs: .damage) { store in
            let value = Array("metadata that occurs nowhere else: 3d0f77aa".utf8)
            try store.backend.apply([.metadata(.node, "identity", value), .metadata(.node, "other", [1])])
            try store.backend.close()
            try store.suite.damage(store.directory, Key("unused"), value)
            store.figures.damages += 1
            try store.open()
            try store.expect(.damaged, "metadata") { _ = try store.backend.metadata(.node, "identity") }
            try store.toleratingBlockCorruption {
                try store.expectEqual(store.backend.metadata(.node, "other"), [1], "unaffected metadata")
            }
        },
        ConformanceCase(
            "when any file was cut off the store is refused, or each record is right, an error, or gone with all newer ones",
            needs: .worker
        ) { store in
            try FileTruncationCheck(store).run()
        },
    ]
}

/// Fills a store and closes it. Then repeatedly truncates one file in a copy of the store, and has a worker process
/// check how the backend handles the truncated file.
private struct FileTruncationCheck {
    let store: ConformanceStore
    private let scratch: ScratchDirectory

    init(_ store: ConformanceStore) throws {
        self.store = store
        scratch = try ScratchDirectory(in: store.suite.temporaryFolder)
    }

    func run() throws {
        let original = try makeFilledStore()
        var truncations: [(file: String, length: Int)] = []
        for file in FileTree.files(below: original) {
            let size = FileTree.content(file).count
            let lengths = [0, 1, size / 2, size / 4096 * 4096, size - 4096, size - 512, size - 1]
            for length in Set(lengths).sorted() where 0..<size ~= length { truncations.append((file, length)) }
        }
        var random = SplitMix64(seed: store.seed)
        let maximumTruncations = store.suite.isLong ? 2_000 : 40
        while truncations.count > maximumTruncations { truncations.remove(at: random.below(truncations.count)) }
        for (file, length) in truncations {
            let copy = try scratch.makeEmptySubdirectory("copy")
            try FileTree.copy(original, to: copy)
            let path = file.dropFirst(original.count)
            try FileTree.truncate(copy + path, to: length)
            do {
                try store.runWorker(.inspection, in: copy)
            } catch let failure as ConformanceFailure {
                throw ConformanceFailure("with \(path.dropFirst()) truncated to \(length) bytes: \(failure.message)")
            }
            store.figures.damages += 1
        }
    }

    private func makeFilledStore() throws -> String {
        let directory = try scratch.makeEmptySubdirectory("original")
        let context = BackendContext(
            path: directory, partitions: ConformanceSuite.partitions, options: store.suite.options)
        let backend = try store.suite.factory.open(context)
        for batch in Workload(seed: store.seed, isLong: false).batches { try backend.apply(batch) }
        try backend.close()
        return directory
    }
}
