import KVProtocols
import KVReplication

/// Ticks the state machines, and limits how many of them repair a replica concurrently.
struct RepairLimiter {
    /// The maximum number of concurrent repairs. Repairing all partitions of a returning node concurrently would use
    /// too much memory, and fill the queues in which client requests wait.
    static let maximumRepairs = 8
    /// A repair without a response for this many milliseconds no longer counts towards the limit.
    private static let repairTimeout: UInt64 = 1_000

    /// The last `.repair` input that each state machine was given.
    private var lastInputs: [(isAllowed: Bool, hasNoClientLoad: Bool)]

    init(partitions: Int) { lastInputs = Array(repeating: (true, false), count: partitions) }

    mutating func tick(_ replicas: Replicas, hasNoClientLoad: Bool, now: UInt64) {
        let (all, since) = (replicas.all, now - min(now, Self.repairTimeout))
        var repairCount = all.count { $0.machine.isRepairing(since: since) }
        for replica in all {
            let wasRepairing = replica.machine.isRepairing(since: since)
            let isAllowed = wasRepairing || repairCount < Self.maximumRepairs
            if lastInputs[Int(replica.partition.rawValue)] != (isAllowed, hasNoClientLoad) {
                lastInputs[Int(replica.partition.rawValue)] = (isAllowed, hasNoClientLoad)
                replicas.step(replica.partition, .repair(isAllowed: isAllowed, hasNoClientLoad: hasNoClientLoad))
            }
            replicas.step(replica.partition, .tick)
            if !wasRepairing, replica.machine.isRepairing(since: since) { repairCount += 1 }
        }
    }
}
