import KVRedisCommands
import KVRedisExecutor

/// One request of a Redis client, and the response that the client received.
final class RedisCall: CustomStringConvertible {
    let id: Int
    let text: String
    let request: Request
    let listener: RedisListener
    let invoked: UInt64
    /// When the response arrived. Without one, the request may take effect at any later time.
    private(set) var returned = UInt64.max
    private(set) var response: Response?
    /// `nil` for an error.
    private(set) var reply: Reply?
    /// The response reported that the request had no effect.
    private(set) var isRejected = false
    /// When the client stopped waiting.
    private(set) var ended = UInt64.max

    init(_ id: Int, _ text: String, _ request: Request, listener: RedisListener, now: UInt64) {
        self.id = id
        self.text = text
        self.request = request
        self.listener = listener
        invoked = now
    }

    var description: String {
        let result = reply.map { "\($0.words) at \(returned / 1_000) ms" } ?? (isRejected ? "rejected" : "no reply")
        return "#\(id) (\(text) on \(listener.process.name) at \(invoked / 1_000) ms: \(result))"
    }

    var hasEnded: Bool { ended != .max }
    var isWaiting: Bool { !hasEnded && listener.process.isAlive }
    var isUncertain: Bool { response == nil && !isRejected }
    var integer: Int? { if case .integer(let number) = reply { Int(number) } else { nil } }

    func precedes(_ other: RedisCall) -> Bool { returned < other.invoked }

    /// Returns the text of an error reply.
    func complete(_ response: Response, now: UInt64) -> String? {
        guard case .reply(let bytes) = response else {
            (self.response, returned, ended) = (response, now, now)
            return nil
        }
        var rest = bytes[...]
        let parsed = Reply(parsing: &rest)
        if let error = parsed.firstError {
            end(isRejected: true, now: now)
            return error
        }
        (self.response, reply, returned, ended) = (response, parsed, now, now)
        return nil
    }

    func end(isRejected: Bool, now: UInt64) { (self.isRejected, ended) = (isRejected, now) }
}

extension Reply {
    /// Parses RESP2.
    fileprivate init(parsing bytes: inout ArraySlice<UInt8>) {
        let line = bytes.prefix { $0 != UInt8(ascii: "\r") }
        bytes = bytes.dropFirst(line.count + 2)
        let number = Int(String(decoding: line.dropFirst(), as: UTF8.self))
        switch (line.first, number) {
        case (UInt8(ascii: "+"), _): self = .status(Array(line.dropFirst()))
        case (UInt8(ascii: ":"), let number?): self = .integer(Int64(number))
        case (UInt8(ascii: "$"), -1), (UInt8(ascii: "*"), -1): self = .null
        case (UInt8(ascii: "$"), let length?):
            self = .bulk(Array(bytes.prefix(length)))
            bytes = bytes.dropFirst(length + 2)
        case (UInt8(ascii: "*"), let count?): self = .array((0..<count).map { _ in Reply(parsing: &bytes) })
        default: self = .error(Array(line.dropFirst()))
        }
    }

    fileprivate var firstError: String? {
        switch self {
        case .error(let text): String(decoding: text, as: UTF8.self)
        case .array(let items): items.compactMap(\.firstError).first
        default: nil
        }
    }

    /// The strings and numbers in the reply, without nulls.
    var words: [String] {
        switch self {
        case .status(let text), .bulk(let text): [String(decoding: text, as: UTF8.self)]
        case .integer(let number): ["\(number)"]
        case .array(let items): items.flatMap(\.words)
        default: []
        }
    }
}
