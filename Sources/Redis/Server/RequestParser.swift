package import KVRedisCommands

/// Splits a byte stream into commands: arrays of bulk strings, or inline commands. Parsing time and memory use are
/// linear in the bytes received, whatever lengths the headers declare.
package struct RequestParser {
    /// A protocol error. The stream cannot be resynchronized, so the connection closes after this error.
    package struct ProtocolViolation: Error, Hashable {
        package let reason: String
    }

    /// Whether the client has authenticated. Until then, lower limits apply to the number and size of arguments.
    package var isAuthenticated = true
    private var buffer = Bytes()
    private var offset = 0
    /// The number of bytes after `offset` that are known to contain no line break.
    private var searchedBytes = 0
    private var arguments: [Bytes] = []
    private var remainingArgumentCount = 0
    private var nextArgumentLength: Int?
    /// The total size of the arguments that have been parsed for the current command.
    private var requestBytes = 0

    package init() {}

    package var unparsedBytes: Int { buffer.count - offset }
    var spareBytes: Int { buffer.capacity - buffer.count }
    /// The approximate memory in use: the input buffer, including its parsed part, and the current command's arguments.
    package var bufferedBytes: Int { buffer.count + requestBytes + 32 * arguments.count }
    package var isBetweenCommands: Bool { unparsedBytes == 0 && remainingArgumentCount == 0 }

    package mutating func append(_ bytes: UnsafeRawBufferPointer) {
        if offset > 0, offset >= unparsedBytes {
            buffer.removeFirst(offset)
            offset = 0
        }
        buffer.append(contentsOf: bytes)
    }

    /// Returns the next command's arguments, which are never empty, or `nil` if more input is needed.
    package mutating func next() throws(ProtocolViolation) -> [Bytes]? {
        defer {
            if offset == buffer.count {
                buffer.removeAll(keepingCapacity: buffer.capacity <= 16 << 10)
                offset = 0
            }
        }
        while remainingArgumentCount == 0 {
            guard offset < buffer.count else { return nil }
            guard buffer[offset] == UInt8(ascii: "*") else {
                guard let line = try consumeLine(tooLongReason: "too big inline request") else { return nil }
                guard let inlineArguments = InlineCommand.split(buffer[line]) else {
                    throw ProtocolViolation(reason: "unbalanced quotes in request")
                }
                if inlineArguments.isEmpty { continue }
                return inlineArguments
            }
            guard try readArgumentCount() else { return nil }
        }
        while remainingArgumentCount > 0 {
            if nextArgumentLength == nil { nextArgumentLength = try readArgumentLength() }
            guard let length = nextArgumentLength, unparsedBytes >= length + 2 else { return nil }
            guard buffer[offset + length] == 0x0D, buffer[offset + length + 1] == 0x0A else {
                throw ProtocolViolation(reason: "a bulk string is longer than its announced length")
            }
            arguments.append(
                buffer.withUnsafeBufferPointer { [offset] in
                    Array(UnsafeBufferPointer(rebasing: $0[offset..<offset + length]))
                })
            (offset, requestBytes) = (offset + length + 2, requestBytes + length)
            (nextArgumentLength, remainingArgumentCount) = (nil, remainingArgumentCount - 1)
        }
        requestBytes = 0
        return exchange(&arguments, with: [])
    }

    private mutating func readArgumentCount() throws(ProtocolViolation) -> Bool {
        guard let line = try consumeLine(tooLongReason: "too big mbulk count string") else { return false }
        guard let count = number(in: line), count <= ListenerLimits.maximumArguments else {
            throw ProtocolViolation(reason: "invalid multibulk length")
        }
        guard isAuthenticated || count <= ListenerLimits.maximumUnauthenticatedArguments else {
            throw ProtocolViolation(reason: "unauthenticated multibulk length")
        }
        remainingArgumentCount = max(count, 0)
        arguments.reserveCapacity(min(remainingArgumentCount, 16))
        return true
    }

    private mutating func readArgumentLength() throws(ProtocolViolation) -> Int? {
        guard let line = try consumeLine(tooLongReason: "too big bulk count string") else { return nil }
        let marker = buffer[line.lowerBound]
        guard marker == UInt8(ascii: "$") else {
            throw ProtocolViolation(reason: "expected '$', got '\([marker].text)'")
        }
        guard let length = number(in: line), length >= 0 else { throw ProtocolViolation(reason: "invalid bulk length") }
        guard length <= ListenerLimits.maximumArgumentBytes else {
            throw ProtocolViolation(
                reason: "invalid bulk length: an argument is limited to \(ListenerLimits.maximumArgumentBytes) bytes")
        }
        guard length <= ListenerLimits.maximumRequestBytes - requestBytes else {
            throw ProtocolViolation(
                reason: "invalid bulk length: a request is limited to \(ListenerLimits.maximumRequestBytes) bytes")
        }
        guard isAuthenticated || length <= ListenerLimits.maximumUnauthenticatedArgumentBytes else {
            throw ProtocolViolation(reason: "unauthenticated bulk length")
        }
        return length
    }

    /// Consumes a line, and returns its range without the line break, or `nil` if the line is incomplete. Throws a
    /// protocol error with `reason` if the line is too long.
    private mutating func consumeLine(tooLongReason reason: @autoclosure () -> String) throws(ProtocolViolation)
        -> Range<Int>?
    {
        let limit = min(buffer.count, offset + ListenerLimits.maximumLineBytes)
        var end = offset + searchedBytes
        while end < limit, buffer[end] != 0x0A { end += 1 }
        guard end < limit else {
            searchedBytes = end - offset
            if searchedBytes >= ListenerLimits.maximumLineBytes { throw ProtocolViolation(reason: reason()) }
            return nil
        }
        defer { (offset, searchedBytes) = (end + 1, 0) }
        return offset..<(end > offset && buffer[end - 1] == 0x0D ? end - 1 : end)
    }

    /// The number after a line's type marker.
    private func number(in line: Range<Int>) -> Int? {
        let isNegative = line.count > 1 && buffer[line.lowerBound + 1] == UInt8(ascii: "-")
        let digits = line.dropFirst(isNegative ? 2 : 1)
        guard (1...18).contains(digits.count) else { return nil }
        var value = 0
        for index in digits {
            guard case let digit = buffer[index] &- UInt8(ascii: "0"), digit < 10 else { return nil }
            value = value * 10 + Int(digit)
        }
        return isNegative ? -value : value
    }
}
