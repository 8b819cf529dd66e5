import KVMeasure
import NIOCore

/// Encodes the load generator's requests for etcd's JSON gateway, and parses the responses. Keys and values are in
/// Base64.
struct EtcdDialect: LoadDialect {
    private let names: LoadNames
    private let host: [UInt8]
    private let values: [ByteBuffer]
    private let valueBytes: Int

    init(_ plan: LoadPlan, endpoint: LoadEndpoint) {
        names = LoadNames(prefix: plan.prefix)
        host = Array(
            " HTTP/1.1\r\nHost: \(endpoint)\r\nContent-Type: application/json\r\nContent-Length: ".utf8)
        values = LoadValues.make(bytes: plan.valueBytes, seed: plan.seed).map { value in
            var buffer = ByteBuffer()
            buffer.writeBase64(value)
            return buffer
        }
        valueBytes = plan.valueBytes
    }

    func write(
        _ operation: LoadOperation, _ number: Int, into buffer: inout ByteBuffer, random: inout BenchRandom
    ) {
        var body = ByteBuffer()
        body.writeStaticString(#"{"key":""#)
        switch operation {
        case .read, .modify:
            body.writeBase64(names.bytes(number))
            body.writeStaticString(#""}"#)
            post("/v3/kv/range", body, into: &buffer)
        case .update, .insert:
            body.writeBase64(names.bytes(number))
            body.writeStaticString(#"","value":""#)
            body.writeImmutableBuffer(values[random.below(values.count)])
            body.writeStaticString(#""}"#)
            post("/v3/kv/put", body, into: &buffer)
        case .transact, .count:
            body = ByteBuffer()
            body.writeStaticString(#"{"success":["#)
            let key = names.bytes(number)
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
            let start = names.bytes(number, dropping: 2)
            body.writeBase64(start)
            body.writeStaticString(#"","range_end":""#)
            // Only digits follow the prefix, so the range ends at ":", the byte after "9".
            body.writeBase64(start + [UInt8(ascii: ":")])
            body.writeStaticString(#"","limit":""#)
            body.writeString(String(1 + random.below(100)))
            body.writeStaticString(#""}"#)
            post("/v3/kv/range", body, into: &buffer)
        }
    }

    func writeConditionally(
        _ number: Int, version: [UInt8], into buffer: inout ByteBuffer, random: inout BenchRandom
    ) {
        let name = names.bytes(number)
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
        buffer.writeBytes(host)
        buffer.writeString(String(body.readableBytes))
        buffer.writeStaticString("\r\n\r\n")
        buffer.writeImmutableBuffer(body)
    }

    func parseResponse(
        from buffer: inout ByteBuffer, to requestContext: LoadRequestContext
    ) throws(LoadProtocolError) -> LoadResponse? {
        guard let response = try HTTPResponse.take(from: &buffer) else { return nil }
        guard response.status == 200 else { return LoadResponse(outcome: .failed("status \(response.status)")) }
        if requestContext.isChecked, let contentError = contentError(response, requestContext) {
            return LoadResponse(outcome: .wrong(contentError))
        }
        let finds =
            requestContext.operation == .modify || (requestContext.operation == .read && requestContext.isChecked)
        if requestContext.isConditional {
            return LoadResponse(outcome: response.contains(#""succeeded":true"#) ? .done : .conflict)
        }
        if finds, !response.contains(#""kvs":["#) { return LoadResponse(outcome: .missing) }
        guard requestContext.operation == .modify else { return LoadResponse(outcome: .done) }
        guard let version = response.text(after: #""mod_revision":""#) else {
            return LoadResponse(outcome: .wrong("a record without a revision"))
        }
        return LoadResponse(outcome: .done, version: version)
    }

    private func contentError(_ response: HTTPResponse, _ requestContext: LoadRequestContext) -> String? {
        switch requestContext.operation {
        case .transact, .count: return response.contains(#""succeeded":true"#) ? nil : "no transaction"
        case .scan: return response.contains(#""kvs":[{"#) ? nil : "a listing without keys"
        case .update, .insert: return response.contains(#""revision":""#) ? nil : "a write without a revision"
        case .modify where requestContext.isConditional:
            return response.contains(#""header":{"#) ? nil : "a transaction without a header"
        case .read, .modify:
            guard response.contains(#""kvs":["#) else { return nil }
            // etcd omits an empty value.
            let digits = response.text(after: #""value":""#) ?? []
            let length = digits.count / 4 * 3 - digits.reversed().prefix { $0 == UInt8(ascii: "=") }.count
            return length == valueBytes ? nil : "a value of \(length) bytes"
        }
    }
}
