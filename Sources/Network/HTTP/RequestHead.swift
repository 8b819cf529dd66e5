package import HTTPTypes
package import KVSecurity

/// The parts of a request's head (its request line and header fields) that endpoints use, collected in one pass.
package struct RequestHead: Sendable {
    package let method: HTTPRequest.Method
    /// The path as it was sent, neither decoded nor normalised.
    package let path: Substring
    /// The part after the first `?`, as it was sent.
    package var query: Substring?
    package internal(set) var accept: String?
    /// The `Host` field. Only `parse`, the fast path's parser, sets it.
    var host: String?
    package internal(set) var contentType: String?
    package internal(set) var ifMatch: String?
    package internal(set) var ifNoneMatch: String?
    package internal(set) var requestID: String?
    package internal(set) var contentLength = 0
    var authorization: String?
    /// The `KV-Cluster-ID` field. Only `parse` sets it.
    var clusterID: UInt64?
    /// The field `AuditedRequest.clientHeader`. Only `parse` sets it.
    var forwardedClient: String?
    /// The `X-KV-Internal` field. Only `parse` sets it.
    var internalMark: String?
    /// The sender's permissions.
    package internal(set) var grant = Grant.nothing
    /// Whether the client sent `Connection: close`. Only `parse` sets it.
    var shouldClose = false

    package init(_ request: RequestContext) {
        method = request.method
        path = request.path
        query = request.query
        let fields = request.headers
        accept = fields[.accept]
        contentType = fields[.contentType]
        ifMatch = fields[.ifMatch]
        ifNoneMatch = fields[.ifNoneMatch]
        requestID = request.id
        grant = request.grant
        contentLength = request.body.declaredLength ?? 0
    }

    /// Creates a head without header fields. Only `RequestHead.parse` uses this, and then adds the fields.
    init(_ method: HTTPRequest.Method, path: String, query: String?) {
        self.method = method
        self.path = path[...]
        self.query = query?[...]
    }

    /// The media type of the body in lower case without its parameters; `nil` when the request names none.
    package var mediaType: String? { contentType.flatMap(mediaTypeName) }
}

/// The type in a `Content-Type` field, in lower case without its parameters.
func mediaTypeName(_ field: String) -> String? {
    if field == "application/json" { return field }
    let type = field.prefix { $0 != ";" }.filter { $0 != " " && $0 != "\t" }
    return type.isEmpty ? nil : type.lowercased()
}

extension Substring {
    /// Whether the text ends with `expected`, byte by byte.
    func hasASCIISuffix(_ expected: StaticString) -> Bool {
        let suffix = UnsafeBufferPointer(start: expected.utf8Start, count: expected.utf8CodeUnitCount)
        return utf8.suffix(suffix.count).elementsEqual(suffix)
    }
}

extension String {
    /// Compares the text with `expected`, which is in lower case, ignoring the case of ASCII letters.
    func equalsIgnoringCase(_ expected: StaticString) -> Bool {
        guard utf8.count == expected.utf8CodeUnitCount else { return false }
        var cursor = expected.utf8Start
        for byte in utf8 {
            let lower = byte &- UInt8(ascii: "A") < 26 ? byte | 0x20 : byte
            guard lower == cursor.pointee else { return false }
            cursor += 1
        }
        return true
    }
}
