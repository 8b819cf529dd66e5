/// Decides which of a peer's processes may connect, based on its boot counter: the number of times that the peer's data
/// directory has been opened.
///
/// Any process that runs on a copy of the peer's data directory can connect with a higher counter. An inbound
/// connection therefore raises `highest` only until this node next completes a handshake by dialing the peer. Only the
/// cluster map, and the process that responds at the peer's address, raise `confirmed`.
struct PeerBootCounters {
    enum RejectionReason {
        case rolledBack
        /// Another process of the peer is connected.
        case duplicate
    }

    /// The highest boot counter from the cluster map or from the process at the peer's address.
    private(set) var confirmed: UInt64
    /// The highest boot counter seen, including the counters of inbound connections.
    private(set) var highest: UInt64

    init(_ boot: UInt64) {
        confirmed = boot
        highest = boot
    }

    /// Returns why an inbound connection with this boot counter must be rejected; `nil` if it may be accepted.
    /// - Parameters:
    ///   - outboundBoot: the boot counter on this node's established outbound connection to the peer's address, if any.
    ///   - isOtherProcess: whether the inbound and the outbound connection lead to different processes. The counters do
    ///     not always show this, because a process on a copy of the data directory can have the same counter.
    func rejectionReason(forInbound boot: UInt64, outboundBoot: UInt64?, isOtherProcess: Bool) -> RejectionReason? {
        guard boot >= highest else { return .rolledBack }
        guard let outboundBoot else { return nil }
        return boot > outboundBoot || isOtherProcess ? .duplicate : nil
    }

    mutating func record(inbound boot: UInt64) { highest = max(highest, boot) }

    /// Records the boot counter of the process that this node reached by dialing the peer's address.
    /// - Returns: `false` if that process's data directory was rolled back.
    mutating func confirmOutbound(_ boot: UInt64) -> Bool {
        guard boot >= confirmed else { return false }
        self = PeerBootCounters(boot)
        return true
    }

    mutating func update(fromMap boot: UInt64) { (confirmed, highest) = (max(confirmed, boot), max(highest, boot)) }
}
