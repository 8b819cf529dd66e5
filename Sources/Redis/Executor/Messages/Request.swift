package import KVProtocols
package import KVRedisCommands

/// The unit of atomicity: one command or one transaction, with the connection state that it depends on.
package struct Request: Sendable {
    /// A resolved command.
    package struct Call: Sendable {
        package let command: Command
        package var arguments: [Bytes]

        package init(_ arguments: [Bytes]) throws(CommandError) {
            command = try CommandTable.resolve(arguments)
            self.arguments = arguments
        }

        /// Creates a call without looking the command up by name, as for an internal command that clients cannot
        /// invoke.
        package init(_ command: Command, _ arguments: [Bytes]) {
            self.command = command
            self.arguments = arguments
        }

        /// The call's approximate size in memory.
        package var bytes: Int { arguments.reduce(0) { $0 + $1.count + 32 } }
    }

    /// One command of a transaction.
    package enum Step: Sendable {
        case call(Call)
        /// The encoded reply of a command that the listener has already handled.
        case responded(Bytes)
    }

    package struct Watch: Hashable, Sendable {
        package let database: Int
        package let key: Bytes
        /// The version that the leader returned for the WATCH.
        package let version: Version?

        package init(database: Int, key: Bytes, version: Version?) {
            self.database = database
            self.key = key
            self.version = version
        }
    }

    package enum Body: Sendable {
        case call(Call)
        case transaction([Step], watches: [Watch])
        /// Reads the versions of keys.
        case watch([Bytes])
        /// Sets, for each topic, the number of subscribed clients on the listener that sends this request.
        case subscribe([(topic: Topic, clients: Int)])
        /// A request that needs no execution, because it was rejected or its client has stopped waiting. The bytes are
        /// its encoded reply.
        case responded(Bytes)
    }

    /// Identifies a blocking command across its attempts.
    package struct Waiter: Hashable, Sendable {
        var id: UInt64
        /// The number that determines the command's order in the wait queues; `nil` until the command has blocked.
        var ticket: UInt64?
        /// Whether this is the final attempt after the timeout, which neither blocks nor yields to earlier clients.
        var isFinalAttempt = false
    }

    package var body: Body
    /// The numbered database that the client has chosen with SELECT.
    package var database: Int
    package var protocolVersion: ProtocolVersion
    /// Whether the client's token permits writes.
    package var isWritePermitted: Bool
    /// Whether the client has turned its replies off. Only the listener uses this flag.
    package var suppressesReply = false
    /// Whether a leader failed while this request was in flight.
    var wasInFlightAtLeaderFailure = false
    var waiter: Waiter?
    /// Where an incremental command continues: the `next` value of its previous `Response.partial`.
    var resumePosition: Bytes?

    package init(
        _ body: Body, database: Int = 0, protocolVersion: ProtocolVersion = .resp2, isWritePermitted: Bool = true
    ) {
        self.body = body
        self.database = database
        self.protocolVersion = protocolVersion
        self.isWritePermitted = isWritePermitted
    }

    /// Whether the request may write. Scripts that are run with a read-only token count as reads, so that they do not
    /// queue in front of writes.
    package var mayWrite: Bool { isWritePermitted && contains { $0.command.mayWrite } }

    package var isBlocking: Bool {
        if case .call(let call) = body { call.command.flags.contains(.blocking) } else { false }
    }

    /// Whether the request must be submitted without other requests, because it may take several attempts or must not
    /// see other requests' uncommitted writes.
    package var mustBeSubmittedAlone: Bool {
        switch body {
        case .call(let call): call.command.flags.contains(.blocking) || call.command.flags.contains(.incremental)
        case .watch, .subscribe: true
        case .transaction, .responded: false
        }
    }

    /// The request's approximate size in memory.
    package var bytes: Int {
        switch body {
        case .call(let call): call.bytes
        case .watch(let keys): keys.reduce(0) { $0 + $1.count + 32 }
        case .subscribe(let changes): changes.reduce(0) { $0 + $1.topic.name.count + 32 }
        case .responded(let reply): reply.count
        case .transaction(let steps, let watches):
            steps.reduce(watches.reduce(0) { $0 + $1.key.count + 64 }) { total, step in
                switch step {
                case .call(let call): total + call.bytes
                case .responded(let reply): total + reply.count
                }
            }
        }
    }

    /// Whether the request may take too long for the node's event loop.
    var isLongRunning: Bool {
        if case .transaction(let steps, let watches) = body, steps.count > 128 || watches.count > 1_024 { return true }
        if case .watch(let keys) = body { return keys.count > 1_024 }
        if case .subscribe(let changes) = body { return changes.count > 128 }
        return contains { $0.command.flags.contains(.longRunning) || $0.arguments.count > 1_024 }
    }

    var calls: [Call] {
        switch body {
        case .call(let call): [call]
        case .transaction(let steps, _): steps.compactMap { if case .call(let call) = $0 { call } else { nil } }
        case .watch, .subscribe, .responded: []
        }
    }

    private func contains(where isIncluded: (Call) -> Bool) -> Bool {
        if case .call(let call) = body { isIncluded(call) } else { calls.contains(where: isIncluded) }
    }
}

/// The result of a request. Replies are encoded for the client.
package enum Response: Hashable, Sendable {
    case reply(Bytes)
    /// The reply to a transaction in which SELECT has switched to another numbered database.
    case selected(Bytes, database: Int)
    /// The response to `Request.Body.watch`: the version of each key. For an absent key it comes from
    /// `AbsentKeyWatches`, or is `nil` from a leader of release 0.6.0.
    case versions([Version?])
    /// Part of the reply to an incremental command, which runs in several group commits. If `elements` is `nil`, the
    /// reply is an integer and `count` is added to it. Otherwise, `elements` holds `count` encoded elements of an
    /// array. `next` is the position at which to resume, or `nil` after the last part.
    case partial(count: Int, elements: Bytes?, next: Bytes?)
    /// The request has blocked in the given session (see `Poll.session`). The timeout is in milliseconds; 0 means
    /// forever. `retry` is the command to run when a key is ready, if it differs from the original command.
    case blocked(session: UInt64, ticket: UInt64, timeout: UInt64, retry: [Bytes]?)
    /// Wraps the response to a request whose scripts have run FLUSHALL or FLUSHDB.
    indirect case flushed(Flushes, Response)
}
