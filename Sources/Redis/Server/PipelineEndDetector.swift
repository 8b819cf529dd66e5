/// Finds the end of a client's pipeline: the commands that it sends without waiting for replies. The protocol does not
/// mark the end, and an empty socket may only mean that the rest is still in flight. While the detector runs, the
/// connection therefore holds back its replies and waits for a pause in the input. All input before that pause belongs
/// to the same pipeline, because the client sent it without having seen those replies.
///
/// The detector counts timer ticks instead of reading a clock, so that a busy event loop is not mistaken for a silent
/// client.
struct PipelineEndDetector {
    enum Status {
        case pending
        case ended
        /// The client keeps sending, and no end can be detected.
        case timedOut
    }

    static let tickMilliseconds: Int64 = 10
    private static let requiredSilentTicks = 5
    /// The number of consecutive ticks with little input after which the pipeline also counts as ended. A client that
    /// multiplexes may never be silent, but unlike a long pipeline, it sends only a few complete commands at a time.
    private static let requiredSparseTicks = 25
    private static let sparseTickLimitBytes = 4 << 10
    /// The limits on holding back replies, because a client may need replies before it can send the rest.
    private static let maximumHoldTicks = 50
    private static let maximumHeldBytes = 4 << 20
    private static let maximumTicks = 300

    private var ticks = 0
    private var consecutiveSilentTicks = 0
    private var consecutiveSparseTicks = 0
    private var bytesSinceLastTick = 0

    func shouldHoldReplies(replyBytes: Int) -> Bool {
        ticks < Self.maximumHoldTicks && replyBytes < Self.maximumHeldBytes
    }

    mutating func recordInput(bytes: Int) { bytesSinceLastTick += bytes }

    /// Processes one timer tick, and returns whether the pipeline has ended.
    /// - Parameter isBetweenCommands: whether all input has been parsed, and ends with a complete command.
    mutating func tick(isBetweenCommands: Bool) -> Status {
        ticks += 1
        consecutiveSilentTicks = isBetweenCommands && bytesSinceLastTick == 0 ? consecutiveSilentTicks + 1 : 0
        consecutiveSparseTicks =
            isBetweenCommands && bytesSinceLastTick < Self.sparseTickLimitBytes ? consecutiveSparseTicks + 1 : 0
        bytesSinceLastTick = 0
        if consecutiveSilentTicks >= Self.requiredSilentTicks || consecutiveSparseTicks >= Self.requiredSparseTicks {
            return .ended
        }
        return ticks < Self.maximumTicks ? .pending : .timedOut
    }
}
