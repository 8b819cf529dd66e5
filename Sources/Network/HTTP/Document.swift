package import HTTPTypes
package import HummingbirdCore
package import KVLimits
package import KVProtocols
internal import NIOCore

/// A response and its body. The header fields that most `/kv` responses have are separate properties, so that creating
/// a response allocates no field list.
package struct Document: Sendable {
    package enum ContentType: String, Sendable {
        case json = "application/json"
        case problemJSON = "application/problem+json"
        case jsonLines = "application/x-ndjson"
        case octetStream = "application/octet-stream"
    }

    package var status: HTTPResponse.Status
    /// The version of the response's record, sent as its `ETag`.
    package var version: Version?
    /// Whether the body is the JSON form of a record that also has a raw form. Each form has its own `ETag`.
    package var isJSONForm = false
    /// Whether to send `Vary: Accept`, so that caches know that the body's form depends on `Accept`.
    package var variesByAccept = false
    /// The leader that executed the request.
    package var leader: String?
    /// The node that sends the response.
    package var server: String?
    package var contentType: ContentType?
    /// Additional header fields.
    package var fields: [HTTPField]
    package var body: [UInt8]
    /// Waits for the next part of a streamed body. Set if `body` is not the last part.
    package var rest: (@Sendable () async -> (part: [UInt8], isLast: Bool))?
    /// The memory reservation for a large body, held until the connection accounts for that memory.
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

    /// The response for the general path.
    package var response: Response {
        var headers = HTTPFields()
        if let version {
            let tag = isJSONForm ? "\"\(version)\(Version.jsonForm)\"" : version.entityTag
            headers.append(HTTPField(name: .eTag, value: tag))
        }
        if variesByAccept { headers.append(HTTPField(name: .vary, value: "Accept")) }
        if let leader { headers.append(HTTPField(name: .kvLeader, value: leader)) }
        if let server { headers.append(HTTPField(name: .kvServedBy, value: server)) }
        if let contentType { headers.append(HTTPField(name: .contentType, value: contentType.rawValue)) }
        headers.append(contentsOf: fields)
        return Response(status: status, headers: headers, body: BodyPieces.body(of: self))
    }

    /// The same document with the next part of its streamed body; `nil` after the last part.
    func next() async -> Document? {
        guard let (part, isLast) = await rest?() else { return nil }
        var next: Document = self
        (next.body, next.rest) = (part, isLast ? nil : rest)
        return next
    }

    func piece(_ range: Range<Int>) -> ByteBuffer { body[range].withUnsafeBytes { ByteBuffer(bytes: $0) } }

    /// Whether RFC 9110 forbids a body, and with it `Content-Length`.
    private var isBodiless: Bool { status == .noContent || status == .notModified }

    /// Appends the whole response in its wire format, including `lines`, the header lines that every response has.
    /// Header names and values must not contain line breaks, and this is not checked. `HTTPField`, node names and valid
    /// request IDs cannot contain any.
    func write(to bytes: inout ByteSink, lines: [UInt8], requestID: String, isHead: Bool, shouldClose: Bool) {
        writeStatus(to: &bytes)
        if let version {
            bytes.append("ETag: \"")
            bytes.append(version)
            if isJSONForm { bytes.append(Version.jsonForm) }
            bytes.append("\"\r\n")
        }
        if variesByAccept { bytes.append("Vary: Accept\r\n") }
        // The leader's name comes from a map that arrived over the network, so it is checked.
        if let leader, leader.utf8.allSatisfy({ $0 >= 0x20 && $0 < 0x7F }) {
            Self.write("KV-Leader: ", leader, to: &bytes)
        }
        if let server { Self.write("KV-Served-By: ", server, to: &bytes) }
        if let contentType { Self.write("Content-Type: ", contentType.rawValue, to: &bytes) }
        for field in fields {
            bytes.append(text: field.name.rawName)
            Self.write(": ", field.value, to: &bytes)
        }
        if rest != nil {
            bytes.append("Transfer-Encoding: chunked\r\n")
        } else if !isBodiless {
            bytes.append("Content-Length: ")
            bytes.append(decimal: UInt64(body.count))
            bytes.append("\r\n")
        }
        if shouldClose { bytes.append("Connection: close\r\n") }
        bytes.append(lines)
        Self.write("X-Request-Id: ", requestID, to: &bytes)
        bytes.append("\r\n")
        if !isHead, !isBodiless { bytes.append(body) }
    }

    private func writeStatus(to bytes: inout ByteSink) {
        if status == .ok { return bytes.append("HTTP/1.1 200 OK\r\n") }
        bytes.append("HTTP/1.1 ")
        bytes.append(decimal: UInt64(status.code))
        Self.write(" ", status.reasonPhrase, to: &bytes)
    }

    private static func write(_ name: StaticString, _ value: String, to bytes: inout ByteSink) {
        bytes.append(name)
        bytes.append(text: value)
        bytes.append("\r\n")
    }
}
