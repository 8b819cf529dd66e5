/// The submissions that wait for a lane, and the rules by which they form batches. Times are in milliseconds.
struct SubmissionQueue {
    private static let maximumBatchRequests = 1_000
    private static let maximumBatchBytes = 1 << 20
    /// If the number of submissions in a write batch is in this range, the next batch *lingers*: it waits briefly for
    /// more submissions. Clients that have just received a reply usually send again, and the disk syncs of a small
    /// group commit cost more than its commands.
    private static let lingerBatchSizes = 8...128
    private static let lingerMilliseconds: UInt64 = 2

    private var submissions: [Submission] = []
    /// The end of the wait for more submissions: when the queue has `count` submissions, or at the time `until`.
    private var linger = (count: 0, until: UInt64(0))
    /// The client whose request made the last batch slow, or made the executor stop before the end of that batch.
    private var heavyClient: (client: ClientIdentity, wasSlow: Bool)?

    var isEmpty: Bool { submissions.isEmpty }
    var first: Submission? { submissions.first }

    mutating func append(_ submission: Submission) { submissions.append(submission) }

    /// Puts submissions that did not run back at the front of the queue.
    mutating func requeue(_ pending: [Submission]) { submissions.insert(contentsOf: pending, at: 0) }

    /// Removes and returns the overdue submissions. Also drops cancelled submissions.
    mutating func takeOverdue(where isOverdue: (Submission) -> Bool) -> [Submission] {
        let overdue = submissions.filter(isOverdue)
        submissions.removeAll { isOverdue($0) || !$0.isAwaitingResult }
        return overdue
    }

    /// How long the next batch still waits for more submissions.
    func lingerDelay(now: UInt64) -> UInt64 { submissions.count < linger.count ? max(linger.until, now) - now : 0 }

    /// Records a completed batch of writes. If its size is in `lingerBatchSizes`, the next batch waits briefly for
    /// those clients to send again.
    mutating func recordWriteBatch(submissionCount count: Int, responseCount: Int, now: UInt64) {
        guard Self.lingerBatchSizes.contains(count), responseCount <= Self.lingerBatchSizes.upperBound else { return }
        linger = ((submissions.count + count) * 7 / 8, now + Self.lingerMilliseconds)
    }

    /// Records the client whose request made the last batch slow, or made the executor stop before the end of that
    /// batch. That client will wait behind the other clients.
    mutating func recordHeavyClient(_ client: ClientIdentity, wasSlow: Bool) { heavyClient = (client, wasSlow) }

    mutating func takeBatch() -> [Submission] {
        var (count, requests, bytes) = (0, 0, 0)
        let limit = submissions.isEmpty ? 0 : demoteHeavyClient()
        for submission in submissions[..<limit] {
            requests += submission.requests.count
            bytes += submission.requests.reduce(0) { $0 + $1.bytes }
            guard count == 0 || requests <= Self.maximumBatchRequests && bytes <= Self.maximumBatchBytes else { break }
            count += 1
        }
        let batch = submissions[..<count].filter(\.isAwaitingResult)
        submissions.removeFirst(count)
        return batch
    }

    /// Moves all submissions with the heavy client's access token to the end of the queue. If all waiting submissions
    /// have that token, it moves only those of the heavy client's connection. Returns how many submissions the next
    /// batch may have.
    private mutating func demoteHeavyClient() -> Int {
        guard let (heavy, wasSlow) = heavyClient.take() else { return submissions.count }
        let hasOtherToken = submissions.contains { $0.client.token != heavy.token }
        let isHeavy: (Submission) -> Bool = { hasOtherToken ? $0.client.token == heavy.token : $0.client == heavy }
        let others = submissions.filter { !isHeavy($0) }
        submissions = others + submissions.filter(isHeavy)
        // A batch's replies are sent together, so the other clients would still wait if the slow client were in their
        // batch.
        return wasSlow && !others.isEmpty ? others.count : submissions.count
    }
}
