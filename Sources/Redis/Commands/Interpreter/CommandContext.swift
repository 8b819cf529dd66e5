/// The state that commands share across group commits. The executor, which runs the commands, provides it.
package protocol CommandEnvironment: AnyObject {
    var cursors: CursorTable { get }
    var scriptEngine: (any ScriptEngine)? { get }
    /// Returns the number of blocked clients that wait for the key and are ahead of `ticket` in the queue.
    /// - Parameters:
    ///   - group: if set, only the readers of this consumer group are counted.
    ///   - ticket: a blocked client's position in the queue, or `nil` to count the whole queue.
    func waiterCount(for key: Bytes, in database: Int, type: ValueType, group: Bytes?, before ticket: UInt64?) -> Int
    var subscriberCountsByPattern: [Bytes: Int] { get }
    /// For each listener, the number of its clients that subscribe to each topic.
    var subscriberCountsByListener: [[Topic: Int]] { get }
}

/// The state in which one command, transaction or script runs.
package final class CommandContext {
    /// What a blocking command waits for after it has found no data.
    package struct Wait: Hashable, Sendable {
        package var keys: [Bytes]
        package var type: ValueType
        /// The consumer group that the command reads from, if any.
        package var group: Bytes?
        /// The timeout in milliseconds; 0 means forever.
        package var timeout: UInt64
        /// The command to run when a key is ready, if it differs from the original.
        package var retryArguments: [Bytes]?
    }

    /// The approximate length of a RESP value's header and line ending.
    private static let framingBytes = 12
    /// The argument count above which `call` prefetches a command's keys. The keys of commands with fewer arguments
    /// have already been loaded, at the start of the group commit.
    private static let prefetchThreshold: Int = 256

    package let keyspace: Keyspace
    package let environment: any CommandEnvironment
    package var database: Int
    /// The RESP version, which determines the structure of a few replies. Scripts change it while they call commands.
    package var version: ProtocolVersion
    /// Whether the client's token permits writes.
    package var hasWritePermission = true
    /// Whether the command runs outside a transaction or script. Only then can it block or continue later.
    package var isOutsideTransactionOrScript = true
    /// Whether replies go to a client rather than to a script. Only then may commands return `Reply.encoded`.
    package var encodesReplies = false
    /// The client's position in the queue of blocked clients. It is set only while a blocking command is being retried.
    package var ticket: UInt64?
    /// The position at which an incremental command resumes: the value that its previous run passed to `continueLater`.
    package var resumePosition: Bytes?

    /// The flush commands that scripts have called. The audit trail needs them, because a listener cannot see which
    /// commands a script calls.
    package internal(set) var scriptFlushes: Flushes = Flushes()
    /// What the command waits for, if it has called `wait` outside a transaction or script.
    package private(set) var pendingWait: Wait?
    /// The position that the command has passed to `continueLater` in this run, if any.
    package private(set) var nextResumePosition: Bytes?
    private var publishedBytes = 0
    /// The number of records that commands with the flag `removal` have stored.
    private var removalStoredValueCount = 0
    /// The size of the outbox when the last command started. If that command fails, its messages and events are rolled
    /// back to this savepoint. Like the savepoint for records, it does not nest.
    private var outboxSavepoint: Int = 0

    package init(keyspace: Keyspace, environment: any CommandEnvironment, database: Int, version: ProtocolVersion) {
        self.keyspace = keyspace
        self.environment = environment
        self.database = database
        self.version = version
    }

    /// The current time in milliseconds since 1970. It does not advance during a group commit.
    package var now: UInt64 { keyspace.records.now }
    package var limits: CommandLimits { keyspace.records.limits }
    package var budget: RequestBudget { keyspace.records.budget }
    /// Whether PUBLISH has run.
    package var hasPublished: Bool { publishedBytes > 0 }
    /// Whether every record that the request has stored so far came from a command with the flag `removal`.
    package var hasStoredOnlyForRemovals: Bool { removalStoredValueCount == keyspace.records.requestStoredValueCount }

    /// Runs a resolved command. A `CommandError` becomes the reply, and all other errors are thrown.
    package func call(_ command: Command, _ arguments: [Bytes]) throws -> Reply {
        guard hasWritePermission || !command.flags.contains(.write) else {
            return CommandError.noPermission(command.name).reply
        }
        guard let handler = command.handler else {
            return CommandError("the '\(command.name)' command is not allowed here").reply
        }
        keyspace.records.beginCommand()
        outboxSavepoint = keyspace.outbox.count
        let storeCountBefore = keyspace.records.requestStoredValueCount
        defer {
            if command.flags.contains(.removal) {
                removalStoredValueCount += keyspace.records.requestStoredValueCount - storeCountBefore
            }
        }
        try budget.spend(arguments.reduce(Work.edit) { $0 + Work.perValue + $1.count / 2 })
        do {
            if arguments.count > Self.prefetchThreshold { try prefetchKeys(of: command, arguments) }
            let reply = try handler(arguments, self)
            // Charge for encoding the reply, or for passing it to a script.
            let size = reply.size
            try budget.spend(size.values * Work.perValue + Work.copying(size.bytes))
            return reply
        } catch let error as CommandError {
            keyspace.records.rollBackCommand()
            keyspace.outbox.rollBack(to: outboxSavepoint)
            keyspace.invalidateRootCache()
            return error.reply
        }
    }

    /// Loads a command's keys in one batch. On the worker thread, reading them one at a time costs a round trip to the
    /// event loop per key.
    private func prefetchKeys(of command: Command, _ arguments: [Bytes]) throws {
        // Skip long keys. Their stored form contains a hash, which is too expensive to compute twice.
        let keys = command.keys(in: arguments).prefix(limits.maximumReadKeys).filter { $0.count <= 256 }
        try keyspace.records.prefetch(
            keys.map { try keyspace.storedKey($0, in: database) }, upTo: limits.maximumReadBytes / 8)
    }

    /// Encodes the last command's reply as RESP, and charges the budget for it.
    /// - Parameter earlierBytes: the length of the request's reply so far.
    package func encode(_ reply: Reply, after earlierBytes: Int = 0) throws -> Bytes {
        let size = reply.size
        try CommandAbort.checkReply(size: earlierBytes + size.bytes)
        try budget.spend(Work.sending(size.bytes))
        try budget.chargeRequestMemory(size.bytes + size.values * Self.framingBytes)
        return reply.encoded(as: version)
    }

    // MARK: The selected database

    package func get(_ key: Bytes) throws -> Entry? { try keyspace.get(key, in: database) }

    /// Returns the key's entry, or `nil` if the key does not exist.
    /// - Throws: `CommandError.wrongType` if the key has another type.
    package func get(_ key: Bytes, as type: ValueType) throws -> Entry? {
        guard let entry = try get(key) else { return nil }
        guard entry.type == type else { throw CommandError.wrongType }
        return entry
    }

    package func put(_ key: Bytes, _ entry: Entry) throws { try keyspace.put(key, entry, in: database) }

    /// Stores the entry of a string value, and emits a keyspace event of the class `string`.
    func put(_ key: Bytes, _ entry: Entry, event: String) throws {
        try put(key, entry)
        notify(.string, event, key)
    }

    @discardableResult
    package func delete(_ key: Bytes) throws -> Bool {
        guard try keyspace.delete(key, in: database) else { return false }
        notify(.generic, "del", key)
        return true
    }

    func notify(_ eventClass: EventClasses, _ event: String, _ key: Bytes) {
        keyspace.notify(eventClass, event, key, in: database)
    }

    func publish(_ message: Bytes, to channel: Bytes) throws {
        publishedBytes += channel.count + message.count + 64
        let limit: Int = min(limits.maximumWrittenBytes, CommandLimits.transactionBytes)
        guard publishedBytes <= limit else { throw CommandAbort.overLimit("publishes more than \(limit) bytes") }
        keyspace.outbox.add(.message(channel: channel, message))
    }

    // MARK: Blocking and incremental commands

    /// Whether a blocking pop may take an element from the key now. Outside a transaction or script, an element must
    /// remain after one is set aside for each client that has waited longer.
    /// - Throws: `CommandError.wrongType` if the key has another type. On a retry it returns `false` instead, so that
    ///   the client keeps waiting as it does in Redis.
    package func isReadyToPop(_ key: Bytes, as type: ValueType) throws -> Bool {
        guard let entry = try ticket == nil ? get(key, as: type) : get(key), entry.type == type else { return false }
        return !isOutsideTransactionOrScript
            || entry.count > environment.waiterCount(for: key, in: database, type: type, group: nil, before: ticket)
    }

    /// Returns the number of the group's blocked readers that arrived before this client. A read must leave entries for
    /// them.
    func earlierReaderCount(of group: Bytes, at key: Bytes) -> Int {
        isOutsideTransactionOrScript
            ? environment.waiterCount(for: key, in: database, type: .stream, group: group, before: ticket) : 0
    }

    /// Arranges for the client to block until a key is ready, and for the command to run again then. This method
    /// returns `reply` immediately, and the command's handler must return that reply.
    /// - Parameter reply: sent on a timeout, or immediately inside a transaction or script.
    package func wait(
        for keys: [Bytes], type: ValueType, group: Bytes? = nil, timeout: UInt64, retryArguments: [Bytes]? = nil,
        otherwise reply: Reply
    ) -> Reply {
        if isOutsideTransactionOrScript {
            pendingWait = Wait(keys: keys, type: type, group: group, timeout: timeout, retryArguments: retryArguments)
        }
        return reply
    }

    /// Arranges for the command to run again in a later group commit, with `resumePosition` set to `position`. The
    /// command must be outside a transaction or script. The client receives one reply for all runs: the sum of their
    /// integers, or the concatenation of their arrays.
    package func continueLater(at position: Bytes) { nextResumePosition = position }

    /// Parses the timeout of a blocking command, from seconds to milliseconds.
    package func parseTimeout(seconds argument: Bytes) throws -> UInt64 {
        let seconds = try argument.double(or: CommandError("timeout is not a float or out of range"))
        guard seconds >= 0 else { throw CommandError("timeout is negative") }
        guard let milliseconds = Int64(exactly: (seconds * 1_000).rounded(.up)),
            milliseconds <= .max - Int64(clamping: now)
        else { throw CommandError("timeout is out of range") }
        return UInt64(milliseconds)
    }
}
