import KVMeasure
import NIOCore

/// Encodes the load generator's requests for kvstore's HTTP API, and parses the responses. Records are sent as JSON.
struct KVDialect: LoadDialect {
    private let keys: LoadKeys
    /// The rest of the request line after the path, followed by the `Host` header.
    private let headAfterPath: [UInt8]
    private let values: LoadRecordValues

    init(_ plan: LoadPlan, endpoint: LoadEndpoint) {
        keys = LoadKeys(prefix: plan.prefix)
        headAfterPath = Array(" HTTP/1.1\r\nHost: \(endpoint)\r\n".utf8)
        values = plan.values ?? LoadRecordValues(lengths: [plan.valueBytes], seed: plan.seed)
    }

    func encodeRequest(
        _ operation: LoadOperation, _ recordNumber: Int, into buffer: inout ByteBuffer, random: inout BenchRandom
    ) {
        switch operation {
        case .read, .readModifyWrite:
            buffer.writeStaticString("GET /kv/")
            buffer.writeBytes(keys.key(recordNumber))
            buffer.writeBytes(headAfterPath)
            buffer.writeStaticString("\r\n")
        case .update, .insert:
            writePut(recordNumber, condition: nil, into: &buffer, random: &random)
        case .scan:
            buffer.writeStaticString("GET /keys?values=true&limit=")
            buffer.writeString(String(1 + random.below(100)))
            buffer.writeStaticString("&prefix=")
            buffer.writeBytes(keys.key(recordNumber, droppingDigits: 2))
            buffer.writeBytes(headAfterPath)
            buffer.writeStaticString("\r\n")
        case .transact:
            let value = values.value(of: recordNumber) { random.below($0) } + #""}"#.utf8
            writeTransaction(keys.key(recordNumber), #""op":"put","value":""#, value, into: &buffer)
        case .increment:
            writeTransaction(keys.key(recordNumber) + Array("#".utf8), #""op":"increment"}"#, [], into: &buffer)
        }
    }

    /// Appends the request for a transaction that applies the same operation to `key` and to a second key in the same
    /// slot. `operation` followed by `remainder` is the JSON text after each key, including the closing brace.
    private func writeTransaction(
        _ key: [UInt8], _ operation: StaticString, _ remainder: ArraySlice<UInt8>, into buffer: inout ByteBuffer
    ) {
        var body = ByteBuffer()
        body.writeStaticString(#"{"then":["#)
        for (index, name) in [key, Array("{".utf8) + key + Array("}2".utf8)].enumerated() {
            body.writeStaticString(index == 0 ? #"{"key":""# : #",{"key":""#)
            body.writeBytes(name)
            body.writeStaticString(#"","#)
            body.writeStaticString(operation)
            body.writeBytes(remainder)
        }
        body.writeStaticString("]}")
        buffer.writeStaticString("POST /txn")
        buffer.writeBytes(headAfterPath)
        buffer.writeStaticString("Content-Type: application/json\r\nContent-Length: ")
        buffer.writeString(String(body.readableBytes))
        buffer.writeStaticString("\r\n\r\n")
        buffer.writeImmutableBuffer(body)
    }

    func encodeConditionalWrite(
        _ recordNumber: Int, version: [UInt8], into buffer: inout ByteBuffer, random: inout BenchRandom
    ) {
        writePut(recordNumber, condition: version, into: &buffer, random: &random)
    }

    /// Appends a put. `condition` is the ETag that the record must still have; `nil` for an unconditional put.
    private func writePut(
        _ recordNumber: Int, condition: [UInt8]?, into buffer: inout ByteBuffer, random: inout BenchRandom
    ) {
        let value = values.value(of: recordNumber) { random.below($0) }
        buffer.writeStaticString("PUT /kv/")
        buffer.writeBytes(keys.key(recordNumber))
        buffer.writeBytes(headAfterPath)
        if let condition {
            buffer.writeStaticString("If-Match: ")
            buffer.writeBytes(condition)
            buffer.writeStaticString("\r\n")
        }
        buffer.writeStaticString("Content-Type: application/json\r\nContent-Length: ")
        buffer.writeString(String(value.count + #"{"value":""}"#.utf8.count))
        buffer.writeStaticString("\r\n\r\n{\"value\":\"")
        buffer.writeBytes(value)
        buffer.writeStaticString(#""}"#)
    }

    func parseResponse(
        from buffer: inout ByteBuffer, to requestContext: LoadRequestContext
    ) throws(LoadProtocolError) -> LoadResponse? {
        let needsVersion = requestContext.operation == .readModifyWrite && !requestContext.isConditional
        guard let response = try HTTPResponse.consume(from: &buffer, header: needsVersion ? "etag" : nil) else {
            return nil
        }
        switch response.status {
        case 200, 201:
            if requestContext.checksContent, let contentError = contentError(response, requestContext) {
                return LoadResponse(outcome: .wrongContent(contentError))
            }
            if needsVersion, response.headerValue.isEmpty {
                return LoadResponse(outcome: .wrongContent("a record without an ETag"))
            }
            return LoadResponse(outcome: .succeeded, version: response.headerValue)
        // Only a read can miss a record. For a write or a listing, 404 means that the server is not a kvstore node.
        case 404 where requestContext.operation == .read || requestContext.operation == .readModifyWrite:
            return LoadResponse(outcome: .missing)
        case 412: return LoadResponse(outcome: .conflict)
        default: return LoadResponse(outcome: .failed("status \(response.status)"))
        }
    }

    private func contentError(_ response: HTTPResponse, _ requestContext: LoadRequestContext) -> String? {
        switch requestContext.operation {
        case .scan:
            guard response.bodyContains(#""keys":[{"#) else { return "a listing without keys" }
            return response.bodyContains(#""incomplete":[]"#) ? nil : "a listing with missing partitions"
        case .update, .insert: return response.bodyContains(#""acks":"#) ? nil : "a write without acknowledgements"
        case .transact, .increment:
            return response.bodyContains(#"{"committed":true"#) && response.bodyContains(#""acks":"#)
                ? nil : "no transaction"
        case .readModifyWrite where requestContext.isConditional:
            return response.bodyContains(#""acks":"#) ? nil : "a write without acknowledgements"
        case .read, .readModifyWrite:
            guard let value = response.text(after: #""value":""#) else { return "a record without a value" }
            return values.lengths.contains(value.count) ? nil : "a value of \(value.count) bytes"
        }
    }
}
