import KVController
import KVPeers
import KVProtocols
import NIOCore

@testable import KVNode
@testable import KVSimulator
@testable import KVStorage
@testable import KVTransport

/// An operator who upgrades one node after another during the faults, and keeps trying to finalize.
///
/// All nodes run today's code, and only announce an older level. A node that is not upgraded yet must therefore get no
/// message that its release could not decode, and its data directory must stay readable for that release.
final class RollingUpgrade {
    /// The messages that were added after level 5. The product does not use this table, so it checks the product.
    private static let addedTags: [Int: [PeerTag]] = [
        6: [.preVoteWithQuorums, .prepareWithQuorums, .installWithQuorums, .requestDetour],
        7: [.promisedRegister, .register, .replyChangesWithTransactions],
        8: [
            .verify, .verified, .predecessor, .requestBackup, .replyBackup, .requestVersionFloor, .requestSaveCursor,
            .requestCursor, .replyCursor, .requestApplication, .replyApplication, .journalQuery, .journalLastKnownMark,
            .journalReached,
        ],
        9: [.apply, .applied],
        11: [.requestTrimmedList, .replyTrimmedList],
    ]

    private unowned let cluster: SimulatedCluster
    private let time: Timeline

    init(_ cluster: SimulatedCluster) {
        self.cluster = cluster
        time = cluster.time
        cluster.network.onSend = { [self] in check($0, to: $1) }
    }

    /// Why the upgrade is unfinished.
    var problem: String? { cluster.controller.map?.level == ClusterLevel.newest ? nil : "the upgrade is unfinished" }

    private var outdatedHosts: [NodeHost] { cluster.hosts.filter { $0.releaseLevel < ClusterLevel.newest } }

    func start() {
        time.after(time.duration(200, 700)) { [self] in
            guard problem != nil else { return }
            start()
            for host in outdatedHosts where host.process?.storage.level ?? 0 > host.releaseLevel {
                time.fail(.durability, "the release of \(host.name) could no longer open its data directory")
            }
            if !outdatedHosts.isEmpty { upgrade(time.random.pick(outdatedHosts)) }
            finalize()
        }
    }

    private func upgrade(_ host: NodeHost) {
        time.trace("\(host.name) is upgraded")
        host.releaseLevel = ClusterLevel.newest
        if time.random.chance(0.7) { host.restartGracefully(downFor: 20_000) } else { host.crash(downFor: 20_000) }
    }

    private func finalize() {
        guard cluster.controller.call({ try $0.finishUpgrade() }) != nil else {
            return time.count(.rejectedFinalizations)
        }
        if time.isInjectingFaults { time.count(.finalizationsUnderFaults) }
        // A host that has just been upgraded may still run its old process.
        for host in cluster.hosts where host.process?.releaseLevel ?? host.releaseLevel < ClusterLevel.newest {
            guard cluster.controller.map?.node(named: host.name) != nil else { continue }
            time.fail(.invariants, "the upgrade was finalized without \(host.name)")
        }
    }

    private func check(_ message: PeerMessage, to name: String) {
        guard let level = cluster.hosts.first(where: { $0.name == name })?.process?.releaseLevel,
            level < ClusterLevel.newest
        else { return }
        var position: Int = 0
        let frame = PeerCodec.frame(of: [message], from: &position, allocator: ByteBufferAllocator())!.buffer
        let tag = PeerTag(rawValue: frame.getInteger(at: PeerCodec.prefixLength)!)!
        if Self.addedTags.contains(where: { $0.key > level && $0.value.contains(tag) }) {
            time.fail(.invariants, "\(name) supports level \(level), but was sent \(tag)")
        }
    }
}
