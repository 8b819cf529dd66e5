internal import KVHTTP
internal import KVProtocols

/// The requests that wait for one key or page, and the rules for responding to them. It has no I/O and no clock.
///
/// Reads run one after another, and a request uses only reads that began after it arrived. Every response is therefore
/// linearizable, like that of an ordinary read.
struct Waiters {
    enum Ending {
        case changed(Observation)
        case unchanged(Observation)
        case failed(Problem)
    }

    typealias Reply = CheckedContinuation<Ending?, Never>

    private struct Waiter {
        let reply: Reply
        /// The client's entity tags.
        let tags: [Substring]
        /// The result that matched the tags; `nil` until the first read has finished.
        var known: Observation.Fingerprint?
        var isTimeOver: Bool = false
    }

    /// Whether the result may have changed since the last read began.
    var isStale: Bool = false
    /// The newest version that the watch has reported.
    var newestWrite: Version = .zero
    /// When the first key of the last result expires.
    private(set) var expiresAt: UInt64?

    private var waiters: [Int: Waiter] = [:]
    /// The requests that have arrived since the last read began.
    private var arrivals: [Int] = []
    /// The requests whose time is over, and that get the next result.
    private var timedOut: [Int] = []
    /// The last result, and `newestWrite` at that time. While neither changes, no waiter needs to be examined.
    private var lastComparison: (fingerprint: Observation.Fingerprint, newestWrite: Version)?

    var isEmpty: Bool { waiters.isEmpty }
    var hasArrivals: Bool { !arrivals.isEmpty }
    var needsRead: Bool { !isEmpty && (isStale || hasArrivals || !timedOut.isEmpty) }

    mutating func add(_ id: Int, tags: [Substring], _ reply: Reply) {
        waiters[id] = Waiter(reply: reply, tags: tags)
        arrivals.append(id)
    }

    mutating func timeOut(_ id: Int) {
        waiters[id]?.isTimeOver = true
        if waiters[id]?.known != nil { timedOut.append(id) }
    }

    /// Returns the requests for which this read is the first.
    mutating func beginRead() -> [Int] {
        isStale = false
        return exchange(&arrivals, with: [])
    }

    mutating func finishRead(_ result: Observation, firstFor newcomers: [Int]) {
        expiresAt = result.expiresAt
        if lastComparison?.fingerprint != result.fingerprint || lastComparison?.newestWrite != newestWrite {
            let woken: [Int] = waiters.compactMap { id, waiter in
                waiter.known.flatMap { result.differs(from: $0, newestWrite: newestWrite) ? id : nil }
            }
            for id in woken { end(id, .changed(result)) }
        }
        lastComparison = (result.fingerprint, newestWrite)
        for id in exchange(&timedOut, with: []) { end(id, .unchanged(result)) }
        for id in newcomers {
            guard let waiter = waiters[id] else { continue }
            if !result.matches(waiter.tags) {
                end(id, .changed(result))
            } else if waiter.isTimeOver {
                end(id, .unchanged(result))
            } else {
                waiters[id]?.known = result.fingerprint
            }
        }
    }

    /// A request fails with its first read, as an ordinary read would. The others wait for the next attempt.
    mutating func failRead(_ problem: Problem, firstFor newcomers: [Int]) {
        for id in newcomers { end(id, .failed(problem)) }
        isStale = true
    }

    mutating func failAll(_ problem: Problem) {
        for id in Array(waiters.keys) { end(id, .failed(problem)) }
    }

    /// Does nothing if the request has already ended.
    mutating func end(_ id: Int, _ ending: Ending) {
        waiters.removeValue(forKey: id)?.reply.resume(returning: ending)
    }
}
