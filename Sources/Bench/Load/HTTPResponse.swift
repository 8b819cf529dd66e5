import NIOCore

/// One HTTP/1.1 response. Parsing does as little work as possible, because the load generator shares the machine with
/// the servers under test.
struct HTTPResponse {
    var status: Int
    /// The value of the one header field that the caller of `consume` named; empty if the field is absent.
    var headerValue: [UInt8]
    private var body: ByteBuffer

    /// Consumes a response from the front of `buffer`.
    /// - Parameter name: the lowercase name of the header field whose value is stored in `headerValue`.
    /// - Returns: `nil` if the response is incomplete, in which case nothing is consumed.
    static func consume(from buffer: inout ByteBuffer, header name: String? = nil) throws(LoadProtocolError)
        -> HTTPResponse?
    {
        guard let head = try Head.read(buffer.readableBytesView, field: name) else { return nil }
        if head.isChunked {
            guard let (body, length) = try decodeChunkedBody(buffer, from: head.length) else { return nil }
            buffer.moveReaderIndex(forwardBy: length)
            return HTTPResponse(status: head.status, headerValue: head.headerValue, body: body)
        }
        guard buffer.readableBytes >= head.length + head.bodyLength else { return nil }
        buffer.moveReaderIndex(forwardBy: head.length)
        guard let body = buffer.readSlice(length: head.bodyLength) else { return nil }
        return HTTPResponse(status: head.status, headerValue: head.headerValue, body: body)
    }

    func bodyContains(_ text: StaticString) -> Bool { offset(of: text) != nil }

    /// Returns the body's bytes between the first occurrence of `text` and the next quotation mark.
    func text(after text: StaticString) -> [UInt8]? {
        guard let offset = offset(of: text) else { return nil }
        let view = body.readableBytesView.dropFirst(offset + text.utf8CodeUnitCount)
        guard let end = view.firstIndex(of: UInt8(ascii: "\"")) else { return nil }
        return Array(view[..<end])
    }

    private func offset(of text: StaticString) -> Int? {
        body.withUnsafeReadableBytes { bytes in
            text.withUTF8Buffer { pattern in
                guard bytes.count >= pattern.count else { return nil }
                return (0...(bytes.count - pattern.count)).first { start in
                    bytes[start] == pattern[0] && pattern.indices.allSatisfy { bytes[start + $0] == pattern[$0] }
                }
            }
        }
    }

    /// Decodes the chunks that begin at `start`. Returns the body and the length of the whole response; `nil` if the
    /// response is incomplete.
    private static func decodeChunkedBody(
        _ buffer: ByteBuffer, from start: Int
    ) throws(LoadProtocolError) -> (ByteBuffer, Int)? {
        let bytes = buffer.readableBytesView
        var body = ByteBuffer()
        var offset = bytes.startIndex + start
        while true {
            guard let (line, dataStart) = try line(bytes, from: offset) else { return nil }
            let count = try chunkLength(line)
            if count == 0 {
                offset = dataStart
                break
            }
            guard count <= LoadLimits.maximumBodyBytes - body.readableBytes else {
                throw LoadProtocolError("a chunked response is too long")
            }
            // Skips the chunk and its line end.
            let next = dataStart + count + 2
            guard next <= bytes.endIndex else { return nil }
            guard bytes[next - 2] == UInt8(ascii: "\r"), bytes[next - 1] == UInt8(ascii: "\n") else {
                throw LoadProtocolError("a chunk exceeds its declared length")
            }
            body.writeBytes(bytes[dataStart..<(next - 2)])
            offset = next
        }
        // Trailer fields may follow the last chunk, and then an empty line.
        while let (line, next) = try line(bytes, from: offset) {
            if line.isEmpty { return (body, next - bytes.startIndex) }
            offset = next
        }
        return nil
    }

    private static func chunkLength(_ line: ByteBufferView) throws(LoadProtocolError) -> Int {
        let digits = line.prefix { $0 != UInt8(ascii: ";") }
        let isNumber = digits.allSatisfy { 0x30...0x39 ~= $0 || 0x41...0x46 ~= $0 || 0x61...0x66 ~= $0 }
        guard isNumber, 1...8 ~= digits.count, let count = Int(String(decoding: digits, as: UTF8.self), radix: 16)
        else { throw LoadProtocolError("a chunk has no length") }
        return count
    }

    /// The line that starts at the given offset, without its terminator, and the start of the next line; `nil` if the
    /// line is incomplete.
    private static func line(
        _ bytes: ByteBufferView, from offset: Int
    ) throws(LoadProtocolError) -> (ByteBufferView, Int)? {
        let window = bytes[offset...].prefix(LoadLimits.maximumLineBytes)
        guard let end = window.firstIndex(of: UInt8(ascii: "\n")) else {
            guard window.count < LoadLimits.maximumLineBytes else {
                throw LoadProtocolError("a chunk header is not terminated")
            }
            return nil
        }
        guard end > offset, bytes[end - 1] == UInt8(ascii: "\r") else {
            throw LoadProtocolError("a chunk has no length")
        }
        return (bytes[offset..<(end - 1)], end + 1)
    }

    /// The status line and the header fields.
    private struct Head {
        var status = 0
        /// The length of the head in bytes, including the empty line that ends it.
        var length = 0
        var bodyLength = 0
        var isChunked = false
        var headerValue: [UInt8] = []

        static func read(_ bytes: ByteBufferView, field name: String?) throws(LoadProtocolError) -> Head? {
            var head = Head()
            var lineStart = bytes.startIndex
            while let end = bytes[lineStart...].firstIndex(of: UInt8(ascii: "\n")) {
                if lineStart == bytes.startIndex {
                    head.status = try status(bytes[lineStart..<end])
                } else if end - lineStart <= 1 {
                    head.length = end + 1 - bytes.startIndex
                    return head
                } else {
                    try head.parseHeaderField(bytes[lineStart..<end], field: name)
                }
                lineStart = end + 1
                if lineStart == bytes.endIndex { break }
            }
            guard bytes.count < LoadLimits.maximumHeadBytes else {
                throw LoadProtocolError("the response headers are not terminated")
            }
            return nil
        }

        private static func status(_ line: ByteBufferView) throws(LoadProtocolError) -> Int {
            guard line.starts(with: "HTTP/1.".utf8), line.count >= 12,
                let status = Int(String(decoding: line.dropFirst(9).prefix(3), as: UTF8.self))
            else { throw LoadProtocolError("a response does not start with an HTTP/1.1 status line") }
            return status
        }

        private mutating func parseHeaderField(_ line: ByteBufferView, field name: String?) throws(LoadProtocolError) {
            switch line.first.map({ $0 | 0x20 }) {
            case UInt8(ascii: "c"):
                guard let value = Head.value(of: "content-length", in: line) else { return }
                guard let length = Int(String(decoding: value, as: UTF8.self)),
                    0...LoadLimits.maximumBodyBytes ~= length
                else { throw LoadProtocolError("a response's Content-Length is invalid or too large") }
                bodyLength = length
            case UInt8(ascii: "t"):
                if let value = Head.value(of: "transfer-encoding", in: line) {
                    isChunked = String(decoding: value, as: UTF8.self).lowercased() == "chunked"
                }
            default: break
            }
            if let name, let value = Head.value(of: name, in: line) { headerValue = Array(value) }
        }

        private static func value(of name: String, in line: ByteBufferView) -> ByteBufferView? {
            var offset = line.startIndex
            for byte in name.utf8 {
                guard offset < line.endIndex, line[offset] | 0x20 == byte | 0x20 else { return nil }
                offset += 1
            }
            guard offset < line.endIndex, line[offset] == UInt8(ascii: ":") else { return nil }
            let isSpace = { (byte: UInt8) in byte == 0x20 || byte == 0x0D || byte == 0x09 }
            var value = line[(offset + 1)...].drop(while: isSpace)
            while let last = value.last, isSpace(last) { value = value.dropLast() }
            return value
        }
    }
}
