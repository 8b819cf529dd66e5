import FoundationEssentials
import KVProtocols
import KVStorage
import KVPeers
import Logging

/// This node's identity, cluster map and recovery fence. They come from the controller and are stored with the data.
final class ClusterState {
    /// The state that a process loads from the data directory at startup.
    struct Stored {
        var identity: NodeIdentity
        var map: ClusterMap?
        var fence: UInt64 = 0
        var leftBehind: LeftBehind?
        var lastServed: LastServed?
        var journalHistory = JournalHistory()
        /// The journal positions that this node remembers for its peers, to detect a rollback of their data
        /// directories.
        var peerMarks: [JournalMark] = []
        var clusterTime: SavedTime?
        var systemImage = SystemImage()
    }

    /// The last boot in which the node served requests, and the node ID that it had then.
    struct LastServed: Hashable, Codable {
        let node: NodeID
        let boot: UInt64
    }

    static let identityMetadataKey = "identity"
    static let fenceMetadataKey = "fence"
    static let leftBehindMetadataKey = "left_behind"
    static let lastServedMetadataKey = "served"
    static let leftBehindReason =
        "this node has stopped serving: a recovery has continued the cluster without it. `kv status` shows how to "
        + "bring it back"
    static let rollbackReason =
        "this node has stopped serving: its data directory was rolled back, and a peer remembers a later state. "
        + "Restore its latest data directory, or let the controller rebuild it; if that is not possible, run `kv recover`"

    private let context: CoreContext
    private(set) var identity: NodeIdentity
    private(set) var map: ClusterMap?
    private var mapJournalPosition: UInt64 = 0
    /// The recovery fence: memberships, maps and identities of a lower epoch are rejected (rule 11 of
    /// docs/maintainers/protocol.md).
    private(set) var fence: UInt64
    private var fenceJournalPosition: UInt64 = 0
    private(set) var controllerRejection: String?
    /// A journal position that a peer remembers, but that this data directory does not contain. It proves a rollback.
    private var rollbackEvidence: JournalMark?
    /// The evidence that a recovery has dropped this node from the cluster. It may no longer apply; see
    /// `applicableDropEvidence`.
    private var dropEvidence: LeftBehind?
    private var lastServed: LastServed?

    init(_ stored: Stored, context: CoreContext) {
        self.context = context
        identity = stored.identity
        map = stored.map
        fence = stored.fence
        rollbackEvidence = stored.journalHistory.lost
        dropEvidence = stored.leftBehind
        lastServed = stored.lastServed
    }

    var me: NodeID { identity.node }
    /// The level of the messages that this node may send. Its peers can receive a raised level earlier or later, but
    /// all of them understand it, so a node accepts the messages of every level.
    var level: Int { max(map?.level ?? 0, ClusterLevel.oldestRunning) }
    var isFenceDurable: Bool { context.storage.durablePosition >= fenceJournalPosition }
    var isRolledBack: Bool { rollbackEvidence?.belongs(to: identity) == true }
    /// Why the controller or a peer rejected this node; `nil` if none did. A rejected node does not vote.
    var rejectionReason: String? {
        controllerRejection
            ?? (isRolledBack ? Self.rollbackReason : applicableDropEvidence == nil ? nil : Self.leftBehindReason)
    }
    /// The evidence that a recovery has dropped this node from the cluster, if that evidence still applies.
    var applicableDropEvidence: LeftBehind? {
        dropEvidence?.applies(for: me, map: map, fence: fence) == true ? dropEvidence : nil
    }
    var lastServedBoot: UInt64? { lastServed?.node == me ? lastServed?.boot : nil }
    var isMapDurable: Bool { context.storage.durablePosition >= mapJournalPosition }

    func name(of node: NodeID?) -> String? {
        guard let node else { return nil }
        return node == me ? context.settings.name : map?.node(node)?.name
    }

    func setControllerRejection(reason: String?) { controllerRejection = reason }
    func recordRollback(evidence mark: JournalMark) { rollbackEvidence = mark }

    /// Records that the node has served requests in this boot. If a recovery has dropped the node from the cluster, its
    /// data directory may now have writes that exist nowhere else.
    func recordServing() {
        guard lastServedBoot != identity.boot else { return }
        lastServed = LastServed(node: me, boot: identity.boot)
        context.save(lastServed, as: Self.lastServedMetadataKey)
    }

    /// Stores a report that a recovery has dropped this node from the cluster. A later report replaces one that still
    /// applies only if it is the first with `wasServing` set. Returns whether the report was stored.
    /// - Parameter witness: the node that reported the recovery; `nil` if a separate controller reported it.
    func recordDrop(by witness: NodeID?, wasServing: Bool) -> Bool {
        let evidence = LeftBehind(node: me, witness: witness, mapEpoch: map?.epoch ?? 0, wasServing: wasServing)
        guard applicableDropEvidence == nil || wasServing && applicableDropEvidence?.wasServing == false,
            evidence.applies(for: me, map: map, fence: fence)
        else { return false }
        dropEvidence = evidence
        context.save(evidence, as: Self.leftBehindMetadataKey)
        context.logger.error("\(Self.leftBehindReason)", metadata: ["kv.peer": "\(name(of: witness) ?? "controller")"])
        return true
    }

    /// Stores the map if it is valid and newer than the current one. Returns whether the map was adopted.
    func adopt(_ map: ClusterMap) -> Bool {
        guard map.cluster == identity.cluster, map.partitions.count == context.settings.partitions else {
            context.logger.error("ignored a cluster map with a different cluster ID or partition count")
            return false
        }
        guard map.epoch > self.map?.epoch ?? 0, map.epoch >= fence, ensureStorageSupports(level: map.level) else {
            return false
        }
        do {
            try context.storage.saveMap(map)
        } catch {
            context.logger.error("failed to save the cluster map", metadata: ["error": "\(error)"])
        }
        (self.map, mapJournalPosition) = (map, context.storage.appendedPosition)
        adoptIncarnation(from: map)
        return true
    }

    func deleteMap() {
        map = nil
        context.storage.deleteMap()
    }

    func adopt(_ identity: NodeIdentity) {
        self.identity = identity
        do {
            context.storage.saveNodeMetadata(
                Self.identityMetadataKey, try Array(JSONEncoder.sortedKeys.encode(identity)))
        } catch {
            context.logger.error("failed to save the node identity", metadata: ["error": "\(error)"])
        }
    }

    /// Raises the fence to `epoch` and stores it. Returns `false` if the fence is already at least that high.
    func raiseFence(to epoch: UInt64) -> Bool {
        guard epoch > fence else { return false }
        context.storage.saveNodeMetadata(Self.fenceMetadataKey, Array(String(epoch).utf8))
        (fence, fenceJournalPosition) = (epoch, context.storage.appendedPosition)
        context.logger.notice("cluster recovery started", metadata: ["kv.fence": "\(epoch)"])
        return true
    }

    /// Raises the data directory's cluster level to `level` if it is lower. Returns whether the directory may now store
    /// that level's formats. After the level is raised, older releases reject the directory.
    private func ensureStorageSupports(level: Int) -> Bool {
        guard level > context.storage.level else { return true }
        do {
            try context.storage.raise(to: level)
            return true
        } catch {
            context.logger.error(
                "failed to record the cluster level in the data directory", metadata: ["error": "\(error)"])
            return false
        }
    }

    /// Adopts the incarnation (the ID of the data directory) that a recovery's map assigns to this node. A data
    /// directory that was restored from a copy gets a new incarnation, so that the original machine is not mistaken for
    /// this node if it comes back.
    private func adoptIncarnation(from map: ClusterMap) {
        guard fence > 0, let mapEntry = map.node(me), mapEntry.name == identity.name,
            mapEntry.incarnation != identity.incarnation
        else { return }
        var renewed = identity
        renewed.incarnation = mapEntry.incarnation
        adopt(renewed)
        context.logger.notice("rejoined the cluster with a data directory that was restored from a copy")
    }
}

extension JSONEncoder {
    /// An encoder that sorts keys, so that equal values have equal bytes in every process.
    static var sortedKeys: JSONEncoder {
        let encoder = JSONEncoder()
        encoder.outputFormatting = .sortedKeys
        return encoder
    }
}
