import KVProtocols

@testable import KVNode
@testable import KVSimulator
@testable import KVTransport

/// Overloads a healthy cluster, then impairs disks or links without notifying the nodes, and then repairs them.
/// Throughout, a `StatusOracle` compares the status with the clients' outcomes.
final class PartialFault {
    enum Kind: CaseIterable {
        case slowDisk, hungDisk, slowBackend, hungBackend, slowReads, fullDisk
        case slowLink, oneWayLink, cutLink, lossyLink, largeMessagesLost
    }

    private static let duration: UInt64 = 30_000_000

    private unowned let cluster: SimulatedCluster
    private let time: Timeline

    init(_ cluster: SimulatedCluster) {
        self.cluster = cluster
        time = cluster.time
    }

    func run() {
        // Rebalancing begins only when the nodes have been up for a while.
        time.run(for: 3_000_000)
        cluster.settle()
        let traffic = SteadyTraffic(cluster)
        let oracle = StatusOracle(cluster, traffic)
        traffic.start()
        oracle.start()
        traffic.isHeavy = time.random.chance(0.4)
        wait(traffic.isHeavy ? 13_000_000 : 1_000_000)
        traffic.isHeavy = false
        wait(3_000_000)
        oracle.culprits = strike(Kind.allCases[Int(time.seed % UInt64(Kind.allCases.count))])
        wait(Self.duration)
        cluster.network.impairments = [:]
        wait(20_000_000)
        traffic.stop()
        oracle.stop()
        wait(6_000_000)
    }

    /// Runs in slices, each with its own event limit.
    private func wait(_ duration: UInt64) {
        let end = time.now + duration
        while time.now < end, time.violations.isEmpty { time.run(for: min(1_000_000, end - time.now)) }
    }

    /// Returns the nodes with a faulty disk, or at the ends of a faulty link.
    private func strike(_ kind: Kind) -> [String] {
        let hosts = time.random.shuffled(cluster.hosts)
        let (victims, end) = (hosts.prefix(time.random.pick([1, 2])), time.now + Self.duration)
        let peers = hosts.dropFirst().prefix(time.random.pick([1, hosts.count])).map(\.name)
        let isOutgoing = time.random.chance(0.5)
        let links = peers.map { isOutgoing ? [hosts[0].name, $0] : [$0, hosts[0].name] }
        let delay: UInt64 = time.random.pick([1_500_000, 3_000_000, 4_500_000, 4_500_000, 6_000_000])
        time.trace("partial fault: \(kind), \(delay / 1_000) ms, disks \(victims.map(\.name)) or links \(links)")

        func slowDown(sync: UInt64 = 0, flush: UInt64 = 0, read: UInt64 = 0) -> [String] {
            for host in victims { host.drive.delays = Drive.Delays(sync: sync, flush: flush, read: read, until: end) }
            return victims.map(\.name)
        }
        func impair(_ impairment: Network.Impairment) {
            for link in links { cluster.network.impairments[link] = impairment }
        }
        switch kind {
        case .slowDisk: return slowDown(sync: delay, flush: delay)
        case .hungDisk: return slowDown(sync: .max, flush: .max)
        case .slowBackend: return slowDown(flush: delay)
        case .hungBackend: return slowDown(flush: .max, read: time.random.pick([0, .max]))
        case .slowReads: return slowDown(read: delay / 10)
        case .fullDisk:
            for host in victims { host.drive.faults = Drive.Faults(fullBackend: end, fullJournal: end) }
            return victims.map(\.name)
        case .slowLink: impair(Network.Impairment(delay: delay))
        case .lossyLink:
            let share = time.random.pick([0.1, 0.4, 0.8])
            impair(Network.Impairment { [time] _ in time.random.chance(share) })
        case .largeMessagesLost: impair(Network.Impairment { PeerCodec.length(of: $0) > 1_400 })
        case .oneWayLink, .cutLink:
            for link in links + (kind == .cutLink ? links.map { [$0[1], $0[0]] } : []) {
                cluster.network.cut(from: link[0], to: link[1], for: Self.duration)
            }
        }
        return [hosts[0].name] + (peers.count == 1 ? peers : [])
    }
}
