/// Uses boot counters to decide which of a peer's processes may connect.
///
/// Any process that runs on a copy of the peer's data directory can connect with a higher counter. Therefore only the
/// cluster map, and the process that responds at the peer's address, raise the counter permanently.
struct PeerBoots {
    enum Objection {
        case rolledBack
        /// Another process of the peer is connected.
        case duplicate
    }

    private(set) var confirmed: UInt64
    /// The highest boot counter seen, including those of callers, which are the processes that connect to this node.
    private(set) var highest: UInt64

    init(_ boot: UInt64) {
        confirmed = boot
        highest = boot
    }

    /// Returns why a caller with this boot counter must be rejected; `nil` if it may connect.
    /// - Parameters:
    ///   - reached: the boot counter on the established connection to the peer's address.
    ///   - isOtherProcess: whether the caller is not the process on that connection. A copy can have the same counter.
    func objection(toCaller boot: UInt64, reached: UInt64?, isOtherProcess: Bool) -> Objection? {
        guard boot >= highest else { return .rolledBack }
        guard let reached else { return nil }
        return boot > reached || isOtherProcess ? .duplicate : nil
    }

    mutating func accept(caller boot: UInt64) { highest = max(highest, boot) }

    /// Records the boot counter of the process at the peer's address.
    /// - Returns: `false` if that process was rolled back.
    mutating func reach(_ boot: UInt64) -> Bool {
        guard boot >= confirmed else { return false }
        self = PeerBoots(boot)
        return true
    }

    mutating func learn(fromMap boot: UInt64) { (confirmed, highest) = (max(confirmed, boot), max(highest, boot)) }
}
