import KVClient

/// Something that goes wrong at one request of a transfer.
struct Fault: CustomStringConvertible {
    enum Kind: CaseIterable {
        /// The cluster is briefly unavailable.
        case rejected
        /// The request fails permanently, but later ones work.
        case refused
        case lostResponse
        /// The outcome is unknown, and the request arrives when the test calls `FakeCluster.deliverDelayedRequest`.
        case delayed
        /// The client stops, so that this request or only the later ones never arrive.
        case stoppedBefore, stoppedAfter
        /// Every key gets a new version, and every scan is lost.
        case failover
        /// Another client writes the request's key first.
        case writtenBefore
        /// Another client writes the request's key afterwards, and the response is lost.
        case writtenAfter

        var isStop: Bool { self == .stoppedBefore || self == .stoppedAfter }
        var isPermanent: Bool { isStop || self == .refused }
        var isOtherClient: Bool { self == .writtenBefore || self == .writtenAfter }
    }

    /// A request. Concurrent requests have no fixed order, so each has a name instead of a position.
    struct Step: Hashable {
        let action: String
        let subject: String
        var repetition = 0

        var isKeyWrite: Bool { action == "put" || action == "delete" }
        /// Whether the transfers repeat this request, in addition to the retries of a real connection.
        var isRetried: Bool { isKeyWrite || ["/backup/page", "/restore/floor"].contains(action) }
    }

    let step: Step
    let kind: Kind

    var description: String { "\(kind) at \(step.action) \(step.subject) #\(step.repetition)" }

    /// Every fault that can happen at the steps.
    static func all(at steps: [Step]) -> [Fault] {
        steps.sorted { ($0.action, $0.subject, $0.repetition) < ($1.action, $1.subject, $1.repetition) }.flatMap {
            step in
            let isPlainWrite: Bool = step.isKeyWrite && !step.subject.hasPrefix("{")
            return Kind.allCases.filter { isPlainWrite || !$0.isOtherClient }.map { Fault(step: step, kind: $0) }
        }
    }
}
