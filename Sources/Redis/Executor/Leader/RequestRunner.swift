import KVOperations
import KVProtocols
package import KVRedisCommands

/// Runs one request, and applies all of its writes or none.
struct RequestRunner {
    /// A resent request that was in flight when a leader failed has its memory budget divided by this number, because
    /// the request may have made that leader run out of memory.
    private static let resendMemoryDivisor: Int = 8
    /// A resent request with a reduced memory budget (see `resendMemoryDivisor`) gets this multiple of its own size as
    /// additional memory, which covers a record for each of its keys.
    private static let resendSizeFactor: Int = 6
    private static let prefetchBatchSize: Int = 256

    let keyspace: Keyspace
    let environment: Environment
    /// The monotonic time in milliseconds.
    let now: UInt64
    /// The keys whose wait queue has changed.
    var changedTargets: [WaitList.Target] = []
    /// The keys whose wait queue a waiter has left, without blocking again.
    var vacatedTargets: [WaitList.Target] = []
    /// The index of the next request in its batch.
    var requestIndex = 0
    /// Whether *removals* may run on a full disk. These are pops, trims and stream acknowledgements, which remove data
    /// but, unlike plain deletes, may have to store records.
    var allowsRemovals = true
    /// Whether the group commit has a removal (a pop, trim or stream acknowledgement) that stores values on a full
    /// disk.
    private(set) var hasRemovals = false

    init(keyspace: Keyspace, environment: Environment, now: UInt64) {
        self.keyspace = keyspace
        self.environment = environment
        self.now = now
    }

    /// Runs the request.
    /// - Returns: the response, and `hasEffect`: whether the request has written or published anything, in which case
    ///   it must not run again.
    mutating func run(_ request: Request, from listenerID: UInt64, in batch: Batch) throws -> (
        Response, hasEffect: Bool
    ) {
        let records = keyspace.records
        records.beginNextRequest()
        let limit: Int = records.limits.memoryBytes
        let reducedMemoryLimit: Int? =
            request.wasInFlightAtLeaderFailure
            ? min(limit / Self.resendMemoryDivisor + Self.resendSizeFactor * request.bytes, limit) : nil
        if let reducedMemoryLimit { records.budget.limitMemory(to: reducedMemoryLimit) }
        let context = CommandContext(
            keyspace: keyspace, environment: environment, database: request.database, version: request.protocolVersion)
        context.hasWritePermission = request.isWritePermitted && batch.mode != .reads
        context.encodesReplies = true
        let publicationCountBefore: Int = keyspace.outbox.count
        let failure: CommandError
        do {
            let response = try respond(to: request, from: listenerID, in: batch, context)
            let hasEffect = records.hasRequestWritten || context.hasPublished
            let needsSpace = keyspace.isFullDiskMode && storesValues
            if needsSpace, !(allowsRemovals && context.hasStoredOnlyForRemovals) { throw CommandError.diskFull }
            try checkReplySize(response, hasEffect: hasEffect)
            hasRemovals = hasRemovals || needsSpace
            let reportsFlushes: Bool = context.scriptFlushes != Flushes()
            return (reportsFlushes ? .flushed(context.scriptFlushes, response) : response, hasEffect)
        } catch let abort as CommandAbort where abort.exceedsWriteLimit && isDiskFull {
            let addsData = storesValues && !context.hasStoredOnlyForRemovals
            failure = addsData ? .diskFull : .tooManyDeletes(limit: records.limits.maximumWrittenRecords)
        } catch let abort as CommandAbort {
            failure =
                abort == reducedMemoryLimit.map(CommandAbort.tooMuchMemory) ? .suspectedOfLeaderFailure : abort.error
        } catch let error as CommandError {
            failure = error
        } catch is MalformedBytes {
            // Letting this error escape would commit a part of the batch without its deduplication record.
            failure = CommandError("a stored record is corrupt; delete the key or restore it from a backup")
        }
        records.rollBackRequest()
        keyspace.outbox.rollBack(to: publicationCountBefore)
        keyspace.invalidateRootCache()
        return (.reply(failure.reply.encoded(as: request.protocolVersion)), false)
    }

    private var isDiskFull: Bool { keyspace.isFullDiskMode || keyspace.pendingWriteSetID != nil }

    /// Whether the request has written more than deletes and `ReclaimNote`s.
    private var storesValues: Bool {
        keyspace.records.hasRequestStoredValues { ReclaimNote.matches($0, $1) }
    }

    private func checkReplySize(_ response: Response, hasEffect: Bool) throws {
        let limit = hasEffect ? keyspace.records.limits.maximumStoredReplyBytes : CommandLimits.maximumReplyBytes
        guard response.bytes > limit else { return }
        throw CommandAbort.overLimit("\(hasEffect ? "writes and " : "")returns more than \(limit) bytes")
    }

    private mutating func respond(
        to request: Request, from listenerID: UInt64, in batch: Batch, _ context: CommandContext
    )
        throws -> Response
    {
        switch request.body {
        case .responded(let reply):
            return .reply(reply)
        case .call(let call):
            if let waiter = request.waiter {
                return try runBlockingCommand(call, waiter, of: request, from: listenerID, context)
            }
            context.resumePosition = request.resumePosition
            let reply = try context.call(call.command, call.arguments)
            let isIncremental = request.resumePosition != nil || context.nextResumePosition != nil
            return isIncremental ? Self.partialResponse(reply, context) : .reply(try context.encode(reply))
        case .transaction(let steps, let watches):
            return try runTransaction(steps, watches, context)
        case .watch(let keys):
            return .versions(
                try keys.map { key in
                    try keyspace.records.version(of: keyspace.storedKey(key, in: request.database))
                        ?? environment.absentKeyWatches.watch(AbsentKeyWatches.Target(key, in: request.database))
                })
        case .subscribe(let changes):
            environment.listeners.subscribe(listenerID, changes, at: (batch.number, requestIndex), now: now)
            keyspace.hasSubscribers = environment.listeners.expectsEvents
            return .reply([])
        }
    }

    private func runTransaction(_ steps: [Request.Step], _ watches: [Request.Watch], _ context: CommandContext) throws
        -> Response
    {
        let (database, protocolVersion) = (context.database, context.version)
        guard try watches.allSatisfy(isUnchanged) else { return .reply(Reply.nullArray.encoded(as: protocolVersion)) }
        context.isOutsideTransactionOrScript = false
        var output = Bytes()
        output.appendHeader("*", Int64(steps.count))
        for (index, step) in steps.enumerated() where output.count <= CommandLimits.maximumReplyBytes {
            if index > 0, index.isMultiple(of: Self.prefetchBatchSize) {
                try prefetch(steps[index...].prefix(Self.prefetchBatchSize), in: context.database)
            }
            switch step {
            case .responded(let reply): output += reply
            case .call(let call):
                let reply = try context.call(call.command, call.arguments)
                output += try context.encode(reply, after: output.count)
            }
        }
        return context.database == database ? .reply(output) : .selected(output, database: context.database)
    }

    private func isUnchanged(_ watch: Request.Watch) throws -> Bool {
        let key: Key = try keyspace.storedKey(watch.key, in: watch.database)
        let target = AbsentKeyWatches.Target(watch.key, in: watch.database)
        guard let version = try keyspace.records.version(of: key) ?? environment.absentKeyWatches.version(of: target)
        else { return false }
        return version == watch.version && !keyspace.records.isWritten(key)
            && !keyspace.createdWatchedKeys.contains(target)
    }

    /// Loads the first key of each MULTI step in one batch. On the worker thread, each separate read is a round trip to
    /// the event loop.
    private func prefetch(_ steps: ArraySlice<Request.Step>, in database: Int) throws {
        var keys: [Key] = []
        for case .call(let call) in steps {
            guard let key = call.command.keys(in: call.arguments).first, key.count <= 256 else { continue }
            keys.append(try keyspace.storedKey(key, in: database))
        }
        try keyspace.records.prefetch(keys, upTo: 1 << 20)
    }

    private mutating func runBlockingCommand(
        _ call: Request.Call, _ waiter: Request.Waiter, of request: Request, from listenerID: UInt64,
        _ context: CommandContext
    ) throws -> Response {
        let id = WaitList.ID(listenerID: listenerID, number: waiter.id)
        // Keep only the targets whose waiters compete for elements, which excludes XREAD's: a stream that has entries
        // is not ready for an XREAD that has already seen them.
        var vacated = environment.waitList.remove(id).filter(\.isContested)
        changedTargets += vacated
        defer { vacatedTargets += vacated }
        context.ticket = waiter.ticket
        environment.yieldsToWaiters = !waiter.isFinalAttempt
        let reply = try context.call(call.command, call.arguments)
        guard let wait = context.pendingWait, !waiter.isFinalAttempt else { return .reply(try context.encode(reply)) }
        let ticket = waiter.ticket ?? environment.waitList.newTicket(wallTime: context.now)
        let awaited = wait.keys.map {
            WaitList.Target(database: context.database, key: $0, type: wait.type, group: wait.group)
        }
        try environment.waitList.add(id, ticket: ticket, targets: awaited, isReadOnly: !request.isWritePermitted)
        changedTargets += awaited.filter(\.isContested)
        vacated = []
        let session = environment.listeners.refreshSession(listenerID, now: now)
        return .blocked(session: session, ticket: ticket, timeout: wait.timeout, retry: wait.retryArguments)
    }

    private static func partialResponse(_ reply: Reply, _ context: CommandContext) -> Response {
        switch reply {
        case .integer(let count):
            return .partial(count: Int(count), elements: nil, next: context.nextResumePosition)
        case .array(let items):
            var elements = Bytes()
            for item in items { item.write(to: &elements, as: context.version) }
            return .partial(count: items.count, elements: elements, next: context.nextResumePosition)
        default:
            return .reply(reply.encoded(as: context.version))
        }
    }
}

extension Response {
    /// The size of the reply.
    var bytes: Int {
        switch self {
        case .reply(let reply), .selected(let reply, _): reply.count
        case .partial(_, let elements, _): elements?.count ?? 0
        case .flushed(_, let response): response.bytes
        case .versions, .blocked: 0
        }
    }
}

extension CommandError {
    fileprivate static let suspectedOfLeaderFailure = CommandError(
        code: "BUSY",
        "the command was not applied, because it needs much memory and a leader failed while running it; check the nodes' logs before repeating it"
    )

    fileprivate static func tooManyDeletes(limit: Int) -> CommandError {
        CommandError(
            code: "OOM",
            "the disk is full, so a command can delete at most \(limit) records; nothing was changed. Split it into smaller commands"
        )
    }

    package static let diskFull = CommandError(
        code: "OOM",
        "the disk is full and the command was not applied; remove data with pops, trims or DEL, or add disk space")
}
