/// How many bytes a disk can take of new replicas, and still accept writes.
struct MoveSpace {
    /// The bytes that had been staged at the backend's last two measurements. The result of one arrives only with the
    /// request for the next.
    private var stagedAtRequest: Int = 0
    private var stagedAtResult: Int = 0

    mutating func noteMeasurement(staged: Int) {
        stagedAtResult = stagedAtRequest
        stagedAtRequest = staged
    }

    /// The margin above the disk reserve is for the journal's next segment, and for the clients' next writes.
    static func bytes(in space: FreeSpace, segment: Int, volume: UInt64) -> Int {
        let margin: Int = min(space.diskReserve / 4 + segment, Int(clamping: volume / 16))
        return max(0, max(0, space.free + space.reusable - space.diskReserve) - margin - space.unflushed)
    }

    /// What the writes since the last measurement may have taken beyond that estimate: they need space in both the
    /// journal and the backend, and may have filled the backend's free pages.
    func uncertainty(in space: FreeSpace, staged: Int) -> Int {
        space.unflushed + min(space.reusable, staged - stagedAtResult)
    }
}
