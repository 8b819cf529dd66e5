/// Calculates how many bytes of new replicas a disk can store while it still accepts writes.
struct MoveSpace {
    /// The number of staged bytes when the backend's statistics were last requested. `stagedAtResult` is the number at
    /// the request before that, because the result of one request arrives only with the next.
    private var stagedAtRequest: Int = 0
    private var stagedAtResult: Int = 0
    /// The space needed by the largest message that did not fit.
    private var rejectedBytes: Int = 0

    mutating func noteMeasurement(staged: Int) {
        stagedAtResult = stagedAtRequest
        stagedAtRequest = staged
    }

    /// The space that is available for new replicas. The margin above the disk reserve is for the journal's next
    /// segment, and for the clients' next writes.
    static func bytes(in space: FreeSpace, segment: Int, volume: UInt64) -> Int {
        let margin: Int = min(space.diskReserve / 4 + segment, Int(clamping: volume / 16))
        return max(0, max(0, space.free + space.reusable - space.diskReserve) - margin - space.unflushed)
    }

    /// Whether `size` bytes of records for a new replica fit.
    /// - Parameter available: the result of `bytes`.
    mutating func admits(_ size: Int, available: Int, in space: FreeSpace, staged: Int) -> Bool {
        // The records are temporarily in both the journal and the backend.
        let needed: Int = 2 * size
        if available <= needed { rejectedBytes = max(rejectedBytes, needed) }
        return available > needed + uncertainty(in: space, staged: staged)
    }

    /// The bytes available to moves. The result is 0 while a message cannot be admitted, which makes the controller
    /// abandon that move.
    func usable(of available: Int) -> Int { max(0, available - rejectedBytes) }

    /// How much more space than estimated the writes since the last measurement may have used. They need space in both
    /// the journal and the backend, and may have filled the backend's free pages.
    private func uncertainty(in space: FreeSpace, staged: Int) -> Int {
        space.unflushed + min(space.reusable, staged - stagedAtResult)
    }
}
