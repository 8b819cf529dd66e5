/// A row of the command table, which drives dispatch, routing, permissions, `COMMAND` and the documentation.
package final class Command: Sendable {
    /// A command's implementation. `arguments` begins with the command's name, and its count has been checked against
    /// the arity. Throwing a `CommandError` undoes the command's writes.
    package typealias Handler = @Sendable (_ arguments: [Bytes], _ context: CommandContext) throws -> Reply

    package struct Flags: OptionSet, Sendable {
        package let rawValue: UInt8

        package init(rawValue: UInt8) { self.rawValue = rawValue }

        /// Changes data, and needs the write permission.
        package static let write = Flags(rawValue: 1)
        /// May write, for some arguments or as a side effect. The handler checks the permission.
        package static let mayWrite = Flags(rawValue: 2)
        /// May call `CommandContext.wait`.
        package static let blocking = Flags(rawValue: 4)
        package static let noScript = Flags(rawValue: 8)
        /// The command's running time is not bounded by the bytes that it receives and reads, so it never runs on the
        /// node's event loop.
        package static let longRunning = Flags(rawValue: 16)
        /// May call `CommandContext.continueLater`.
        package static let incremental = Flags(rawValue: 32)
        /// A write that removes data, or delivers a queue's element to a consumer. The few records that it stores are
        /// accepted even on a full disk.
        package static let removal = Flags(rawValue: 64 | write.rawValue)
    }

    /// The positions of the keys among the arguments.
    package enum KeyPositions: Hashable, Sendable {
        case none
        /// Every `step`-th argument from `first` through `last`. A negative `last` counts from the end.
        case range(first: Int, last: Int, step: Int = 1)
        /// The argument at this position is the number of keys that follow it. With `hasDestination`, argument 1 is a
        /// key too.
        case counted(at: Int, hasDestination: Bool = false)
        /// XREAD and XREADGROUP: the first half of the arguments after `STREAMS`.
        case streams
        /// SORT: argument 1, and the argument of the last `STORE`.
        case sort

        package static let one = KeyPositions.range(first: 1, last: 1)
        package static let two = KeyPositions.range(first: 1, last: 2)
        package static let all = KeyPositions.range(first: 1, last: -1)
    }

    /// The command's name in lower case.
    package let name: String
    /// The number of arguments, including the name. An arity of -n means at least n.
    package let arity: Int
    package let flags: Flags
    package let keys: KeyPositions
    /// The implementation; `nil` for commands that need a connection, which the listener handles.
    package let handler: Handler?

    package init(_ name: String, _ arity: Int, _ flags: Flags = [], keys: KeyPositions = .none, _ handler: Handler?) {
        self.name = name
        self.arity = arity
        self.flags = flags
        self.keys = keys
        self.handler = handler
    }

    /// Whether the command has either of the flags `write` and `mayWrite`.
    package var mayWrite: Bool { !flags.isDisjoint(with: [.write, .mayWrite]) }

    /// The keys among the arguments. If the arguments are malformed, the result may be incomplete or empty.
    package func keys(in arguments: [Bytes]) -> [Bytes] {
        switch keys {
        case .none:
            return []
        case .range(let first, let last, let step):
            let end = min(last < 0 ? arguments.count + last : last, arguments.count - 1)
            return stride(from: first, through: end, by: step).map { arguments[$0] }
        case .counted(let position, let hasDestination):
            guard position < arguments.count, let count = arguments[position].asInteger, count >= 0,
                count < arguments.count - position
            else { return [] }
            return (hasDestination ? [arguments[1]] : []) + arguments[(position + 1)...].prefix(Int(count))
        case .streams:
            var rest = arguments.dropFirst()
            while let option = rest.popFirst()?.keyword, option != "streams" {
                if option == "group" { rest = rest.dropFirst(2) }
            }
            return rest.count.isMultiple(of: 2) ? Array(rest.prefix(rest.count / 2)) : []
        case .sort:
            var (keys, rest) = (Array(arguments.dropFirst().prefix(1)), arguments.dropFirst(2))
            while let option = rest.popFirst()?.keyword {
                if option == "store" { keys = Array(keys.prefix(1) + rest.prefix(1)) }
                if ["by", "get", "store"].contains(option) { rest = rest.dropFirst() }
            }
            return keys
        }
    }
}
