import KVMeasure
import NIOCore

/// Encodes the load generator's requests for etcd's JSON gateway, and parses the responses. Keys and values are in
/// Base64.
struct EtcdDialect: LoadDialect {
    private let keys: LoadKeys
    /// The part of a request's head between the path and the value of `Content-Length`.
    private let headAfterPath: [UInt8]
    private let values: [ByteBuffer]
    private let valueBytes: Int

    init(_ plan: LoadPlan, endpoint: LoadEndpoint) {
        keys = LoadKeys(prefix: plan.prefix)
        headAfterPath = Array(
            " HTTP/1.1\r\nHost: \(endpoint)\r\nContent-Type: application/json\r\nContent-Length: ".utf8)
        values = LoadValues.make(valueBytes: plan.valueBytes, seed: plan.seed).map { value in
            var buffer = ByteBuffer()
            buffer.writeBase64(value)
            return buffer
        }
        valueBytes = plan.valueBytes
    }

    func encodeRequest(
        _ operation: LoadOperation, _ recordNumber: Int, into buffer: inout ByteBuffer, random: inout BenchRandom
    ) {
        var body = ByteBuffer()
        body.writeStaticString(#"{"key":""#)
        switch operation {
        case .read, .readModifyWrite:
            body.writeBase64(keys.key(recordNumber))
            body.writeStaticString(#""}"#)
            post("/v3/kv/range", body, into: &buffer)
        case .update, .insert:
            body.writeBase64(keys.key(recordNumber))
            body.writeStaticString(#"","value":""#)
            body.writeImmutableBuffer(values[random.below(values.count)])
            body.writeStaticString(#""}"#)
            post("/v3/kv/put", body, into: &buffer)
        case .transact, .increment:
            body = ByteBuffer()
            body.writeStaticString(#"{"success":["#)
            let key = keys.key(recordNumber)
            for (index, name) in [key, key + Array("#2".utf8)].enumerated() {
                body.writeStaticString(index == 0 ? #"{"requestPut":{"key":""# : #",{"requestPut":{"key":""#)
                body.writeBase64(name)
                body.writeStaticString(#"","value":""#)
                body.writeImmutableBuffer(values[random.below(values.count)])
                body.writeStaticString(#""}}"#)
            }
            body.writeStaticString("]}")
            post("/v3/kv/txn", body, into: &buffer)
        case .scan:
            let start = keys.key(recordNumber, droppingDigits: 2)
            body.writeBase64(start)
            body.writeStaticString(#"","range_end":""#)
            // Only digits follow `start` in a key, so the range ends at `start` plus ":", the byte after "9".
            body.writeBase64(start + [UInt8(ascii: ":")])
            body.writeStaticString(#"","limit":""#)
            body.writeString(String(1 + random.below(100)))
            body.writeStaticString(#""}"#)
            post("/v3/kv/range", body, into: &buffer)
        }
    }

    func encodeConditionalWrite(
        _ recordNumber: Int, version: [UInt8], into buffer: inout ByteBuffer, random: inout BenchRandom
    ) {
        let name = keys.key(recordNumber)
        var body = ByteBuffer()
        body.writeStaticString(#"{"compare":[{"target":"MOD","result":"EQUAL","key":""#)
        body.writeBase64(name)
        body.writeStaticString(#"","mod_revision":""#)
        body.writeBytes(version)
        body.writeStaticString(#""}],"success":[{"requestPut":{"key":""#)
        body.writeBase64(name)
        body.writeStaticString(#"","value":""#)
        body.writeImmutableBuffer(values[random.below(values.count)])
        body.writeStaticString(#""}}]}"#)
        post("/v3/kv/txn", body, into: &buffer)
    }

    private func post(_ path: StaticString, _ body: ByteBuffer, into buffer: inout ByteBuffer) {
        buffer.writeStaticString("POST ")
        buffer.writeStaticString(path)
        buffer.writeBytes(headAfterPath)
        buffer.writeString(String(body.readableBytes))
        buffer.writeStaticString("\r\n\r\n")
        buffer.writeImmutableBuffer(body)
    }

    func parseResponse(
        from buffer: inout ByteBuffer, to requestContext: LoadRequestContext
    ) throws(LoadProtocolError) -> LoadResponse? {
        guard let response = try HTTPResponse.consume(from: &buffer) else { return nil }
        guard response.status == 200 else { return LoadResponse(outcome: .failed("status \(response.status)")) }
        if requestContext.checksContent, let contentError = contentError(response, requestContext) {
            return LoadResponse(outcome: .wrongContent(contentError))
        }
        let mustFindRecord =
            requestContext.operation == .readModifyWrite
            || (requestContext.operation == .read && requestContext.checksContent)
        if requestContext.isConditional {
            return LoadResponse(outcome: response.bodyContains(#""succeeded":true"#) ? .succeeded : .conflict)
        }
        if mustFindRecord, !response.bodyContains(#""kvs":["#) { return LoadResponse(outcome: .missing) }
        guard requestContext.operation == .readModifyWrite else { return LoadResponse(outcome: .succeeded) }
        guard let version = response.text(after: #""mod_revision":""#) else {
            return LoadResponse(outcome: .wrongContent("a record without a revision"))
        }
        return LoadResponse(outcome: .succeeded, version: version)
    }

    private func contentError(_ response: HTTPResponse, _ requestContext: LoadRequestContext) -> String? {
        switch requestContext.operation {
        case .transact, .increment: return response.bodyContains(#""succeeded":true"#) ? nil : "no transaction"
        case .scan: return response.bodyContains(#""kvs":[{"#) ? nil : "a listing without keys"
        case .update, .insert: return response.bodyContains(#""revision":""#) ? nil : "a write without a revision"
        case .readModifyWrite where requestContext.isConditional:
            return response.bodyContains(#""header":{"#) ? nil : "a transaction without a header"
        case .read, .readModifyWrite:
            guard response.bodyContains(#""kvs":["#) else { return nil }
            // etcd omits an empty value.
            let base64Value = response.text(after: #""value":""#) ?? []
            let length = base64Value.count / 4 * 3 - base64Value.reversed().prefix { $0 == UInt8(ascii: "=") }.count
            return length == valueBytes ? nil : "a value of \(length) bytes"
        }
    }
}
