import KVProtocols
import KVReplication

/// Runs a `PartitionApplication`, such as the executor of Redis commands, for each partition that this node leads and
/// that has received an application request.
final class Applications {
    private let context: CoreContext
    private let replicas: Replicas
    private let operations: OperationRunner
    private let reads: LocalReads
    private let mailbox: ApplicationWorker.Mailbox?
    /// The running applications. Few partitions have an application, so a linear search is fast.
    private var running: [(host: LeadershipHost, application: any PartitionApplication)] = []

    /// - Parameter mailbox: lets worker threads run closures on the core. Without a mailbox, offloaded work runs
    ///   inline.
    init(
        context: CoreContext, replicas: Replicas, operations: OperationRunner, reads: LocalReads,
        mailbox: ApplicationWorker.Mailbox?
    ) {
        self.context = context
        self.replicas = replicas
        self.operations = operations
        self.reads = reads
        self.mailbox = mailbox
    }

    /// Whether any application's operation has completed since the last `advance`.
    var hasNewOutcomes: Bool { running.contains { $0.host.hasNewOutcomes } }

    func leads(_ partition: PartitionID) -> Bool { replicas[partition]?.machine.isLeading == true }

    func receive(
        _ request: [UInt8], in partition: PartitionID, isLocal: Bool, reply: @escaping (ApplicationReply) -> Void
    ) {
        // Without a quorum, an application would hold the request until a quorum is reachable again, and the caller
        // would not know the outcome.
        guard replicas[partition]?.machine.lacksQuorumToSync != true else { return reply(.rejected(.electing)) }
        if let entry = running.first(where: { $0.host.partition == partition && $0.host.isCurrent }) {
            return entry.application.receive(request, isLocal: isLocal, reply: reply)
        }
        guard let makeApplication = context.settings.makeApplication, let replica = replicas[partition],
            let ballot = replica.leadingBallot
        else { return reply(.rejected(.failed)) }
        let host = LeadershipHost(
            partition, ballot: ballot, context: context, replicas: replicas, operations: operations, reads: reads,
            mailbox: mailbox)
        let application = makeApplication(host)
        running.append((host, application))
        application.receive(request, isLocal: isLocal, reply: reply)
    }

    /// Stops the applications whose leadership has ended, and lets the others do their pending work.
    func advance() {
        replicas.expirationLog.sweep(now: context.now)
        guard !running.isEmpty else { return }
        stop { !$0.isCurrent }
        for entry in running {
            entry.host.hasNewOutcomes = false
            entry.application.advance()
            entry.host.delayLeadershipTransfer(entry.application.delaysLeadershipTransfer)
        }
    }

    func checkForSlowCommits() {
        for entry in running { operations.outcomeMonitor.checkCommits(in: entry.host.partition) }
    }

    func stopAll() { stop { _ in true } }

    private func stop(where hasEnded: (LeadershipHost) -> Bool) {
        while let index = running.firstIndex(where: { hasEnded($0.host) }) {
            let entry = running.remove(at: index)
            entry.host.stop()
            entry.application.stop()
        }
    }
}
