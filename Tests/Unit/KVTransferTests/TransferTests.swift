import Foundation
import KVClient
import KVProtocols
import KVSnapshot
import KVTestSupport
import Testing

@testable import KVTransfer

/// Runs each transfer against a cluster in memory, first undisturbed and then with a fault at each of its requests.
@Suite struct TransferTests {
    private let directory: TestDirectory

    init() throws { directory = try TestDirectory() }

    // MARK: Restore

    @Test func `a restore keeps its promise or changes nothing, and repeating it finishes it`() async throws {
        try await forEachSeed(short: 400) { seed, random in
            let scenario = RestoreScenario(&random)
            let path: String = "\(directory.path)/\(seed)"
            try await save(scenario, from: FakeCluster(scenario.source, as: scenario.saver), to: path)
            var bytes: Data = try Data(contentsOf: URL(filePath: path))
            let offset = Int(random.below(UInt64(bytes.count)))
            if scenario.defect == .truncated { bytes = bytes.prefix(offset) }
            if scenario.defect == .corrupt { bytes[offset] ^= 1 << random.below(8) }
            try bytes.write(to: URL(filePath: path))

            let cluster = FakeCluster(scenario.target, as: scenario.restorer)
            let code: TransferError.Code? = await errorCode { try await restore(scenario, from: path, into: cluster) }
            check(scenario, code, cluster.state, "seed \(seed)")
            try await checkWrites(scenario, cluster.result, path, "seed \(seed)")
            // Faults take most of the time.
            guard seed % 4 == 0 else { return }
            try await forEachFault(at: cluster.result.steps, &random) { fault in
                try await checkRestore(scenario, from: path, with: fault, "seed \(seed), \(fault)")
            }
        }
    }

    private func prepare(
        _ scenario: RestoreScenario, from path: String, into cluster: FakeCluster, isDryRun: Bool = false
    )
        async throws -> Restore
    {
        let pipe: Pipe? = scenario.isPipe ? Pipe() : nil
        try pipe?.fileHandleForWriting.write(contentsOf: Data(contentsOf: URL(filePath: path)))
        try pipe?.fileHandleForWriting.close()
        let input = try SnapshotInput(pipe.map { "/dev/fd/\($0.fileHandleForReading.fileDescriptor)" } ?? path)
        try pipe?.fileHandleForReading.close()
        var restore = SnapshotRestore(input, into: cluster.context)
        (restore.mode, restore.prefix, restore.key) = (scenario.mode, scenario.prefix, scenario.key)
        (restore.partitions, restore.isDryRun) = (scenario.partition.map(String.init), isDryRun)
        return try await restore.prepare()
    }

    private func restore(_ scenario: RestoreScenario, from path: String, into cluster: FakeCluster) async throws {
        let restore: Restore = try await prepare(scenario, from: path, into: cluster)
        let counts: RestoreCounts = try await restore.run()
        let plan = Dictionary(uniqueKeysWithValues: restore.plan.changes.rows.map { ($0.change, $0.count) })
        #expect(counts.written == ["create", "overwrite", "new version"].reduce(0) { $0 + plan[$1, default: 0] })
        #expect(counts.deleted == plan["delete", default: 0])
        #expect(counts.alreadyPresent == plan["none"])
    }

    private func check(
        _ scenario: RestoreScenario, _ code: TransferError.Code?, _ state: ClusterState, _ label: Comment
    ) {
        let promise: RestoreScenario.Promise = scenario.promise
        #expect(code == promise.code, label)
        guard let values = promise.values else { return #expect(state == scenario.target, label) }
        let deduplication: String = RestoreScenario.deduplication
        #expect(state.values.filter { $0.key != deduplication } == values, label)
        if let existing = scenario.target.values[deduplication] {
            #expect(state.values[deduplication] == existing, label)
        }
        #expect(state.tokens == promise.tokens, label)
        let newVersions: [Version] = promise.changedKeys.compactMap { state.live($0)?.version }
        let lowestCounter: UInt64? = (state.counters + newVersions.map(\.ballot.counter)).min()
        #expect(lowestCounter! > scenario.source.counters[0] + 10_000_000_000_000, label)
    }

    /// Checks the writes of an undisturbed restore, and that a dry run predicts them.
    private func checkWrites(_ scenario: RestoreScenario, _ run: FakeCluster.Run, _ path: String, _ label: Comment)
        async throws
    {
        let promise: RestoreScenario.Promise = scenario.promise
        let bookkeeping: Set<String> = [RestoreScenario.root, RestoreScenario.deduplication]
        #expect(
            Set(run.writes.map(\.key)).subtracting(bookkeeping) == promise.changedKeys.subtracting(bookkeeping), label)
        for (key, before) in run.writes where !bookkeeping.contains(key) && promise.values?[key] != nil {
            #expect(before.tokens == promise.tokens, "\(label): a revoked token could read \(key)")
        }
        #if Redis
        for (key, before) in run.writes where key == RestoreScenario.page {
            let root: [UInt8] = before.values[RestoreScenario.root]?.bytes ?? []
            #expect(RedisRecord.restoreID(inRoot: root) != nil, "\(label): the database was not paused")
        }
        #endif
        guard scenario.restorer != .tenant else { return }
        let cluster = FakeCluster(scenario.target, as: scenario.restorer)
        var preview: Restore?
        let code = await errorCode { preview = try await prepare(scenario, from: path, into: cluster, isDryRun: true) }
        #expect((code ?? preview?.expectedFailure?.code == nil) == (promise.code == nil), label)
        #expect(cluster.state == scenario.target, label)
        guard let rows = preview?.plan.changes.rows, promise.code == nil else { return }
        let changes = rows.filter { ["create", "overwrite", "new version", "delete"].contains($0.change) }
        #expect(changes.map(\.count).reduce(0, +) == promise.changedKeys.count, label)
    }

    private func checkRestore(_ scenario: RestoreScenario, from path: String, with fault: Fault, _ label: Comment)
        async throws
    {
        let promise: RestoreScenario.Promise = scenario.promise
        let cluster = FakeCluster(scenario.target, as: scenario.restorer, fault: fault)
        let code = await errorCode { try await prepare(scenario, from: path, into: cluster).run() }
        let isOverwritten: Bool = scenario.mode.overwrites && promise.changedKeys.contains(fault.step.subject)
        if fault.kind.isOtherClient, fault.kind == .writtenAfter || !isOverwritten {
            #expect(cluster.state.values[fault.step.subject] == .newer, label)
            return #expect(code != nil || scenario.effectiveMode == .keep && scenario.partition != nil, label)
        }
        guard promise.values != nil else {
            return #expect(code != nil && (cluster.state == scenario.target || fault.kind == .failover), label)
        }
        if fault.kind == .refused, fault.step.isKeyWrite,
            !cluster.result.steps.contains(where: { $0.subject.hasPrefix("{") })
        {
            let report: [String: String] = cluster.result.report
            #expect(report["outcome"] == "interrupted", label)
            #expect(
                ["written", "deleted"].compactMap { Int(report[$0] ?? "") }.reduce(0, +) == cluster.result.writes.count,
                label)
        }
        if code == nil || fault.step.isRetried && !fault.kind.isPermanent {
            check(scenario, code, cluster.state, label)
        } else {
            let repeated = FakeCluster(cluster.state, as: scenario.restorer)
            let code = await errorCode { try await prepare(scenario, from: path, into: repeated).run() }
            check(scenario, code, repeated.state, label)
        }
        if fault.step.isKeyWrite { #expect(cluster.deliverDelayedRequest(for: fault.step.subject), label) }
    }

    // MARK: Save

    @Test func `a save publishes the whole state, or keeps the earlier file`() async throws {
        try await forEachSeed(short: 20) { seed, random in
            let scenario = RestoreScenario(&random)
            let undisturbed = FakeCluster(scenario.source, as: scenario.saver)
            try await save(scenario, from: undisturbed, to: "\(directory.path)/\(seed)")
            try await forEachFault(at: undisturbed.result.steps, &random) { fault in
                let (label, own) = ("seed \(seed), \(fault)" as Comment, try TestDirectory(in: directory.path))
                let (path, earlier) = ("\(own.path)/file", Data("earlier".utf8))
                try earlier.write(to: URL(filePath: path))
                let cluster = FakeCluster(scenario.source, as: scenario.saver, fault: fault)
                let code = await errorCode { try await save(scenario, from: cluster, to: path) }
                #expect(own.files == [path] && cluster.state.values == scenario.source.values, label)
                guard code == nil else {
                    #expect(fault.kind.isPermanent || !fault.step.isRetried, label)
                    return #expect(try Data(contentsOf: URL(filePath: path)) == earlier, label)
                }
                var reader = try SnapshotReader(read: SnapshotInput(path).read)
                var saved: [String: Value] = [:]
                while let frame = try reader.next() {
                    for entry in frame {
                        saved[entry.key.description] = entry.record.value.map {
                            Value(bytes: $0, expiresAt: entry.record.expiresAt)
                        }
                    }
                }
                #expect(
                    saved.filter(\.value.isLive)
                        == scenario.source.values.filter { $0.key.hasPrefix(scenario.savedPrefix ?? "") }, label)
                #expect(reader.head.tokens?.revoked ?? [] == scenario.savedTokens?.revoked ?? [], label)
            }
        }
    }

    private func save(_ scenario: RestoreScenario, from cluster: FakeCluster, to path: String) async throws {
        try await StoreClient(cluster).saveSnapshot(to: path, prefix: scenario.savedPrefix, replacing: true)
    }

    // MARK: Import and undo

    @Test func `an import ends with its entries, and an undo reverses however much it wrote`() async throws {
        try await forEachSeed(short: 20) { seed, random in
            var before = ClusterState(id: "1", partitions: 2, counter: 1)
            let source: ClusterState = RestoreScenario(&random).source
            before.level = source.level
            for key in RestoreScenario.plainKeys { before.write(key, source.records[key]?.value) }
            let entries: [(key: String, value: String)] = (0..<6).map {
                (RestoreScenario.plainKeys.randomElement(using: &random)!, "v\($0)")
            }
            let (path, overwrites) = ("\(directory.path)/\(seed)", Bool.random(using: &random))
            let lines: [String] = entries.map { #"{"key":"\#($0.key)","value":"\#($0.value)"}"# + "\n" }
            try Data(lines.joined().utf8).write(to: URL(filePath: path))
            let imported = entries.map { ($0.key, Value(bytes: Array($0.value.utf8))) }
            let after: [String: Value] = before.values.merging(imported) { overwrites ? $1 : $0 }
            let transfer = ImportCase(path: path, overwrites: overwrites, before: before, after: after)
            let (importSteps, undoSteps) = try await check(transfer, importFault: nil, undoFault: nil, "seed \(seed)")
            try await forEachFault(at: importSteps, &random) { fault in
                guard !fault.kind.isOtherClient else { return }
                try await check(transfer, importFault: fault, undoFault: nil, "seed \(seed), import \(fault)")
            }
            try await forEachFault(at: undoSteps, &random) { fault in
                try await check(transfer, importFault: nil, undoFault: fault, "seed \(seed), undo \(fault)")
            }
        }
    }

    private struct ImportCase {
        let path: String
        let overwrites: Bool
        let before: ClusterState
        let after: [String: Value]

        func run(into cluster: FakeCluster, undoFile: String? = nil) async throws {
            var transfer = KeyImport(try SnapshotInput(path), into: cluster.context)
            transfer.overwrites = overwrites
            try await transfer.run(
                recorder: undoFile.map { UndoRecorder(command: "kv import", cluster.context, to: .file($0)) })
        }
    }

    @discardableResult
    private func check(_ transfer: ImportCase, importFault: Fault?, undoFault: Fault?, _ label: Comment) async throws
        -> (importSteps: [Fault.Step], undoSteps: [Fault.Step])
    {
        let undoFile: String = "\(directory.path)/\(UUID())"
        let importing = FakeCluster(transfer.before, fault: importFault)
        var finished: FakeCluster = importing
        if await errorCode({ try await transfer.run(into: importing, undoFile: undoFile) }) != nil, importFault != nil {
            finished = FakeCluster(importing.state)
            let code = await errorCode { try await transfer.run(into: finished) }
            #expect(code == nil || code == .preconditionFailed && !transfer.overwrites, label)
        }
        #expect(finished.state.values == transfer.after, label)

        func undo(in cluster: FakeCluster) async throws {
            guard FileManager.default.fileExists(atPath: undoFile) else { return }
            var reversal = try await UndoReversal(UndoFile.read(undoFile).changes, cluster.context)
            _ = try await reversal.apply()
        }
        var undoing = FakeCluster(importing.state, fault: undoFault)
        if await errorCode({ try await undo(in: undoing) }) != nil {
            undoing = FakeCluster(undoing.state)
            try await undo(in: undoing)
        }
        var expected: [String: Value] = transfer.before.values
        if let undoFault, undoFault.kind.isOtherClient { expected[undoFault.step.subject] = .newer }
        #expect(undoing.state.values == expected, label)
        return (importing.result.steps, undoing.result.steps)
    }

    // MARK: Seeds and faults

    private func errorCode(_ transfer: () async throws -> Void) async -> TransferError.Code? {
        do { try await transfer() } catch { return TransferError(converting: error).code }
        return nil
    }

    /// Runs ten times as many seeds in a full run. Several run concurrently, because retries sleep.
    private func forEachSeed(
        short count: UInt64, _ body: @escaping @Sendable (UInt64, inout SplitMix64) async throws -> Void
    )
        async throws
    {
        _ = try await RestoreTarget.mapConcurrently(Array(0..<(TestRun.isShort ? count : 10 * count))) { seed in
            var random = SplitMix64(seed: seed)
            try await body(seed, &random)
        }
    }

    /// Runs one of the possible faults at each step, and two at a write.
    private func forEachFault(
        at steps: [Fault.Step], _ random: inout SplitMix64, _ body: @escaping @Sendable (Fault) async throws -> Void
    ) async throws {
        var counts: [Fault.Step: Int] = [:]
        let faults: [Fault] = Fault.all(at: steps).shuffled(using: &random).filter {
            counts[$0.step, default: 0] += 1
            return counts[$0.step]! <= ($0.step.isKeyWrite ? 2 : 1)
        }
        _ = try await RestoreTarget.mapConcurrently(faults, body)
    }
}
