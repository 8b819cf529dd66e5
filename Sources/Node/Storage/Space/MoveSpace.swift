/// Calculates how many bytes of new replicas a disk can store while it still accepts writes. A node receives a new
/// replica when a partition is moved to it.
struct MoveSpace {
    /// The number of bytes that had been staged for the journal when the backend's statistics were last requested.
    private var stagedAtLastRequest: Int = 0
    /// The number of staged bytes at the statistics request before the last one. The current statistics date from that
    /// time, because the result of one request arrives only with the next request.
    private var stagedAtPreviousRequest: Int = 0
    /// The space needed by the largest message with records for a new replica that did not fit.
    private var rejectedBytes: Int = 0

    mutating func recordStatisticsRequest(stagedBytes: Int) {
        stagedAtPreviousRequest = stagedAtLastRequest
        stagedAtLastRequest = stagedBytes
    }

    /// The space that is available for new replicas. A margin is left above the disk reserve, for the journal's next
    /// segment and for the clients' next writes.
    static func availableBytes(in space: FreeSpace, segmentBytes: Int, volumeBytes: UInt64) -> Int {
        let margin: Int = min(space.diskReserve / 4 + segmentBytes, Int(clamping: volumeBytes / 16))
        return max(0, max(0, space.free + space.reusable - space.diskReserve) - margin - space.unflushed)
    }

    /// Whether `size` bytes of records for a new replica fit.
    /// - Parameter available: the result of `availableBytes`.
    mutating func admits(_ size: Int, available: Int, in space: FreeSpace, stagedBytes: Int) -> Bool {
        // Twice the size is needed, because the records are temporarily in both the journal and the backend.
        let needed: Int = 2 * size
        if available <= needed { rejectedBytes = max(rejectedBytes, needed) }
        return available > needed + uncertainBytes(in: space, stagedBytes: stagedBytes)
    }

    /// The free space to report to the controller for moves. The result is 0 while a rejected message still does not
    /// fit, which makes the controller abandon that move.
    func reportedBytes(available: Int) -> Int { max(0, available - rejectedBytes) }

    /// An upper bound for the space that recent writes may have used, but that `availableBytes` does not subtract.
    /// These writes need space in both the journal and the backend, and may have filled the backend's free pages since
    /// they were last measured.
    private func uncertainBytes(in space: FreeSpace, stagedBytes: Int) -> Int {
        space.unflushed + min(space.reusable, stagedBytes - stagedAtPreviousRequest)
    }
}
