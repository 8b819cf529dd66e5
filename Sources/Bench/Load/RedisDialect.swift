import KVMeasure
import NIOCore

/// Encodes the load generator's requests in Redis's protocol (RESP 2), and parses the replies. It does not follow
/// redirects, so each request must go to the server that holds its key.
struct RedisDialect: LoadDialect {
    private let keys: LoadKeys
    private let values: [[UInt8]]
    private let valueBytes: Int

    init(_ plan: LoadPlan) {
        keys = LoadKeys(prefix: plan.prefix)
        values = LoadValues.make(valueBytes: plan.valueBytes, seed: plan.seed)
        valueBytes = plan.valueBytes
    }

    func encodeRequest(
        _ operation: LoadOperation, _ recordNumber: Int, into buffer: inout ByteBuffer, random: inout BenchRandom
    ) {
        if operation == .read {
            buffer.writeStaticString("*2\r\n$3\r\nGET\r\n")
            writeBulkString(keys.key(recordNumber), into: &buffer)
        } else {
            buffer.writeStaticString("*3\r\n$3\r\nSET\r\n")
            writeBulkString(keys.key(recordNumber), into: &buffer)
            writeBulkString(values[random.below(values.count)], into: &buffer)
        }
    }

    /// Never called, because `LoadTarget.operations` excludes `modify` for Redis.
    func encodeConditionalWrite(
        _ recordNumber: Int, version: [UInt8], into buffer: inout ByteBuffer, random: inout BenchRandom
    ) {
        encodeRequest(.update, recordNumber, into: &buffer, random: &random)
    }

    private func writeBulkString(_ bytes: [UInt8], into buffer: inout ByteBuffer) {
        buffer.writeStaticString("$")
        buffer.writeString(String(bytes.count))
        buffer.writeStaticString("\r\n")
        buffer.writeBytes(bytes)
        buffer.writeStaticString("\r\n")
    }

    func parseResponse(
        from buffer: inout ByteBuffer, to requestContext: LoadRequestContext
    ) throws(LoadProtocolError) -> LoadResponse? {
        guard let (reply, length) = try RedisReply.read(buffer.readableBytesView) else { return nil }
        buffer.moveReaderIndex(forwardBy: length)
        switch reply {
        case .error(let text):
            return LoadResponse(outcome: .failed(String(text.prefix { $0 != " " })))
        case .none:
            return LoadResponse(outcome: requestContext.operation == .read ? .missing : .wrongContent("no value"))
        case .bulk(let count):
            let isValid = requestContext.operation == .read && (!requestContext.checksContent || count == valueBytes)
            return LoadResponse(outcome: isValid ? .succeeded : .wrongContent("a value of \(count) bytes"))
        case .simple(let text):
            let isValid = requestContext.operation != .read && text == "OK"
            return LoadResponse(outcome: isValid ? .succeeded : .wrongContent("\"\(text)\""))
        }
    }
}

/// One RESP reply. Arrays are not supported, because the load generator does not need them.
enum RedisReply: Equatable {
    case simple(String)
    case error(String)
    /// A bulk string of this length in bytes.
    case bulk(Int)
    /// The null bulk string, which Redis returns for a missing key.
    case none

    /// Parses the reply at the start of `bytes`.
    /// - Returns: the reply and its length in bytes; `nil` if the reply is incomplete.
    static func read(_ bytes: ByteBufferView) throws(LoadProtocolError) -> (RedisReply, Int)? {
        guard let first = bytes.first else { return nil }
        guard let end = bytes.firstIndex(of: UInt8(ascii: "\r")), bytes.index(after: end) < bytes.endIndex else {
            guard bytes.count < LoadLimits.maximumLineBytes else {
                throw LoadProtocolError("a line of a Redis reply is not terminated")
            }
            return nil
        }
        let text = String(decoding: bytes[(bytes.startIndex + 1)..<end], as: UTF8.self)
        let lineLength = end + 2 - bytes.startIndex
        switch first {
        case UInt8(ascii: "+"), UInt8(ascii: ":"): return (.simple(text), lineLength)
        case UInt8(ascii: "-"): return (.error(text), lineLength)
        case UInt8(ascii: "$"):
            guard let count = Int(text), -1...LoadLimits.maximumBodyBytes ~= count else {
                throw LoadProtocolError("a Redis reply has the invalid length \"\(text.prefix(20))\"")
            }
            if count < 0 { return (.none, lineLength) }
            return bytes.count >= lineLength + count + 2 ? (.bulk(count), lineLength + count + 2) : nil
        default: throw LoadProtocolError("a Redis reply starts with the unexpected byte \(first)")
        }
    }
}
