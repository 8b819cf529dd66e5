/// Finds the end of the pipeline that a client is sending. The protocol does not mark the end, and an empty socket may
/// only mean that the rest is still in flight. The connection therefore holds back its replies and waits for a pause in
/// the input. The client sent any input before that pause without having seen those replies, so this input belongs to
/// the same pipeline.
///
/// The detector counts timer ticks instead of reading a clock, so that a busy event loop is not mistaken for a silent
/// client.
struct PipelineEndDetector {
    enum Status {
        case pending
        case reached
        /// The client keeps sending, and no end can be detected.
        case overdue
    }

    static let tickMilliseconds: Int64 = 10
    private static let silentTicks = 5
    /// The number of consecutive ticks with little input after which the pipeline also counts as ended. A client that
    /// multiplexes may never be silent, but unlike a long pipeline, it sends only a few complete commands at a time.
    private static let sparseTicks = 25
    private static let sparseBytes = 4 << 10
    /// The limits on holding back replies, because a client may need replies before it can send the rest.
    private static let holdingTicks = 50
    private static let holdingBytes = 4 << 20
    private static let maximumTicks = 300

    private var ticks = 0
    private var silentCount = 0
    private var sparseCount = 0
    private var receivedBytes = 0

    func holds(replyBytes: Int) -> Bool { ticks < Self.holdingTicks && replyBytes < Self.holdingBytes }

    mutating func noteInput(bytes: Int) { receivedBytes += bytes }

    /// Processes one timer tick, and returns whether the pipeline has ended.
    /// - Parameter isBetweenCommands: whether all input has been parsed, and ends with a complete command.
    mutating func tick(isBetweenCommands: Bool) -> Status {
        ticks += 1
        silentCount = isBetweenCommands && receivedBytes == 0 ? silentCount + 1 : 0
        sparseCount = isBetweenCommands && receivedBytes < Self.sparseBytes ? sparseCount + 1 : 0
        receivedBytes = 0
        if silentCount >= Self.silentTicks || sparseCount >= Self.sparseTicks { return .reached }
        return ticks < Self.maximumTicks ? .pending : .overdue
    }
}
