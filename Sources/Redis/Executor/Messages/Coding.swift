import KVOperations
import KVProtocols
import KVRedisCommands

// The binary encodings of the messages between listeners and executors. They were introduced with cluster level 8.
// Responses are also stored on disk in this encoding. Any addition needs a new tag and a new cluster level.

extension Bytes {
    fileprivate mutating func append(flag: Bool) { append(flag ? 1 : 0) }

    fileprivate mutating func append(optional bytes: Bytes?) {
        append(flag: bytes != nil)
        if let bytes { appendLengthPrefixed(bytes) }
    }

    fileprivate mutating func append(list: [Bytes]) {
        appendCount(list.count)
        for item in list { appendLengthPrefixed(item) }
    }

    fileprivate mutating func append(version: Version?) {
        append(flag: version != nil)
        guard let version else { return }
        appendVarint(version.ballot.counter)
        appendVarint(UInt64(version.ballot.node.rawValue))
        appendVarint(version.sequence)
    }

    fileprivate mutating func append(leadershipEnd: EndedLeadership?) {
        append(version: leadershipEnd.map { Version(ballot: $0.ballot, sequence: $0.epoch) })
    }
}

extension ByteReader {
    fileprivate mutating func flag() throws -> Bool { try byte() != 0 }
    fileprivate mutating func optionalBytes() throws -> Bytes? { try flag() ? lengthPrefixed() : nil }
    /// Decodes a list of byte strings, such as a command's arguments or the keys of a WATCH.
    fileprivate mutating func arguments() throws -> [Bytes] { try list { try $0.lengthPrefixed() } }

    fileprivate mutating func version() throws -> Version? {
        guard try flag() else { return nil }
        let (counter, node) = (try varint(), NodeID(UInt32(truncatingIfNeeded: try varint())))
        return Version(ballot: Ballot(counter: counter, node: node), sequence: try varint())
    }

    fileprivate mutating func leadershipEnd() throws -> EndedLeadership? {
        try version().map { EndedLeadership(ballot: $0.ballot, epoch: $0.sequence) }
    }

    fileprivate mutating func database() throws -> Int {
        guard case let number = Int(try byte()), number < CommandLimits.databaseCount else { throw MalformedBytes() }
        return number
    }

    /// Decodes a command. A newer listener may send a command that this node does not support. That command is decoded
    /// as its error reply.
    fileprivate mutating func step(_ version: ProtocolVersion) throws -> Request.Step {
        let arguments = try arguments()
        do {
            return .call(try Request.Call(arguments))
        } catch {
            return SettingCommands.resolve(arguments).map { .call(Request.Call($0, arguments)) }
                ?? .responded(error.reply.encoded(as: version))
        }
    }
}

extension Request {
    fileprivate func write(to bytes: inout Bytes) {
        bytes.append(UInt8(database))
        bytes.append(protocolVersion.rawValue)
        bytes.append(flag: isWritePermitted)
        bytes.append(optional: resumePosition)
        bytes.append(flag: waiter != nil)
        if let waiter {
            bytes.appendVarint(waiter.id)
            bytes.appendVarint(waiter.ticket ?? 0)
            bytes.append(flag: waiter.isFinalAttempt)
        }
        switch body {
        case .responded(let reply):
            bytes.append(0)
            bytes.appendLengthPrefixed(reply)
        case .call(let call):
            bytes.append(1)
            bytes.append(list: call.arguments)
        case .transaction(let steps, let watches):
            bytes.append(2)
            Self.write(steps, watches, to: &bytes)
        case .watch(let keys):
            bytes.append(3)
            bytes.append(list: keys)
        case .subscribe(let changes):
            bytes.append(4)
            bytes.appendCount(changes.count)
            for (topic, clients) in changes {
                bytes.appendLengthPrefixed(topic.name)
                bytes.append(flag: topic.isPattern)
                bytes.appendCount(clients)
            }
        }
    }

    private static func write(_ steps: [Step], _ watches: [Watch], to bytes: inout Bytes) {
        bytes.appendCount(steps.count)
        for step in steps {
            switch step {
            case .call(let call):
                bytes.append(flag: true)
                bytes.append(list: call.arguments)
            case .responded(let reply):
                bytes.append(flag: false)
                bytes.appendLengthPrefixed(reply)
            }
        }
        bytes.appendCount(watches.count)
        for watch in watches {
            bytes.append(UInt8(watch.database))
            bytes.appendLengthPrefixed(watch.key)
            bytes.append(version: watch.version)
        }
    }

    fileprivate init(from reader: inout ByteReader) throws {
        let database = try reader.database()
        guard let version = ProtocolVersion(rawValue: try reader.byte()) else { throw MalformedBytes() }
        self.init(.responded([]), database: database, protocolVersion: version, isWritePermitted: try reader.flag())
        resumePosition = try reader.optionalBytes()
        if try reader.flag() {
            let (id, ticket) = (try reader.varint(), try reader.varint())
            waiter = Waiter(id: id, ticket: ticket == 0 ? nil : ticket, isFinalAttempt: try reader.flag())
        }
        switch try reader.byte() {
        case 0: body = .responded(try reader.lengthPrefixed())
        case 1:
            switch try reader.step(version) {
            case .call(let call): body = .call(call)
            case .responded(let error): body = .responded(error)
            }
        case 2:
            let steps = try reader.list { try $0.flag() ? $0.step(version) : .responded($0.lengthPrefixed()) }
            let watches = try reader.list {
                try Watch(database: $0.database(), key: $0.lengthPrefixed(), version: $0.version())
            }
            body = .transaction(steps, watches: watches)
        case 3: body = .watch(try reader.arguments())
        case 4:
            body = .subscribe(
                try reader.list { try (Topic($0.lengthPrefixed(), isPattern: $0.flag()), min($0.count(), 1 << 20)) })
        default: throw MalformedBytes()
        }
    }
}

extension ListenerMessage {
    var encoded: Bytes {
        var bytes = Bytes()
        bytes.appendLengthPrefixed(Array(database.utf8))
        bytes.appendFixed64(listenerID)
        bytes.appendCount(cancelledWaiters.count)
        for id in cancelledWaiters { bytes.appendVarint(id) }
        switch body {
        case .batch(let batch):
            bytes += [0, batch.mode.rawValue]
            bytes.appendVarint(batch.number)
            bytes.appendVarint(batch.sentAt)
            bytes.appendCount(batch.maximumValueBytes)
            bytes.appendCount(batch.requests.count)
            for request in batch.requests { request.write(to: &bytes) }
            // The indexes of the requests with `wasInFlightAtLeaderFailure` follow.
            for (index, request) in batch.requests.enumerated() where request.wasInFlightAtLeaderFailure {
                bytes.appendCount(index)
            }
        case .poll(let poll):
            bytes.append(1)
            bytes.appendFixed64(poll.session)
            bytes.appendVarint(poll.receivedEventCount)
            bytes.appendLengthPrefixed(Array(poll.address.utf8))
            if poll.resumesAfter != nil { bytes.append(leadershipEnd: poll.resumesAfter) }
        case .probe:
            bytes.append(2)
        case .part(let part):
            bytes.append(3)
            bytes.appendVarint(part.uploadID)
            bytes.append(flag: part.isReadBatch)
            bytes.appendCount(part.index)
            bytes.append(flag: part.isLast)
            bytes.appendLengthPrefixed(part.bytes)
        }
        return bytes
    }

    init(decoding bytes: Bytes) throws {
        var reader = ByteReader(bytes)
        database = try reader.lengthPrefixed().text
        listenerID = try reader.fixed64()
        cancelledWaiters = try reader.list { try $0.varint() }
        switch try reader.byte() {
        case 0:
            guard let mode = Batch.Mode(rawValue: try reader.byte()) else { throw MalformedBytes() }
            var batch = try Batch(
                mode: mode, number: reader.varint(), sentAt: UInt64(reader.count()), maximumValueBytes: reader.count(),
                requests: reader.list(Request.init))
            while reader.remaining > 0 {
                guard case let index = try reader.count(), index < batch.requests.count else { throw MalformedBytes() }
                batch.requests[index].wasInFlightAtLeaderFailure = true
            }
            body = .batch(batch)
        case 1:
            var poll = try Poll(
                session: reader.fixed64(), receivedEventCount: reader.varint(), address: reader.lengthPrefixed().text)
            if reader.remaining > 0 { poll.resumesAfter = try reader.leadershipEnd() }
            body = .poll(poll)
        case 2: body = .probe
        case 3:
            let part: MessagePart = try MessagePart(
                uploadID: reader.varint(), isReadBatch: reader.flag(), index: reader.count(), isLast: reader.flag(),
                bytes: reader.lengthPrefixed())
            guard part.index < MessagePart.maximumCount, part.bytes.count <= MessagePart.maximumBytes else {
                throw MalformedBytes()
            }
            body = .part(part)
        default: throw MalformedBytes()
        }
    }
}

extension Response {
    func write(to bytes: inout Bytes) {
        switch self {
        case .reply(let reply):
            bytes.append(0)
            bytes.appendLengthPrefixed(reply)
        case .selected(let reply, let database):
            bytes.append(1)
            bytes.appendLengthPrefixed(reply)
            bytes.append(UInt8(database))
        case .versions(let versions):
            bytes.append(2)
            bytes.appendCount(versions.count)
            for version in versions { bytes.append(version: version) }
        case .partial(let count, let elements, let next):
            bytes.append(3)
            bytes.appendCount(count)
            bytes.append(optional: elements)
            bytes.append(optional: next)
        case .blocked(let session, let ticket, let timeout, let retry):
            bytes.append(4)
            for number in [session, ticket, timeout] { bytes.appendVarint(number) }
            bytes.append(list: retry ?? [])
        case .flushed(let flushes, let response):
            bytes.append(5)
            bytes.appendVarint(flushes.bits)
            response.write(to: &bytes)
        }
    }

    /// Decodes responses that were written one after another.
    static func list(from bytes: Bytes) throws -> [Response] {
        var (reader, responses) = (ByteReader(bytes), [Response]())
        while reader.remaining > 0 { responses.append(try Response(from: &reader)) }
        return responses
    }

    private init(from reader: inout ByteReader, isNested: Bool = false) throws {
        switch try reader.byte() {
        case 0: self = .reply(try reader.lengthPrefixed())
        case 1: self = try .selected(reader.lengthPrefixed(), database: reader.database())
        case 2: self = .versions(try reader.list { try $0.version() })
        case 3:
            self = try .partial(count: reader.count(), elements: reader.optionalBytes(), next: reader.optionalBytes())
        case 4:
            let (session, ticket, timeout) = (try reader.varint(), try reader.varint(), try reader.varint())
            let retry = try reader.arguments()
            self = .blocked(session: session, ticket: ticket, timeout: timeout, retry: retry.isEmpty ? nil : retry)
        case 5 where !isNested:
            self = try .flushed(Flushes(bits: reader.varint()), Response(from: &reader, isNested: true))
        default: throw MalformedBytes()
        }
    }
}

extension PollReply {
    var encoded: Bytes {
        var bytes = Bytes()
        bytes.appendFixed64(session)
        bytes.appendVarint(offset)
        bytes.appendCount(events.count)
        for event in events {
            switch event {
            case .wake(let waiter):
                bytes.append(flag: false)
                bytes.appendVarint(waiter)
            case .message(let channel, let message):
                bytes.append(flag: true)
                bytes.appendLengthPrefixed(channel)
                bytes.appendLengthPrefixed(message)
            }
        }
        bytes.appendCount(listeners.count)
        for listener in listeners {
            bytes.appendLengthPrefixed(Array(listener.address.utf8))
            bytes.append(flag: listener.isOnLeaderNode)
        }
        if isResumed || leadershipEnd != nil {
            bytes.append(flag: isResumed)
            bytes.append(leadershipEnd: leadershipEnd)
        }
        return bytes
    }

    init(decoding bytes: Bytes) throws {
        var reader = ByteReader(bytes)
        session = try reader.fixed64()
        offset = UInt64(try reader.count())
        events = try reader.list {
            try $0.flag() ? .message(channel: $0.lengthPrefixed(), $0.lengthPrefixed()) : .wake(waiter: $0.varint())
        }
        listeners = try reader.list {
            try ListenerAddress(address: $0.lengthPrefixed().text, isOnLeaderNode: $0.flag())
        }
        if reader.remaining > 0 {
            isResumed = try reader.flag()
            leadershipEnd = try reader.leadershipEnd()
        }
    }
}
