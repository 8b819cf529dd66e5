import DequeModule
import KVRedisCommands
import KVRedisExecutor

/// A listener's slowest recent requests, timed from their submission to their reply. The commands that the listener
/// handles itself are never logged, which keeps the tokens in AUTH and HELLO out of the log.
struct SlowLog {
    private struct Entry {
        let id: Int
        /// When the entry was logged, in seconds since 1970.
        let loggedAt: UInt64
        let microseconds: UInt64
        let arguments: [Bytes]
        let address: String
        let clientName: Bytes?
        let readOnlyTokenName: String?
    }

    static let maximumLengthRange: ClosedRange<Int64> = 0...1_024
    private static let maximumArguments: Int = 32
    private static let maximumArgumentBytes: Int = 128
    private static let help: [String] = [
        "SLOWLOG <subcommand> [<arg> ...]. Subcommands are:",
        "GET [<count>]", "    Return the newest <count> entries: 10 by default, or all for -1.",
        "LEN", "    Return the number of entries.",
        "RESET", "    Remove all entries.",
        "HELP", "    Print this help.",
    ]

    /// The minimum duration to log, in microseconds. A negative value turns the log off.
    var thresholdMicroseconds: Int64 = 10_000
    var maximumLength: Int = 128 {
        didSet {
            entries = Deque(entries.suffix(maximumLength))
            readOnlyEntries = Deque(readOnlyEntries.suffix(maximumLength))
        }
    }
    private var entries: Deque<Entry> = []
    /// The entries of clients with read-only tokens. They are kept separately, so that they cannot displace the entries
    /// of other clients.
    private var readOnlyEntries: Deque<Entry> = []
    private var nextID: Int = 0

    func isSlow(microseconds: UInt64) -> Bool {
        thresholdMicroseconds >= 0 && microseconds >= UInt64(thresholdMicroseconds)
    }

    /// Logs requests that ran together. Pipelined requests get their replies together, so they get one entry, which
    /// shows the request most likely to be slow.
    mutating func add(
        _ requests: ArraySlice<Request>, microseconds: UInt64, wallMilliseconds: UInt64, from session: Session
    ) {
        guard let request = requests.first(where: Self.mayBeSlow) ?? requests.first else { return }
        let arguments: [Bytes] =
            if case .call(let call) = request.body { Self.shortened(call.arguments) } else {
                [Array((request.commandName ?? "").utf8)]
            }
        let entry: Entry = Entry(
            id: nextID, loggedAt: wallMilliseconds / 1_000, microseconds: microseconds, arguments: arguments,
            address: session.address,
            clientName: session.labels.name,
            readOnlyTokenName: request.isWritePermitted ? nil : session.readOnlyTokenName ?? ""
        )
        nextID += 1
        if request.isWritePermitted {
            Self.append(entry, to: &entries, limit: maximumLength)
        } else {
            Self.append(entry, to: &readOnlyEntries, limit: maximumLength)
        }
    }

    /// Runs SLOWLOG. A read-only token sees only its own entries, because other clients' arguments can be messages and
    /// values that the token could not read.
    mutating func run(_ arguments: [Bytes], readOnlyTokenName: String?) throws -> Reply {
        let visible: [Entry] =
            readOnlyTokenName == nil
            ? Array(entries) + readOnlyEntries : readOnlyEntries.filter { $0.readOnlyTokenName == readOnlyTokenName }
        switch (arguments[1].keyword, arguments.count) {
        case ("len", 2): return .count(visible.count)
        case ("help", 2): return .array(Self.help.map(Reply.simple))
        case ("get", 2...3):
            let count: Int64 = arguments.count == 3 ? arguments[2].asInteger ?? .min : 10
            guard count >= -1 else { throw CommandError("count should be greater than or equal to -1") }
            return .array(visible.sorted { $0.id > $1.id }.prefix(count < 0 ? .max : Int(count)).map(Self.describe))
        case ("reset", 2):
            guard readOnlyTokenName == nil else { throw CommandError.noPermission("slowlog|reset") }
            (entries, readOnlyEntries) = ([], [])
            return .ok
        default: throw CommandError.unknownSubcommand(arguments)
        }
    }

    private static func append(_ entry: Entry, to log: inout Deque<Entry>, limit: Int) {
        log.append(entry)
        if log.count > limit { log.removeFirst() }
    }

    private static func mayBeSlow(_ request: Request) -> Bool {
        guard case .call(let call) = request.body else { return true }
        return call.command.flags.contains(.longRunning) || call.arguments.count > maximumArguments
    }

    private static func shortened(_ arguments: [Bytes]) -> [Bytes] {
        let count: Int = arguments.count > maximumArguments ? maximumArguments - 1 : arguments.count
        let shown: [Bytes] = arguments.prefix(count).map {
            guard $0.count > maximumArgumentBytes else { return $0 }
            return Array($0.prefix(maximumArgumentBytes)) + "... (\($0.count - maximumArgumentBytes) more bytes)".utf8
        }
        return count == arguments.count
            ? shown : shown + [Array("... (\(arguments.count - count) more arguments)".utf8)]
    }

    private static func describe(_ entry: Entry) -> Reply {
        .array([
            .count(entry.id), .integer(Int64(clamping: entry.loggedAt)), .integer(Int64(clamping: entry.microseconds)),
            .array(entry.arguments.map(Reply.bulk)), .text(entry.address), .bulk(entry.clientName ?? []),
        ])
    }
}
