internal import HTTPTypes
internal import HummingbirdCore
internal import KVHTTP
internal import KVService
internal import NIOCore

/// A value in a request's body, in JSON or raw.
struct ValueBody {
    var value: [UInt8]
    /// The time to live in seconds.
    var ttl: Double?
    /// Whether the value keeps the previous value's expiry.
    var keepsExpiry = false

    /// Whether a body of this media type is a JSON document that describes the value. Any other body is the value
    /// itself. `application/x-www-form-urlencoded` is treated as JSON, because it is curl's default.
    static func isJSON(_ mediaType: String?) -> Bool {
        mediaType == "application/json" || mediaType == "application/x-www-form-urlencoded"
    }

    /// Parses a complete body: JSON with `value`, `encoding` and `ttl`, or the value itself.
    init(_ body: ByteBuffer, type: String?, queryTTL: [UInt8]?) throws(Problem) {
        // `curl -F` surrounds the value with boundaries and names.
        guard type != "multipart/form-data" else {
            throw Problem(
                .unsupportedMediaType, "form_body",
                "form bodies are not supported; send the raw value as application/octet-stream (curl: -T FILE or --data-binary)",
                outcome: .notApplied)
        }
        if ValueBody.isJSON(type) {
            guard queryTTL == nil else {
                throw .badRequest(
                    "bad_parameter", "the ttl parameter cannot be used with a JSON body; put \"ttl\" in the body")
            }
            self = try ValueBody.parse(body)
        } else {
            try ValueBody.rejectAmbiguous(body, type: type)
            value = Array(body.readableBytesView)
            if let queryTTL { ttl = try ValueBody.parseTTL(queryTTL) }
        }
    }

    private static func hasOnlyEnvelopeFields(_ body: ByteBuffer) -> Bool {
        guard body.readableBytesView.first(where: { $0 > 0x20 }) == UInt8(ascii: "{") else { return false }
        let hasValue: Bool? = try? body.withJSON { (json: inout JSONScanner) throws(JSONError) -> Bool in
            var hasValue: Bool = false
            try json.object { (name, json) throws(JSONError) in
                guard ["value", "encoding", "ttl", "keep_ttl"].contains(name) else { throw json.error("another field") }
                hasValue = hasValue || name == "value"
                _ = try json.skipValue()
            }
            return hasValue
        }
        return hasValue == true
    }

    /// Rejects a raw body that was probably not meant as the value. Many HTTP libraries send no content type by
    /// default, and `fetch` sends a string as `text/plain`.
    private static func rejectAmbiguous(_ body: ByteBuffer, type: String?) throws(Problem) {
        let detail: String
        if type == nil, body.readableBytes == 0 {
            detail =
                "the request has neither a body nor a Content-Type, and would erase the value. To store an empty value, "
                + "send Content-Type: application/octet-stream. To change only the TTL, send {\"ttl\":SECONDS} to PUT "
                + "/ttl/KEY"
        } else if type?.utf8.starts(with: "text/".utf8) != false, hasOnlyEnvelopeFields(body) {
            detail =
                "the body looks like a JSON document with a value, but is not sent as JSON. Send Content-Type: "
                + "application/json to apply its fields, or application/octet-stream to store the body unchanged"
        } else {
            return
        }
        throw Problem(.unsupportedMediaType, "missing_type", detail, outcome: .notApplied)
    }

    private init(value: [UInt8], ttl: Double?, keepsExpiry: Bool) {
        self.value = value
        self.ttl = ttl
        self.keepsExpiry = keepsExpiry
    }

    private static func parse(_ buffer: ByteBuffer) throws(Problem) -> ValueBody {
        do {
            return try buffer.withJSON { (json: inout JSONScanner) throws(JSONError) in
                var valueFields = ValueFields()
                var keepsExpiry = false
                try json.object { (name, json) throws(JSONError) in
                    if name == "keep_ttl" {
                        keepsExpiry = try json.boolean()
                    } else if try !valueFields.read(name, &json) {
                        throw json.error("unknown field \"\(name)\"; expected value, encoding, ttl or keep_ttl")
                    }
                }
                guard !keepsExpiry || valueFields.ttl == nil else {
                    throw json.error("ttl and keep_ttl are mutually exclusive")
                }
                guard let value = try valueFields.value(&json) else {
                    throw json.error("the field \"value\" is missing")
                }
                return ValueBody(value: value, ttl: valueFields.ttl, keepsExpiry: keepsExpiry)
            }
        } catch {
            throw .malformedJSON(
                error,
                hint: "send {\"value\":\"…\"}, or store the body unchanged with Content-Type: application/octet-stream")
        }
    }

    private static func parseTTL(_ bytes: [UInt8]) throws(Problem) -> Double {
        guard let ttl = Double(String(decoding: bytes, as: UTF8.self)), ttl > 0, ttl <= ServiceLimits.maximumTTL else {
            throw .badRequest("bad_parameter", "ttl must be a positive number of seconds, up to 100 years")
        }
        return ttl
    }
}

/// Parses the JSON fields `value`, `encoding` and `ttl`, which several kinds of request have in common.
struct ValueFields {
    private var text: [UInt8]?
    private var isBase64: Bool?
    private(set) var ttl: Double?

    /// Reads the value of the field `name`. Returns `false` if `name` is not `value`, `encoding` or `ttl`.
    mutating func read(_ name: String, _ json: inout JSONScanner) throws(JSONError) -> Bool {
        switch name {
        case "value":
            text = try json.string("a string (encode other types as strings)")
        case "encoding":
            let start = json.offset
            switch try json.text() {
            case "base64": isBase64 = true
            case "utf-8": isBase64 = false
            default: throw json.error("encoding must be \"base64\" or \"utf-8\"", at: start)
            }
        case "ttl":
            let start = json.offset
            if json.acceptNull() { return true }
            let seconds = try json.double()
            guard seconds > 0, seconds <= ServiceLimits.maximumTTL else {
                throw json.error("ttl must be a positive number of seconds, up to 100 years", at: start)
            }
            ttl = seconds
        default: return false
        }
        return true
    }

    /// The decoded value; `nil` if there was no `value` field.
    func value(_ json: inout JSONScanner) throws(JSONError) -> [UInt8]? {
        guard text != nil || isBase64 == nil else { throw json.error("\"encoding\" needs a \"value\"") }
        guard let text, isBase64 == true else { return text }
        guard let decoded = Base64.decode(text) else { throw json.error("the value is not valid base64 with padding") }
        return decoded
    }
}
