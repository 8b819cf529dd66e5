/// Tracks the last response to a series of numbered requests, to avoid needless resends. Links preserve order, so while
/// responses keep arriving, a request after the last acknowledged request is queued, not lost. Resending that request
/// would only slow a slow link further.
struct ResponseProgress: Sendable {
    private var lastResponse: (number: UInt64, at: UInt64)?

    mutating func recordResponse(_ number: UInt64, now: UInt64) { lastResponse = (number, now) }

    /// Whether the request with this number is presumably still queued on the link, and not lost.
    /// - Parameter timeout: the milliseconds without a response after which every request counts as lost.
    func isRequestQueued(_ number: UInt64, now: UInt64, timeout: UInt64) -> Bool {
        lastResponse.map { number > $0.number && now < $0.at + timeout } ?? false
    }
}
