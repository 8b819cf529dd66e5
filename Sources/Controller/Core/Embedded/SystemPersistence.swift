import KVDocuments
import KVProtocols

/// Stores an embedded controller's state in the system partition, whose records are identified by number.
///
/// The state and the cluster map share one record, the head, and every write is conditional on the version that was
/// read. Two controllers can therefore never both commit a successor of the same map. After any failure, this object is
/// *revoked*: it rejects all further writes.
final class SystemPersistence: StatePersistence {
    /// The content of the main record: the controller's state and the cluster map.
    struct Head: Codable, Equatable {
        var state: ControllerState
        var map: ClusterMap
    }

    /// The highest durable position in a node's journal.
    private struct JournalPosition: Codable {
        var node: NodeID
        var durable: UInt64
    }

    static let headRecordNumber = 0
    private static let positionsRecordNumber = 1
    private static let eventRecordNumbers = 2..<2 + Int(EventLog.segmentCount)
    /// The number of entries by which a node's journal position may advance without being saved. Saving the positions
    /// itself advances them: it appends three entries to the journals, and a few more when peers store the positions
    /// that they announce to each other. Without a tolerance, an idle cluster would therefore never stop writing.
    private static let positionTolerance: UInt64 = 8

    private(set) var revocationError: ControllerError?
    private(set) var term: SystemStatus.Term
    private let system: any SystemPartition
    private var records: [Int: (value: [UInt8], version: Version)] = [:]
    private var savedHead: Head?

    init(_ system: any SystemPartition, term: SystemStatus.Term) {
        self.system = system
        self.term = term
    }

    func load() throws(StorageError) -> StoredState {
        for number in 0..<Self.eventRecordNumbers.upperBound { try read(number) }
        var head: Head
        if let record = records[Self.headRecordNumber], record.value != SystemRequest.emptyValue {
            head = try StateCoding.decode(record.value)
        } else {
            head = try writeSeed()
        }
        for position: JournalPosition in try decodeList(Self.positionsRecordNumber) {
            guard let index = head.state.nodes.firstIndex(where: { $0.id == position.node }) else { continue }
            head.state.nodes[index].durable = max(head.state.nodes[index].durable, position.durable)
        }
        var events: [ClusterEvent] = []
        for number in Self.eventRecordNumbers { events += try decodeList(number) as [ClusterEvent] }
        savedHead = head
        return StoredState(state: head.state, map: head.map, events: events)
    }

    /// Verifies with a majority that no other controller has written since this controller's last read or write.
    func confirm(in current: SystemStatus.Term) throws(StorageError) {
        // Values are compared instead of versions, because an election may rewrite a record under a new version.
        for number in 0..<(current == term ? Self.headRecordNumber + 1 : Self.eventRecordNumbers.upperBound) {
            let previousValue = records[number]?.value
            try read(number)
            guard records[number]?.value == previousValue else { throw revoke() }
        }
        term = current
    }

    func save(_ state: ControllerState, map: ClusterMap?) throws(StorageError) {
        guard revocationError == nil, let savedHead else { throw revoke() }
        let head = Head(state: state, map: map ?? savedHead.map)
        if map != nil || Self.withoutPositions(state) != Self.withoutPositions(savedHead.state) {
            try write(head, to: Self.headRecordNumber)
        } else if zip(state.nodes, savedHead.state.nodes).contains(where: Self.hasAdvanced) {
            try write(
                state.nodes.map { JournalPosition(node: $0.id, durable: $0.durable) }, to: Self.positionsRecordNumber)
        } else {
            // There is nothing to write, but the state must still be confirmed as current: a request that has no effect
            // on a stale state might have had an effect on the current state.
            return try confirm(in: term)
        }
        self.savedHead = head
    }

    func save(_ log: EventLog) throws(StorageError) {
        for segment in log.dirtySegments.sorted() { try save(segment, of: log) }
    }

    /// Called with the result of a recovery. Stores nothing, and revokes this object, because the recovered state
    /// becomes the `Seed` of a new system partition, and the old partition is fenced.
    func installRecovery(_ state: ControllerState, map: ClusterMap) { revoke() }

    @discardableResult
    func revoke(_ error: ControllerError = .notActive) -> StorageError {
        revocationError = error
        return StorageError(.closed, error.message)
    }

    private func save(_ segment: UInt64, of log: EventLog) throws(StorageError) {
        try write(log.events(inSegment: segment), to: Self.eventRecordNumbers.lowerBound + Int(segment))
    }

    /// Writes the initial state that the cluster map carries (its `Seed`) as the partition's first content. The seed is
    /// valid only if the system partition's epoch in that map is the epoch of `term`.
    private func writeSeed() throws(StorageError) -> Head {
        guard var map = system.status.map, map.system?.epoch == term.epoch, let seed = try Seed(in: map) else {
            throw revoke()
        }
        let log = EventLog(stored: seed.events)
        for segment in Set(seed.events.map { EventLog.segment(of: $0.id) }).sorted() { try save(segment, of: log) }
        (map.seed, map.epoch) = (nil, map.epoch + 1)
        let head = Head(state: seed.state, map: map)
        try write(head, to: Self.headRecordNumber)
        return head
    }

    private func decodeList<Element: Decodable>(_ number: Int) throws(StorageError) -> [Element] {
        guard let record = records[number] else { return [] }
        return try StateCoding.decode(record.value)
    }

    private func read(_ number: Int) throws(StorageError) {
        guard revocationError == nil else { throw revoke() }
        switch system.run(.read(number)) {
        case .value(let value, let version): records[number] = (value, version)
        case .absent: records[number] = nil
        case .written, .rejected, .unknown: throw revoke()
        }
    }

    private func write(_ content: some Encodable, to number: Int) throws(StorageError) {
        guard revocationError == nil else { throw revoke() }
        let value = try StateCoding.encode(content)
        guard value.count <= SystemRequest.maximumValueLength else {
            throw StorageError(.invalid, "it exceeds the limit of \(SystemRequest.maximumValueLength) bytes")
        }
        switch system.run(
            records[number].map { .compareAndSwap(number, value, $0.version) } ?? .create(number, value, term.ballot))
        {
        case .written(let version): records[number] = (value, version)
        case .rejected: throw revoke()
        case .unknown, .value, .absent: throw revoke(.outcomeUnknown)
        }
    }

    private static func hasAdvanced(_ node: NodeRecord, since old: NodeRecord) -> Bool {
        node.durable > old.durable && node.durable - old.durable > positionTolerance
    }

    private static func withoutPositions(_ state: ControllerState) -> ControllerState {
        var state = state
        for index in state.nodes.indices { state.nodes[index].durable = 0 }
        return state
    }
}

extension ControllerError {
    static let notActive = ControllerError(
        .notActive, "This node is not the active controller. Nothing was changed; retry shortly.")
    static let outcomeUnknown = ControllerError(
        .outcomeUnknown,
        "The change may or may not have been applied: the controller lost its quorum while saving it. Check kv status "
            + "before you retry.")
}
