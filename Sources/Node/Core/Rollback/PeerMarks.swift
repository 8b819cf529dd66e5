import FoundationEssentials
import KVProtocols
import KVStorage
import KVPeers
import Logging

/// Stores the journal position (mark) that each peer announced last, so that `RollbackGuard` can detect a rollback of
/// the peer's data directory. There is one mark for each node in the cluster map.
struct PeerMarks {
    static let metadataName = "peer_marks"
    private static let saveInterval: UInt64 = 2_000

    private var marks: [NodeID: JournalMark]
    private var isDirty = false
    private var nextSaveAt: UInt64 = 0

    init(_ stored: [JournalMark]) { marks = Dictionary(stored.map { ($0.node, $0) }) { $1 } }

    subscript(node: NodeID) -> JournalMark? { marks[node] }

    mutating func remember(_ mark: JournalMark) {
        if marks.updateValue(mark, forKey: mark.node) != mark { isDirty = true }
    }

    /// Saves the marks if they have changed. Saves nothing while the storage is degraded, because the last free space
    /// is needed for deletes.
    mutating func save(in context: CoreContext, map: ClusterMap?, immediately: Bool) {
        guard isDirty, immediately || context.now >= nextSaveAt, context.storage.degradation == nil, let map else {
            return
        }
        let nodes = Set(map.nodes.map(\.id))
        marks = marks.filter { nodes.contains($0.key) }
        (isDirty, nextSaveAt) = (false, context.now + Self.saveInterval)
        context.save(marks.values.sorted { $0.node < $1.node }, as: Self.metadataName)
        context.saveClusterTime()
    }
}

extension CoreContext {
    /// Stages a value for the journal as a node metadata entry, encoded as JSON.
    func save(_ value: some Encodable, as name: String) {
        do {
            storage.saveNodeMetadata(name, try Array(JSONEncoder.sortedKeys.encode(value)))
        } catch {
            logger.error("failed to save node metadata", metadata: ["name": "\(name)", "error": "\(error)"])
        }
    }
}
