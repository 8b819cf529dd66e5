package import HTTPTypes
package import HummingbirdCore
package import KVLimits
package import KVProtocols
internal import NIOCore

/// An HTTP response that is ready to be sent, either directly as bytes by the fast path, or through Hummingbird. The
/// header fields that most `/kv` responses have are separate properties, so that creating a response allocates no field
/// list.
package struct PreparedResponse: Sendable {
    package enum ContentType: String, Sendable {
        case json = "application/json"
        case problemJSON = "application/problem+json"
        case jsonLines = "application/x-ndjson"
        case octetStream = "application/octet-stream"
    }

    package var status: HTTPResponse.Status
    /// The version of the key that the response is about, sent as the `ETag`.
    package var version: Version?
    /// Whether the body is the JSON representation of a value that can also be requested as raw bytes. The two
    /// representations have different ETags.
    package var isJSONForm = false
    /// Whether to send `Vary: Accept`, so that caches know that the body's representation depends on `Accept`.
    package var variesByAccept = false
    /// The name of the leader that executed the request, sent as `KV-Leader`.
    package var leader: String?
    /// The name of the node that sends the response, sent as `KV-Served-By`.
    package var servedBy: String?
    package var contentType: ContentType?
    /// Additional header fields.
    package var fields: [HTTPField]
    package var body: [UInt8]
    /// A function that waits for the next part of a streamed body; `nil` if `body` is the last or only part.
    package var nextPart: (@Sendable () async -> (part: [UInt8], isLast: Bool))?
    /// The reservation of a large body's memory in the server's memory budget. This response holds it until the
    /// connection has made a separate reservation for the body.
    package var lease: MemoryLease?

    package init(
        _ status: HTTPResponse.Status, version: Version? = nil, leader: String? = nil, contentType: ContentType? = nil,
        fields: [HTTPField] = [], body: [UInt8] = []
    ) {
        self.status = status
        self.version = version
        self.leader = leader
        self.contentType = contentType
        self.fields = fields
        self.body = body
    }

    /// This response converted to Hummingbird's type, for requests that did not take the fast path.
    package var response: Response {
        var headers = HTTPFields()
        if let version {
            let tag = isJSONForm ? "\"\(version)\(Version.jsonTagSuffix)\"" : version.entityTag
            headers.append(HTTPField(name: .eTag, value: tag))
        }
        if variesByAccept { headers.append(HTTPField(name: .vary, value: "Accept")) }
        if let leader { headers.append(HTTPField(name: .kvLeader, value: leader)) }
        if let servedBy { headers.append(HTTPField(name: .kvServedBy, value: servedBy)) }
        if let contentType { headers.append(HTTPField(name: .contentType, value: contentType.rawValue)) }
        headers.append(contentsOf: fields)
        return Response(status: status, headers: headers, body: BodyPieces.body(of: self))
    }

    /// Waits for the next part of a streamed body, and returns a copy of this response with that part as its `body`.
    /// Returns `nil` after the last part.
    func nextResponsePart() async -> PreparedResponse? {
        guard let (part, isLast) = await nextPart?() else { return nil }
        var next: PreparedResponse = self
        (next.body, next.nextPart) = (part, isLast ? nil : nextPart)
        return next
    }

    /// Copies this range of `body` into a new buffer.
    func piece(_ range: Range<Int>) -> ByteBuffer { body[range].withUnsafeBytes { ByteBuffer(bytes: $0) } }

    /// Whether RFC 9110 forbids a body, and with it `Content-Length`.
    private var isBodiless: Bool { status == .noContent || status == .notModified }

    /// Appends the complete response in its wire format, including `commonHeaderLines`, the header lines that every
    /// response has. Header names and values must not contain line breaks, and this is not checked. `HTTPField`, node
    /// names and valid request IDs cannot contain any.
    func write(
        to bytes: inout ByteSink, commonHeaderLines: [UInt8], requestID: String, omitsBody: Bool, shouldClose: Bool
    ) {
        writeStatus(to: &bytes)
        if let version {
            bytes.append("ETag: \"")
            bytes.append(version)
            if isJSONForm { bytes.append(Version.jsonTagSuffix) }
            bytes.append("\"\r\n")
        }
        if variesByAccept { bytes.append("Vary: Accept\r\n") }
        // The leader's name comes from a cluster map that arrived over the network, so check that it is printable
        // ASCII.
        if let leader, leader.utf8.allSatisfy({ $0 >= 0x20 && $0 < 0x7F }) {
            Self.writeLine("KV-Leader: ", leader, to: &bytes)
        }
        if let servedBy { Self.writeLine("KV-Served-By: ", servedBy, to: &bytes) }
        if let contentType { Self.writeLine("Content-Type: ", contentType.rawValue, to: &bytes) }
        for field in fields {
            bytes.append(text: field.name.rawName)
            Self.writeLine(": ", field.value, to: &bytes)
        }
        if nextPart != nil {
            bytes.append("Transfer-Encoding: chunked\r\n")
        } else if !isBodiless {
            bytes.append("Content-Length: ")
            bytes.append(decimal: UInt64(body.count))
            bytes.append("\r\n")
        }
        if shouldClose { bytes.append("Connection: close\r\n") }
        bytes.append(commonHeaderLines)
        Self.writeLine("X-Request-Id: ", requestID, to: &bytes)
        bytes.append("\r\n")
        if !omitsBody, !isBodiless { bytes.append(body) }
    }

    private func writeStatus(to bytes: inout ByteSink) {
        if status == .ok { return bytes.append("HTTP/1.1 200 OK\r\n") }
        bytes.append("HTTP/1.1 ")
        bytes.append(decimal: UInt64(status.code))
        Self.writeLine(" ", status.reasonPhrase, to: &bytes)
    }

    private static func writeLine(_ name: StaticString, _ value: String, to bytes: inout ByteSink) {
        bytes.append(name)
        bytes.append(text: value)
        bytes.append("\r\n")
    }
}
