import KVClient
import KVEssentials
import KVProtocols
import KVSnapshot
import KVSystem

/// Receives the records of a `ClusterDownload`.
protocol RecordSink: AnyObject {
    /// Whether the download should pause if it can.
    var isFull: Bool { get }
    /// A record replaces any earlier one of its key, and a tombstone deletes the key.
    /// - Parameter counter: the ballot counter of the versions that the partition assigns.
    func add(_ records: [SnapshotRecord], to partition: Int, counter: UInt64?) throws
    /// Withdraws the partition's records. Only a download from one moment does that.
    func discard(_ partition: Int) throws
}

/// Downloads the keys with a prefix as of one moment. Below `ClusterLevel.cuts`, each partition has its own moment.
struct ClusterDownload {
    private typealias Plan = BackupPlan<String>

    private struct FetchedPage: Sendable {
        let header: BackupPage.Header
        let records: [SnapshotRecord]
        let byteCount: Int
        let duration: Duration
        let isNodeBusy: Bool
    }

    private typealias Fetches = ThrowingTaskGroup<(partition: Int, Result<FetchedPage, TransferError>), any Error>

    /// Whether to wait for a moment at which no large Redis command has applied only some of its writes.
    var avoidsWriteSets = false
    private(set) var markedRoots = MarkedRoots()
    let isOneMoment: Bool
    let partitions: Range<Int>

    private static let writeSetTimeout = Duration.seconds(120)
    private static let maximumConcurrency: Int = 4
    /// Only pages that arrive this quickly raise the concurrency, because it would make them time out on a slow link.
    private static let quickPage = Duration.milliseconds(250)

    private let context: TransferContext
    private let prefix: String?
    private let temporaryDirectory: String
    private let stage: TransferEvent.Stage
    private let id = String(Int.random(in: 0...Int.max))
    private var recordCount = 0
    private var concurrency: Int = 1
    private var isNodeBusy: Bool = false
    private var copiedBytes: [Int: Int] = [:]
    /// The last failure of a request that was then repeated.
    private var cause: String = ""

    init(_ context: TransferContext, prefix: String?, temporaryDirectory: String, stage: TransferEvent.Stage)
        async throws
    {
        let support: BackupSupport = try await BackupSupport.fetch(from: context)
        self.context = context
        self.prefix = prefix
        self.temporaryDirectory = temporaryDirectory
        self.stage = stage
        partitions = Slot.partitions(matching: Array((prefix ?? "").utf8), of: support.partitions)
        isOneMoment = support.level >= ClusterLevel.cuts
    }

    private var scans: TransferContext.Query { [("id", id), ("prefix", prefix)] }

    mutating func run(to sink: some RecordSink) async throws {
        defer { context.endProgress() }
        guard isOneMoment else { return try await copyEachPartition(to: sink) }
        do {
            try await withThrowingTaskGroup { (fetches: inout Fetches) in try await followPlan(&fetches, to: sink) }
        } catch {
            await endScans()
            throw error
        }
        await endScans()
    }

    /// Frees the nodes' memory early. If this fails, the scans expire.
    private func endScans() async { _ = try? await context.request(.delete, "/backup/scans", scans) }

    private mutating func followPlan(_ fetches: inout Fetches, to sink: some RecordSink) async throws {
        var plan = Plan(partitions: partitions, now: Clocks.monotonicMilliseconds())
        var writeSetDeadline: ContinuousClock.Instant?
        var inFlight: Set<Int> = []
        while true {
            try Task.checkCancellation()
            let now: UInt64 = Clocks.monotonicMilliseconds()
            switch plan.next(now: now, isOutputFull: sink.isFull, inFlight: inFlight, isNodeBusy: isNodeBusy) {
            case .fetch(let partition, let pass, let cursor) where inFlight.count < concurrency:
                inFlight.insert(partition)
                let query: TransferContext.Query =
                    scans + [("partition", String(partition)), ("pass", String(pass)), ("cursor", cursor)]
                fetches.addTask { [context] in (partition, try await Self.fetch(query, from: context)) }
            case .fetch, .receive:
                guard let (partition, result) = try await fetches.next() else { continue }
                inFlight.remove(partition)
                plan.received(
                    try add(result, of: partition, to: sink), of: partition, now: Clocks.monotonicMilliseconds())
            case .poll:
                let status = try await attempt(.get, "/backup/scans").map { try decode(BackupStatus.self, $0) }
                plan.polled(urgent: status?.urgent ?? [], now: Clocks.monotonicMilliseconds())
            case .cut:
                try await cut(&plan)
            case .pause(let milliseconds):
                try await Task.sleep(for: .milliseconds(milliseconds))
            case .failed(let failure):
                throw error(for: failure)
            case .finished:
                guard let failure = writeSetFailure else { return }
                writeSetDeadline = writeSetDeadline ?? .now + Self.writeSetTimeout
                if let writeSetDeadline, .now >= writeSetDeadline { throw failure }
                plan.rejectCut(now: Clocks.monotonicMilliseconds())
            }
        }
    }

    /// Returns a transient failure, and throws any other.
    private static func fetch(_ query: TransferContext.Query, from context: TransferContext) async throws
        -> Result<FetchedPage, TransferError>
    {
        let start: ContinuousClock.Instant = .now
        let response: ServerResponse
        do { response = try await context.request(.get, "/backup/page", query) } catch {
            guard error.isTransient else { throw error }
            return .failure(error)
        }
        let (duration, page) = (start.duration(to: .now), try BackupPage(response.body))
        return .success(
            FetchedPage(
                header: page.header, records: try page.records(), byteCount: response.body.count,
                duration: duration, isNodeBusy: response.isFromBusyNode))
    }

    private mutating func add(
        _ result: Result<FetchedPage, TransferError>, of partition: Int, to sink: some RecordSink
    ) throws -> Plan.Page {
        let page: FetchedPage
        do { page = try result.get() } catch {
            (cause, concurrency) = (error.message, 1)
            return .unavailable
        }
        isNodeBusy = page.isNodeBusy
        concurrency = page.duration < Self.quickPage ? min(concurrency + 1, Self.maximumConcurrency) : 1
        guard page.header.state == .more || page.header.state == .complete, let next = page.header.cursor else {
            context.noteRestart(
                of: partition, page.header.state, discardedBytes: copiedBytes.removeValue(forKey: partition) ?? 0)
            markedRoots.discard(partition)
            try sink.discard(partition)
            return page.header.state == .overflowed ? .overflowed : .lost
        }
        markedRoots.add(page.records, of: partition)
        try sink.add(page.records, to: partition, counter: page.header.counter)
        recordCount += page.records.count
        copiedBytes[partition, default: 0] += page.byteCount
        context.progress(stage, recordCount)
        return page.header.state == .more ? .more(next) : .complete(next, cut: page.header.cut.flatMap { Version($0) })
    }

    private mutating func cut(_ plan: inout Plan) async throws {
        cause = "a node responds too slowly"
        let result = try await attempt(.post, "/backup/cut").map { try decode(BackupCutDocument.self, $0) }
        if let cuts = result?.cuts {
            let versions = Dictionary(uniqueKeysWithValues: zip(partitions, cuts)).compactMapValues { Version($0) }
            return plan.tookCut(versions, now: Clocks.monotonicMilliseconds())
        }
        let unavailable: [Int] = result?.unavailable ?? []
        if !unavailable.isEmpty { cause = "no leader confirmed the partitions \(Wording.ranges(unavailable))" }
        plan.missedCut(unavailable: unavailable, now: Clocks.monotonicMilliseconds())
    }

    /// Returns `nil` after a transient failure.
    private mutating func attempt(_ method: Transport.Method, _ path: String) async throws -> ServerResponse? {
        do { return try await context.request(method, path, scans) } catch  where error.isTransient {
            cause = error.message
            return nil
        }
    }

    private func decode<Document: Decodable>(_ type: Document.Type, _ response: ServerResponse) throws -> Document {
        try context.decode(type, from: response)
    }

    private func error(for failure: Plan.Failure) -> TransferError {
        let advice = "run `kv status` for details"
        let message: String =
            switch failure {
            case .unavailable:
                PartitionDownload.unavailableMessage(cause)
            case .unstable(let partition):
                "cannot copy partition \(partition) after \(Plan.maximumAttempts) attempts: "
                    + "\(PartitionDownload.cause(of: .lost)); \(advice)"
            case .outrun:
                "cannot copy all partitions as of one moment: keys change faster than they are downloaded. Use a faster "
                    + "connection to the cluster, give the nodes more memory, or try again with fewer writes"
            case .noCut:
                "cannot copy all partitions as of one moment for \(Plan.patience / 1_000) s: \(cause); \(advice)"
            }
        return TransferError(.noQuorum, message)
    }

    /// An export with a part of a write set could contain incomplete collections, which an import would reject.
    private var writeSetFailure: TransferError? { writeSetFailure(in: markedRoots) }

    private func writeSetFailure(in roots: MarkedRoots) -> TransferError? {
        guard avoidsWriteSets, let database = roots.withWriteSet else { return nil }
        return TransferError(
            .error,
            "cannot export the Redis database \(database): large commands keep running in it, or one is "
                + "waiting for disk space. Try again later, or use `kv snapshot save`")
    }

    private mutating func copyEachPartition(to sink: some RecordSink) async throws {
        let download = PartitionDownload(
            context: context, prefix: prefix, temporaryDirectory: temporaryDirectory,
            retry: Retry(for: .milliseconds(Plan.patience)))
        for partition in partitions {
            let deadline: ContinuousClock.Instant = .now + Self.writeSetTimeout
            while true {
                let (pages, counter) = try await download.fetch(partition) {
                    context.progress(stage, UInt64(recordCount) &+ $0)
                }
                if avoidsWriteSets {
                    var roots = MarkedRoots()
                    try pages.replay { roots.add(try BackupPage($0).records(), of: partition) }
                    if let failure = writeSetFailure(in: roots) {
                        guard .now < deadline else { throw failure }
                        try await Task.sleep(for: .milliseconds(500))
                        continue
                    }
                }
                try sink.add([], to: partition, counter: counter)
                try pages.replay { page in
                    let records: [SnapshotRecord] = try BackupPage(page).records()
                    markedRoots.add(records, of: partition)
                    try sink.add(records, to: partition, counter: counter)
                    recordCount += records.count
                }
                break
            }
        }
    }
}
