import KVProtocols
import KVPeers

/// The most recent starts of a node on its data directory. They show whether a journal mark is part of the directory's
/// history. (A mark is a position in this node's journal that a peer remembers.) If the mark is not part of the
/// history, the directory was rolled back.
///
/// Comparing the mark with the journal's current position is not enough: each start writes to the journal, so a
/// restored copy eventually passes any position that a peer remembers.
struct JournalHistory: Codable, Equatable {
    private struct Start: Codable, Equatable {
        /// The node's boot counter at this start.
        var boot: UInt64
        /// Distinguishes starts with the same boot counter, which a restored data directory reuses.
        var nonce: UInt64
        /// The journal's position before this start wrote anything.
        var found: UInt64
    }

    static let maximumStarts = 64

    /// The starts, oldest first. Starts below cluster level 8 are not recorded.
    private var starts: [Start] = []
    /// The evidence of a rollback, if any: a mark that a peer remembered but that this directory does not contain.
    var lost: JournalMark?

    /// Records a start of the node.
    /// - Parameter journalPosition: the journal's position before this start wrote anything.
    mutating func recordStart(boot: UInt64, nonce: UInt64, journalPosition: UInt64) {
        starts = Array(starts.filter { $0.boot < boot }.suffix(Self.maximumStarts - 1))
        starts.append(Start(boot: boot, nonce: nonce, found: journalPosition))
    }

    /// Returns the mark for a journal position that the node has reached since its latest start; `nil` if no start has
    /// been recorded.
    func mark(_ position: UInt64, of identity: NodeIdentity) -> JournalMark? {
        starts.last.map {
            JournalMark(
                node: identity.node, incarnation: identity.incarnation, boot: $0.boot, nonce: $0.nonce,
                position: position)
        }
    }

    /// Whether the mark is part of this history. Returns `false` only if journal entries up to the mark have certainly
    /// been lost.
    func contains(_ mark: JournalMark, durable: UInt64) -> Bool {
        if starts.contains(where: { $0.boot == mark.boot && $0.nonce != mark.nonce }) { return false }
        if let next = starts.first(where: { $0.boot > mark.boot }) { return mark.position <= next.found }
        return mark.boot == starts.last?.boot && mark.position <= durable
    }
}
