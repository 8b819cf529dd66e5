import KVProtocols

extension ConformanceSuite {
    static let randomCases: [ConformanceCase] = [
        ConformanceCase("a random history leads to the same state as the reference") { store in
            do {
                try runHistory(RandomHistory(seed: store.seed, partitions: partitions), batches: 60, store)
            } catch let failure as ConformanceFailure {
                throw ConformanceFailure("seed \(store.seed): \(failure.message)")
            }
        },
        ConformanceCase("a random history on few keys leads to the same state as the reference") { store in
            do {
                try runHistory(
                    RandomHistory(seed: store.seed &+ 1, partitions: partitions, keyCount: 6), batches: 60, store)
            } catch let failure as ConformanceFailure {
                throw ConformanceFailure("seed \(store.seed): \(failure.message)")
            }
        },
        ConformanceCase("random calls get the answers that a reference in memory gives") { store in
            // Each script opens a new store. If the backend keeps its data outside its directory, that store may share
            // its data with `store`, so close `store` first.
            try store.backend.close()
            let rounds = store.suite.isLong ? 200 : 6
            for round in 0..<UInt64(rounds) {
                let seed = store.seed &* 1_000 &+ round
                let script = OperationScript.random(seed: seed, steps: 80, keyCount: round % 2 == 0 ? 6 : 24)
                store.figures.operations += script.count
                if let failure = try script.firstFailure(in: store.suite) {
                    throw store.suite.failureWithShrunkScript(failure, script, "seed \(seed)")
                }
                if round % 20 == 19 { store.suite.progress("\(round + 1) of \(rounds) scripts") }
            }
        },
    ]

    private static func runHistory(_ start: RandomHistory, batches: Int, _ store: ConformanceStore) throws {
        var history = start
        for number in 1...batches {
            try store.backend.apply(history.nextBatch())
            if store.backend.capabilities.durable, history.choice(below: 12) == 0 { try store.reopen() }
            // A few keys are checked after every batch, and everything after every tenth batch, so that a difference is
            // found near its cause.
            for _ in 0..<5 {
                let key = history.keys[history.choice(below: history.keys.count)]
                try store.expectEqual(store.read(key), history.records[key], "batch \(number): \(key)")
            }
            if number % 10 == 0 { try expectSameContent(history, store, "batch \(number)") }
        }
    }

    private static func expectSameContent(_ history: RandomHistory, _ store: ConformanceStore, _ stage: String) throws {
        for number in 0..<partitions {
            let partition = PartitionID(UInt16(number))
            let found = try store.scan(ScanRequest(partition: partition, limit: 7))
            let expectedRecords = history.records.filter { $0.key.partition == partition }.sorted { $0.key < $1.key }
            try store.expectEqual(found.map(\.key), expectedRecords.map(\.key), "\(stage): keys of partition \(number)")
            for (entry, expected) in zip(found, expectedRecords) {
                try store.expectEqual(entry.record, expected.value, "\(stage): \(entry.key)")
            }
            try expectSameMetadata(.partition(partition), history, store, stage)
        }
        try expectSameMetadata(.node, history, store, stage)
        try store.expectCount(UInt64(history.records.count), "\(stage): keys")
    }

    private static func expectSameMetadata(
        _ scope: MetadataScope, _ history: RandomHistory, _ store: ConformanceStore, _ stage: String
    ) throws {
        for number in 0..<3 {
            let name = "name_\(number)"
            let found = try store.backend.metadata(scope, name)
            try store.expectEqual(found, history.metadata[scope]?[name], "\(stage): metadata \(name) of \(scope)")
        }
    }
}

extension ConformanceSuite {
    /// Runs a script on a new store. If the backend returns a wrong result, the error contains the shortest failing
    /// script that was found.
    public func run(_ script: OperationScript) throws(ConformanceFailure) {
        do {
            if let failure = try script.firstFailure(in: self) {
                throw failureWithShrunkScript(failure, script, "this script")
            }
        } catch let failure as ConformanceFailure {
            throw failure
        } catch {
            throw ConformanceFailure("cannot open a store: \(error)")
        }
    }

    /// Returns the shortest failing script that can be found. It may fail in a different way than `script`.
    public func shrink(_ script: OperationScript) -> OperationScript {
        var shrinker = ScriptShrinker { candidate in
            // Failing to open a store does not count as a failure of the script.
            do { return try candidate.firstFailure(in: self) != nil } catch { return false }
        }
        return shrinker.shrink(script)
    }

    fileprivate func failureWithShrunkScript(
        _ failure: ConformanceFailure, _ script: OperationScript, _ origin: String
    ) -> ConformanceFailure {
        let shrunk = shrink(script)
        var message = failure.message
        do { message = try shrunk.firstFailure(in: self)?.message ?? message } catch { /* Keep the first message. */  }
        return ConformanceFailure("\(origin), shrunk to \(shrunk.count) calls: \(message)\n\(shrunk)")
    }
}
