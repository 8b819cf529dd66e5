internal import HTTPTypes
internal import KVHTTP
internal import KVLimits
internal import KVNode
internal import KVOperations
internal import KVService
internal import NIOCore

/// Turns the results of a batch into its HTTP response. Each `completion` is called once, on any thread.
struct BatchResponse: Sendable {
    /// How long a streamed batch holds results back in order to send them all together. After this time, results are
    /// sent as they arrive.
    private static let coalescingDelay: TimeAmount = .milliseconds(20)

    let items: [NamedOperation]
    let nodeName: String
    let lease: MemoryLease

    /// Responds with one document that has all results, in request order.
    func collect(_ run: BatchRun, fields: [HTTPField], completion: @escaping @Sendable (PreparedResponse) -> Void) {
        encodeNextResults(of: run, isStreamed: false) { body, _ in completion(makeResponse(body, .json, fields)) }
    }

    /// Responds with JSON lines. Each line holds the results that have arrived since the previous line.
    func stream(_ run: BatchRun, on loop: any EventLoop, completion: @escaping @Sendable (PreparedResponse) -> Void) {
        let timer: Scheduled<Void> = loop.scheduleTask(in: Self.coalescingDelay) { run.stopHoldingResults() }
        encodeNextResults(of: run, isStreamed: true) { line, isLast in
            timer.cancel()
            var response: PreparedResponse = makeResponse(line, .jsonLines, isLast ? [] : HTTPField.noProxyBuffering)
            if !isLast {
                response.nextPart = {
                    await withCheckedContinuation { continuation in
                        encodeNextResults(of: run, isStreamed: true) { continuation.resume(returning: ($0, $1)) }
                    }
                }
            }
            completion(response)
        }
    }

    private func makeResponse(_ body: [UInt8], _ type: PreparedResponse.ContentType, _ fields: [HTTPField])
        -> PreparedResponse
    {
        var response = PreparedResponse(.ok, contentType: type, fields: fields, body: body)
        lease.forceResize(to: body.count)
        response.lease = lease
        return response
    }

    private func encodeNextResults(
        of run: BatchRun, isStreamed: Bool, completion: @escaping @Sendable ([UInt8], _ isLast: Bool) -> Void
    ) {
        run.takeResults { results, isLast in
            let bytes: Int = results.reduce(0) { $0 + ($1.result?.outcome.valueBytes ?? 0) + 128 }
            WorkOffloading.start(bytes: bytes) {
                let ordered: [BatchRun.Result] = isStreamed ? results : results.sorted { $0.index < $1.index }
                completion(encode(ordered, capacity: 64 + bytes, isStreamed: isStreamed), isLast)
            }
        }
    }

    private func encode(_ results: [BatchRun.Result], capacity: Int, isStreamed: Bool) -> [UInt8] {
        var json = JSONWriter(capacity: capacity)
        json.beginObject()
        json.name("results")
        json.beginArray()
        for (index, result) in results {
            let length: Int = json.count
            let leader: String? = isStreamed && result?.leader != nodeName ? result?.leader : nil
            json.result(of: items[index], index: isStreamed ? index : nil, leader: leader) { () throws(Problem) in
                guard let result else { throw StatusMapping.responseFullProblem }
                // JSON escaping may have made the values written so far longer than the memory reserved for them.
                if case .value = result.outcome { try lease.requireTotal(length + result.outcome.valueBytes) }
                return result
            }
        }
        json.endArray()
        json.endObject()
        return json.finishBytes()
    }
}
