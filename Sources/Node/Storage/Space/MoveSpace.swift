/// How many bytes of new replicas a disk can store while it still accepts writes.
struct MoveSpace {
    /// The bytes that had been staged at the backend's last two measurements. The result of one arrives only with the
    /// request for the next.
    private var stagedAtRequest: Int = 0
    private var stagedAtResult: Int = 0
    /// The space for the largest message that did not fit.
    private var lacking: Int = 0

    mutating func noteMeasurement(staged: Int) {
        stagedAtResult = stagedAtRequest
        stagedAtRequest = staged
    }

    /// The margin above the disk reserve is for the journal's next segment, and for the clients' next writes.
    static func bytes(in space: FreeSpace, segment: Int, volume: UInt64) -> Int {
        let margin: Int = min(space.diskReserve / 4 + segment, Int(clamping: volume / 16))
        return max(0, max(0, space.free + space.reusable - space.diskReserve) - margin - space.unflushed)
    }

    /// - Parameter available: the result of `bytes`.
    mutating func admits(_ size: Int, available: Int, in space: FreeSpace, staged: Int) -> Bool {
        // The records are in the journal and in the backend for a while.
        let needed: Int = 2 * size
        if available <= needed { lacking = max(lacking, needed) }
        return available > needed + uncertainty(in: space, staged: staged)
    }

    /// The bytes available to moves. It is 0 while a message cannot be admitted, which makes the controller give up
    /// that move.
    func usable(of available: Int) -> Int { max(0, available - lacking) }

    /// The space that the writes since the last measurement may have used beyond that estimate. They need space in both
    /// the journal and the backend, and may have filled the backend's free pages.
    private func uncertainty(in space: FreeSpace, staged: Int) -> Int {
        space.unflushed + min(space.reusable, staged - stagedAtResult)
    }
}
