import KVMeasure
import NIOCore
import NIOPosix
import Synchronization

/// Runs a load test against a cluster and records the results.
package enum LoadRun {
    package struct Progress: Sendable {
        package var phaseName: String
        package var done: Int
        /// The total number of operations in the phase; 0 if the phase has a fixed duration.
        package var total: Int
    }

    /// Writes the initial records, warms up and measures, as the plan specifies.
    ///
    /// Connections and their threads exist only for the run. Broken connections are reopened, and their in-flight
    /// operations count as failed. The warm-up checks every response.
    /// - Throws: `LoadError` if a server can't be reached at the start, if an initial record could not be written, or
    ///   if a response during the warm-up was wrong or failed with anything but 503. The measurement would be
    ///   meaningless in these cases.
    package static func perform(
        _ plan: LoadPlan, progress: @escaping @Sendable (Progress) -> Void
    ) async throws -> LoadResult {
        if !plan.problems.isEmpty { throw LoadError(plan.problems.joined(separator: "; ")) }
        switch plan.target {
        case .kv:
            let dialects = plan.endpoints.map { KVDialect(plan, endpoint: $0) }
            return try await withWorkers(plan, dialect: { dialects[$0] }) { try await runPhases($0, plan, progress) }
        case .etcd:
            let dialects = plan.endpoints.map { EtcdDialect(plan, endpoint: $0) }
            return try await withWorkers(plan, dialect: { dialects[$0] }) { try await runPhases($0, plan, progress) }
        case .redis:
            let cluster = try await RedisMaster.discover(plan.endpoints)
            var plan = plan
            plan.endpoints = cluster.map(\.endpoint)
            if !plan.problems.isEmpty {
                throw LoadError("the cluster has \(cluster.count) masters: " + plan.problems.joined(separator: "; "))
            }
            let dialect = RedisDialect(plan)
            return try await withWorkers(plan, slotsPerServer: cluster.map(\.slots), dialect: { _ in dialect }) {
                try await runPhases($0, plan, progress)
            }
        }
    }

    /// Sends the plan's mix in a closed loop to kvstore nodes that already have the records, without a warm-up.
    /// - Returns: the outcomes, and the seconds until the last response.
    package static func sendMix(
        _ plan: LoadPlan, seconds: Double
    ) async throws -> (tally: LoadTally, seconds: Double) {
        let dialects = plan.endpoints.map { KVDialect(plan, endpoint: $0) }
        return try await withWorkers(plan, dialect: { dialects[$0] }) { workers in
            try await runPhase(workers, "measuring", 0, { _ in }) {
                LoadPhase(kind: .mix, startsAt: $0, endsAt: $0 + UInt64(seconds * 1e9), checksContent: false)
            }
        }
    }

    /// Runs `body` with connected workers, which stop sending if the task is cancelled. `slotsPerServer` is `nil` if
    /// every server serves every record. `dialect` takes a server's index in `plan.endpoints`.
    private static func withWorkers<Dialect: LoadDialect, Value>(
        _ plan: LoadPlan, slotsPerServer: [[ClosedRange<UInt16>]]? = nil,
        dialect: @escaping @Sendable (Int) -> Dialect, body: ([LoadWorker<Dialect>]) async throws -> Value
    ) async throws -> Value {
        let keys = LoadKeys(prefix: plan.prefix)
        let serverRecords = plan.endpoints.indices.map { LoadServerRecords(slots: slotsPerServer?[$0], keys: keys) }
        for (endpoint, heldRecords) in zip(plan.endpoints, serverRecords)
        where !(0..<plan.recordCount).contains(where: heldRecords.contains) {
            throw LoadError("\(endpoint) holds none of the \(plan.recordCount) record(s); use more records")
        }
        let group = MultiThreadedEventLoopGroup(numberOfThreads: plan.threadCount)
        let stop = LoadStopFlag()
        let rankGenerator = RecordChooser.makeRankGenerator(plan.mix.distribution, recordCount: plan.recordCount)
        let workers = group.makeIterator().enumerated().map { index, loop in
            LoadWorker(
                plan, index: index, loop: loop, serverRecords: serverRecords, rankGenerator: rankGenerator,
                stopFlag: stop,
                makeDialect: dialect)
        }
        let result: Result<Value, any Error>
        do {
            try await connect(workers, plan)
            let value = try await withTaskCancellationHandler {
                try await body(workers)
            } onCancel: {
                stop.set()
            }
            try Task.checkCancellation()
            result = .success(value)
        } catch {
            result = .failure(error)
        }
        for worker in workers { worker.loop.execute { worker.closeAll() } }
        try await group.shutdownGracefully()
        return try result.get()
    }

    private static func connect<Dialect>(_ workers: [LoadWorker<Dialect>], _ plan: LoadPlan) async throws {
        do {
            for (index, worker) in workers.enumerated() {
                let connectionIndexes = Array(
                    plan.connectionCount * index / workers.count..<plan.connectionCount * (index + 1) / workers.count)
                try await worker.loop.flatSubmit { worker.connect(connectionIndexes) }.get()
            }
        } catch {
            let servers = plan.endpoints.map(\.description).joined(separator: ", ")
            throw LoadError("cannot open \(plan.connectionCount) connections to \(servers): \(error)")
        }
    }

    private static func runPhases<Dialect>(
        _ workers: [LoadWorker<Dialect>], _ plan: LoadPlan, _ progress: @escaping @Sendable (Progress) -> Void
    ) async throws -> LoadResult {
        var result = LoadResult(plan: plan)
        if plan.preloadsRecords {
            let (tally, seconds) = try await runPhase(workers, "loading", plan.recordCount, progress) {
                LoadPhase(kind: .loading, startsAt: $0, endsAt: .max, checksContent: true)
            }
            // Loading tolerates no failure, because a missing record would affect all later phases.
            try requireNoFailures(tally, "loading", tolerating: [])
            result.loadingTally = tally
            result.loadingSeconds = seconds
        }
        func phase(_ seconds: Int, checksContent: Bool) -> @Sendable (UInt64) -> LoadPhase {
            let interval = plan.rate.map { Double(workers.count) * 1e9 / Double($0) }
            return { now in
                LoadPhase(
                    kind: .mix, startsAt: now, endsAt: now + UInt64(seconds) * 1_000_000_000,
                    checksContent: checksContent,
                    interval: interval)
            }
        }
        if plan.warmUpSeconds > 0 {
            let warmUp = phase(plan.warmUpSeconds, checksContent: true)
            // Status 503 is tolerated: an overloaded server rejects requests, which the measurement will show.
            let tally = try await runPhase(workers, "warming up", 0, progress, warmUp).0
            try requireNoFailures(tally, "warming up", tolerating: ["status 503"])
        }
        let cpuTimeBefore = BenchClock.processCPUTime()
        (result.tally, _) = try await runPhase(
            workers, "measuring", 0, progress, phase(plan.measurementSeconds, checksContent: plan.checksContent))
        result.tally.padCounts(toSeconds: plan.measurementSeconds)
        result.generatorCPUSeconds = Double(BenchClock.processCPUTime() - cpuTimeBefore) / 1e9
        return result
    }

    /// Runs one phase on all workers, and returns their combined tally and the elapsed seconds. `makePhase` takes the
    /// start time.
    private static func runPhase<Dialect>(
        _ workers: [LoadWorker<Dialect>], _ phaseName: String, _ total: Int,
        _ progress: @escaping @Sendable (Progress) -> Void, _ makePhase: @Sendable (UInt64) -> LoadPhase
    ) async throws -> (LoadTally, Double) {
        let finishedBefore = workers.reduce(0) { $0 + $1.finishedCount.load(ordering: .relaxed) }
        let reporter = Task {
            while !Task.isCancelled {
                let done = workers.reduce(0) { $0 + $1.finishedCount.load(ordering: .relaxed) } - finishedBefore
                progress(Progress(phaseName: phaseName, done: done, total: total))
                try await Task.sleep(for: .milliseconds(200))
            }
        }
        let begin = BenchClock.now()
        let futures = workers.enumerated().map { index, worker in
            var phase = makePhase(begin)
            // Workers have staggered starts, so that together they send at even intervals.
            phase.offset = (phase.interval ?? 0) * Double(index) / Double(workers.count)
            return worker.loop.flatSubmit { [phase] in worker.run(phase) }
        }
        var combined = LoadTally(servers: workers.first?.serverCount ?? 0)
        let result: Result<(LoadTally, Double), any Error>
        do {
            for future in futures { combined.add(try await future.get()) }
            result = .success((combined, Double(BenchClock.now() - begin) / 1e9))
        } catch {
            result = .failure(error)
        }
        // Wait for the progress task to finish, so that it cannot report after its phase has ended.
        reporter.cancel()
        _ = await reporter.result
        return try result.get()
    }

    private static func requireNoFailures(
        _ tally: LoadTally, _ phaseName: String, tolerating names: Set<String>
    ) throws(LoadError) {
        let untolerated = tally.failures.filter { !names.contains($0.key) }
        if let (name, count) = untolerated.max(by: { ($0.value, $1.key) < ($1.value, $0.key) }) {
            throw LoadError(
                """
                \(phaseName): \(count) of \(tally.failedCount + tally.combinedLatency.countAsInt) operations failed with: \
                \(name); aborting, because the benchmark would measure errors
                """)
        }
    }
}

package struct LoadError: Error, CustomStringConvertible {
    package var description: String

    init(_ description: String) { self.description = description }
}
