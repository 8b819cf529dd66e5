import FoundationEssentials
import KVMeasure
import NIOCore

/// The wire protocol of one kind of server under test. It encodes the load generator's requests and parses the
/// responses.
protocol LoadDialect: Sendable {
    /// Appends the request for the record with the given number. A `modify` is a read followed by a conditional write;
    /// for it, this method appends only the read.
    func encodeRequest(
        _ operation: LoadOperation, _ recordNumber: Int, into buffer: inout ByteBuffer, random: inout BenchRandom)

    /// Appends the conditional write of a `modify` operation whose read returned `version`.
    func encodeConditionalWrite(
        _ recordNumber: Int, version: [UInt8], into buffer: inout ByteBuffer, random: inout BenchRandom)

    /// Consumes a response from the front of the received bytes.
    /// - Returns: `nil` if the response is incomplete, in which case nothing is consumed.
    /// - Throws: if the bytes are not a valid response in this protocol.
    func parseResponse(
        from buffer: inout ByteBuffer, to requestContext: LoadRequestContext
    ) throws(LoadProtocolError) -> LoadResponse?
}

/// The properties of a request that are needed to interpret its response.
struct LoadRequestContext {
    var operation: LoadOperation
    /// Whether the request is the conditional write of a `modify` operation, and not its read.
    var isConditional = false
    /// Whether the response's content is checked, not only its status.
    var checksContent = false
}

struct LoadResponse: Equatable {
    enum Outcome: Equatable {
        case succeeded
        /// There is no such record.
        case missing
        /// A conditional write failed, because another client changed the record after the read.
        case conflict
        /// The request failed. The associated value names the error.
        case failed(String)
        /// The response reports success but has the wrong content.
        case wrongContent(String)
    }

    var outcome: Outcome
    /// The record's version, if a conditional write will need it.
    var version: [UInt8] = []
}

/// The limits for any server's responses, in bytes.
enum LoadLimits {
    static let maximumHeadBytes = 64 << 10
    static let maximumBodyBytes = 64 << 20
    /// The maximum length of a response, including its headers and chunk framing.
    static let maximumResponseBytes = 2 * maximumBodyBytes
    /// The maximum length of a status line, a chunk header or an error message.
    static let maximumLineBytes = 4 << 10
}

struct LoadProtocolError: Error, CustomStringConvertible {
    var description: String

    init(_ description: String) { self.description = description }
}

/// Generates the key of a record from its number: the prefix, followed by the number as twelve digits.
struct LoadKeys: Sendable {
    static let digitCount = 12
    let prefix: [UInt8]

    init(prefix: String) { self.prefix = Array(prefix.utf8) }

    var length: Int { prefix.count + LoadKeys.digitCount }

    /// Returns the key of the record with the given number.
    /// - Parameter droppingDigits: the number of digits to omit at the end. Omitting n digits gives the common prefix
    ///   of 10^n records.
    func key(_ recordNumber: Int, droppingDigits: Int = 0) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: length) { buffer, count in
            for (index, byte) in prefix.enumerated() { buffer[index] = byte }
            var remaining = recordNumber
            for index in stride(from: length - 1, through: prefix.count, by: -1) {
                buffer[index] = UInt8(ascii: "0") + UInt8(truncatingIfNeeded: remaining % 10)
                remaining /= 10
            }
            count = length - droppingDigits
        }
    }
}

/// Alphanumeric values of one length, generated before the measurement.
enum LoadValues {
    private static let alphabet = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789".utf8)

    /// Generates 2 to 64 different values. Together they take at most 4 MiB, unless two values already exceed that.
    static func make(valueBytes: Int, seed: UInt64) -> [[UInt8]] {
        var random = BenchRandom(seed: seed)
        return (0..<max(2, min(64, (4 << 20) / valueBytes))).map { _ in
            (0..<valueBytes).map { _ in alphabet[random.below(alphabet.count)] }
        }
    }
}

extension ByteBuffer {
    /// Appends the bytes as Base64 (RFC 4648), with padding.
    mutating func writeBase64(_ bytes: [UInt8]) { writeBytes(Data(bytes).base64EncodedData()) }
}
