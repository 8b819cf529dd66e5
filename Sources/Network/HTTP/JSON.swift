internal import FoundationEssentials
package import HTTPTypes
package import HummingbirdCore
package import NIOCore

/// JSON encoding and decoding of `Codable` documents, for responses that are not on a hot path.
package enum JSON {
    /// Encodes with sorted keys, so that equal values have equal bytes.
    package static func encode(_ value: any Encodable) throws -> [UInt8] {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        return Array(try encoder.encode(value))
    }

    package static func decode<Value: Decodable>(_ type: Value.Type, from buffer: ByteBuffer) throws -> Value {
        try JSONDecoder().decode(type, from: Data(buffer.readableBytesView))
    }

    package static func response(_ value: any Encodable, status: HTTPResponse.Status = .ok) throws -> Response {
        var body = ByteBuffer(bytes: try encode(value))
        body.writeInteger(UInt8(ascii: "\n"))
        return Response(
            status: status, headers: [.contentType: HTTPField.json.value], body: ResponseBody(byteBuffer: body))
    }
}

extension JSONWriter {
    package consuming func finish() -> ByteBuffer { ByteBuffer(bytes: finishBytes()) }
}

extension ByteBuffer {
    /// Reads the whole buffer as one JSON document.
    package func withJSON<Result>(
        _ body: (inout JSONScanner) throws(JSONError) -> Result
    ) throws(JSONError) -> Result {
        try withUnsafeReadableBytes { bytes throws(JSONError) in
            var json = JSONScanner(bytes)
            let result = try body(&json)
            try json.finish()
            return result
        }
    }
}
