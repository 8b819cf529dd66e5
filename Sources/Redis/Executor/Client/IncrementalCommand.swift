import KVRedisCommands

/// Runs KEYS or DBSIZE in steps, and joins their partial replies. Other clients are served between the steps.
final class IncrementalCommand {
    typealias Enqueue = ([Request], @escaping (Completion) -> Void) -> Submission

    private var request: Request
    private let enqueue: Enqueue
    private let completion: (Completion) -> Void
    private var currentStep: Submission?
    /// The sum of the steps' counts: the reply of DBSIZE, or the number of elements in the reply of KEYS.
    private var count = 0
    private var encodedElements = Bytes()

    init(_ request: Request, enqueue: @escaping Enqueue, completion: @escaping (Completion) -> Void) {
        self.request = request
        self.enqueue = enqueue
        self.completion = completion
    }

    func start() { currentStep = enqueue([request], receive) }
    func cancel() { currentStep.take()?.cancel() }

    private func receive(_ result: Completion) {
        currentStep = nil
        guard case .responses(let responses) = result, case .partial(let count, let part, let next)? = responses.first
        else {
            return completion(result)
        }
        self.count += count
        encodedElements += part ?? []
        guard encodedElements.count <= CommandLimits.maximumReplyBytes else {
            let error = CommandError("the reply exceeds \(CommandLimits.maximumReplyBytes) bytes; use SCAN")
            return completion(.responses([.reply(error.reply.encoded(as: request.protocolVersion))]))
        }
        request.resumePosition = next
        guard next == nil else { return start() }
        var reply = Bytes()
        reply.appendHeader(part == nil ? ":" : "*", Int64(self.count))
        completion(.responses([.reply(reply + encodedElements)]))
    }
}
