/// Decides which of a peer's processes may connect, based on its boot counter: the number of times that the peer's data
/// directory has been opened.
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
    /// The highest boot counter seen, including the counters of inbound connections.
    private(set) var highest: UInt64

    init(_ boot: UInt64) {
        confirmed = boot
        highest = boot
    }

    /// Returns why an inbound connection with this boot counter must be rejected; `nil` if it may be accepted.
    /// - Parameters:
    ///   - reached: the boot counter on this node's established outbound connection to the peer's address, if any.
    ///   - isOtherProcess: whether the two connections lead to different processes. A process on a copy of the data
    ///     directory can have the same counter.
    func objection(toCaller boot: UInt64, reached: UInt64?, isOtherProcess: Bool) -> Objection? {
        guard boot >= highest else { return .rolledBack }
        guard let reached else { return nil }
        return boot > reached || isOtherProcess ? .duplicate : nil
    }

    mutating func accept(caller boot: UInt64) { highest = max(highest, boot) }

    /// Records the boot counter of the process that this node reached by dialing the peer's address.
    /// - Returns: `false` if that process's data directory was rolled back.
    mutating func reach(_ boot: UInt64) -> Bool {
        guard boot >= confirmed else { return false }
        self = PeerBoots(boot)
        return true
    }

    mutating func learn(fromMap boot: UInt64) { (confirmed, highest) = (max(confirmed, boot), max(highest, boot)) }
}
