import KVRedisCommands

/// Runs KEYS or DBSIZE in steps, and joins their partial replies. Other clients are served between the steps.
final class IncrementalCommand {
    typealias Enqueue = ([Request], @escaping (Completion) -> Void) -> Submission

    private var request: Request
    private let enqueue: Enqueue
    private let completion: (Completion) -> Void
    private var step: Submission?
    private var count = 0
    private var elements = Bytes()

    init(_ request: Request, enqueue: @escaping Enqueue, completion: @escaping (Completion) -> Void) {
        self.request = request
        self.enqueue = enqueue
        self.completion = completion
    }

    func start() { step = enqueue([request], receive) }
    func cancel() { step.take()?.cancel() }

    private func receive(_ result: Completion) {
        step = nil
        guard case .responses(let responses) = result, case .partial(let count, let part, let next)? = responses.first
        else {
            return completion(result)
        }
        self.count += count
        elements += part ?? []
        guard elements.count <= CommandLimits.replyBytes else {
            let error = CommandError("the reply exceeds \(CommandLimits.replyBytes) bytes; use SCAN")
            return completion(.responses([.reply(error.reply.encoded(as: request.version))]))
        }
        request.resumePosition = next
        guard next == nil else { return start() }
        var reply = Bytes()
        reply.appendHeader(part == nil ? ":" : "*", Int64(self.count))
        completion(.responses([.reply(reply + elements)]))
    }
}
