import KVProtocols
import KVReplication
import KVPeers

@testable import KVNode
@testable import KVSimulator

/// Sends requests to any node, and records and checks the responses.
final class Clients: @unchecked Sendable {
    /// Runs once, right after the next acknowledged write.
    var afterNextWrite: (() -> Void)?
    private let scenario: Scenario
    private let hosts: [NodeHost]
    private let time: Timeline
    private var workload: Workload
    private(set) var calls: [Call] = []
    /// The IDs of the renewals that write the value that the key already has.
    private(set) var silentRenewals: Set<UInt64> = []
    private var pending: [UInt64: NodeProcess] = [:]
    private var lastID: UInt64 = 0
    private var watchPositions: [PartitionID: Version] = [:]
    /// The values that reads and watches returned. With one replica, a value may never be sent to a peer or flushed.
    private var shownValues: Set<[UInt8]> = []

    init(_ scenario: Scenario, hosts: [NodeHost], time: Timeline) {
        self.scenario = scenario
        self.hosts = hosts
        self.time = time
        workload = Workload(scenario: scenario, time: time)
    }

    /// The requests that still need a response. A node may omit a response only if it crashes.
    var overdue: [UInt64] {
        pending.filter { $0.value.isAlive || $0.value.core.isStopped && $0.value.core.operations.count > 0 }.keys
            .sorted()
    }

    func sendRandomRequest(to host: NodeHost) {
        guard let process = host.process else { return }
        let partition = time.random.pick(scenario.partitionIDs)
        let leader = process.core.operations.leader(of: partition)
        switch (scenario.profile == .listings && time.random.chance(0.2) ? 0 : time.random.below(12), leader) {
        case (0, let leader?): list(at: leader, through: process)
        case (1, let leader?): watch(partition, at: leader, through: process)
        case (2, let leader?):
            let keys = scenario.keys.filter { $0.partition(of: scenario.partitions) == partition }
            let read = Operation.transaction(
                Transaction(tests: [], then: keys.sorted().map { .get($0) }, otherwise: []))
            lastID += 1
            backUp(
                partition, as: Call(id: lastID, operation: read, wallTime: time.wallMilliseconds, invoked: time.now),
                at: leader, through: process)
        case (3, let leader?) where time.random.chance(0.05):
            sendRequest(.versionFloor(partition, time.now), at: leader, through: process) { _ in }
        default:
            let operation = workload.operation(id: lastID + 1)
            send(operation, to: process, timeout: time.duration(100, 1_000, 2_000))
        }
    }

    /// Reads or writes every key. If the probe uses all nodes, each request must succeed.
    func probe(writing: Bool, through some: [NodeHost]? = nil) {
        let processes = (some ?? hosts).compactMap(\.process)
        for (index, key) in scenario.keys.enumerated() where !processes.isEmpty {
            let put = Operation.put(key, value: Array("\((lastID + 1) * 1_000)".utf8), expiresAt: 0, .none)
            send(
                writing ? put : .get(key), to: processes[index % processes.count], timeout: 5_000_000,
                mustSucceed: some == nil
            )
        }
    }

    func checkHistory(proposedValues: Set<[UInt8]>) {
        let stored = proposedValues.union(shownValues).union(hosts.flatMap(\.drive.flushedValues))
        // The search is exponential in the number of unknown outcomes. Omitting a write that left no trace makes the
        // check stricter, because that write can no longer explain a response.
        func hasTrace(_ call: Call) -> Bool {
            let values = call.parts.compactMap {
                if case .put(_, let value, _, _) = $0.operation { value } else { nil }
            }
            return !call.isOpen || values.isEmpty || values.contains(where: stored.contains)
        }
        var verdict = HistoryCheck(calls.filter(hasTrace), searchLimit: .max)
        if !verdict.violations.isEmpty {
            let relevant = calls.filter { hasTrace($0) || $0.parts.contains(where: mayHaveDependent) }
            verdict = HistoryCheck(relevant, searchLimit: .max)
        }
        for violation in verdict.violations { time.fail(violation.property, violation.text) }
        if verdict.undecided > 0 { time.fail(.linearizability, "the search for a linear order was abandoned") }
        for call in calls.flatMap(\.parts) {
            guard case .rejected = call.outcome, case .put(_, let value, _, _) = call.operation,
                !silentRenewals.contains(call.id)
            else { continue }
            if stored.contains(value) { time.fail(.outcomes, "#\(call.id) was refused, but its value was stored") }
        }
    }

    /// A leader whose links are down can base another write on a put, and then replicate only the result.
    private func mayHaveDependent(_ put: Call) -> Bool {
        guard case .put(let key, _, _, _) = put.operation else { return false }
        return calls.contains { call in
            switch call.operation {
            case .increment(key, _, _), .put(key, _, _, .present), .put(key, _, Operation.keptExpiry, _):
                call.isOpen || call.returned ?? .max >= put.invoked
            default: false
            }
        }
    }

    private func begin(at process: NodeProcess) -> UInt64 {
        lastID += 1
        pending[lastID] = process
        return lastID
    }

    private func end(_ id: UInt64) {
        if pending.removeValue(forKey: id) == nil { time.fail(.outcomes, "#\(id) got a second response") }
    }

    // MARK: Operations

    private func send(_ operation: Operation, to process: NodeProcess, timeout: UInt64, mustSucceed: Bool = false) {
        guard let partition = operation.key?.partition(of: scenario.partitions) else { return }
        let (id, index) = (begin(at: process), calls.count)
        calls.append(Call(id: id, operation: operation, wallTime: time.wallMilliseconds, invoked: time.now))
        if case .put(let key, let value, _, .renewal) = operation, value == workload.values[key] {
            silentRenewals.insert(id)
        }
        time.trace("client #\(id) at \(process.name) p\(partition): \(TraceFormat.text(operation))")
        process.put(
            .operation(partition, operation, deadline: process.deadline(after: timeout)) { [unowned self] result in
                end(id)
                complete(index, result.outcome)
                classify(calls[index], mustSucceed: mustSucceed)
            })
    }

    private func complete(_ index: Int, _ outcome: Outcome) {
        (calls[index].returned, calls[index].outcome) = (time.now, outcome)
        let call = calls[index]
        time.hash.add(outcome)
        time.trace("client \(call)")
        for part in call.parts {
            if case .value(let record) = part.outcome, let value = record.value { shownValues.insert(value) }
        }
        // The checker learns the time from invocations, and a key may expire while a request is in flight.
        for key in call.operation.keys where workload.expiringKeys.contains(key) {
            calls.append(Call(id: call.id, operation: .get(key), wallTime: time.wallMilliseconds, invoked: time.now))
        }
    }

    private func classify(_ call: Call, mustSucceed: Bool) {
        switch (call.operation, call.outcome) {
        case (_, .rejected) where mustSucceed, (_, .unknown) where mustSucceed:
            time.fail(.liveness, "a request failed in a healthy cluster: \(call)")
        case (_, .rejected): time.count(.refusals)
        case (_, .unknown) where call.operation.isWrite: time.count(.unknownOutcomes)
        case (.get(let key), .value(let record)) where record.isIntact(for: key):
            (workload.versions[key], workload.values[key]) = (record.version, record.value)
            time.count(.reads)
        case (.get, .absent), (.delete, .absent): time.count(.reads)
        case (.put(let key, _, _, _), .written(let version, _, _, nil)),
            (.delete(let key, _), .written(let version, _, _, nil)),
            (.increment(let key, _, _), .written(let version, _, _, .some)):
            (workload.versions[key], workload.values[key]) = (version, nil)
            if case .put(_, let value, let expiresAt, let condition) = call.operation {
                workload.values[key] = value
                if expiresAt == Operation.keptExpiry { time.count(.keptExpiries) }
                if case .renewal = condition { time.count(.renewals) }
            }
            time.count(.writes)
            if let action = afterNextWrite.take() { time.after(0, action) }
        case (.put, .conditionFailed), (.delete, .conditionFailed): time.count(.failedConditions)
        case (.transaction, .transacted): time.count(.transactions)
        default: time.fail(.outcomes, "the response does not fit the request: \(call)")
        }
    }

    // MARK: Listings and watches

    private func sendRequest(
        _ request: PeerRequest, at leader: NodeID, through process: NodeProcess,
        completion: @escaping @Sendable (PeerReply) -> Void
    ) {
        let id = begin(at: process)
        process.put(
            .sendRequest(leader, request, deadline: process.deadline(after: 1_000_000)) { [unowned self] reply in
                end(id)
                reply.map(completion)
            })
    }

    /// A page counts as a get of every key in its range, except for the keys from the first live one of each group.
    private func list(at leader: NodeID, through process: NodeProcess) {
        let after = time.random.chance(0.6) ? nil : time.random.pick(scenario.keys)
        let (invoked, wallTime) = (time.now, time.wallMilliseconds)
        var trimming = ListTrimming()
        if scenario.profile == .listings, time.random.chance(0.3) { trimming.delimiter = Array("/".utf8) }
        let limit: UInt32 = time.random.pick(scenario.profile == .listings ? [1, 3, 100] : [3, 100])
        let request = PeerRequest.list(
            scenario.partitionIDs, prefix: [], after: after, limit: limit, values: true, trimming)
        sendRequest(request, at: leader, through: process) { [unowned self, trimming] reply in
            guard case .list(let entries, let resumeAfter, let unavailable, _) = reply else {
                return time.fail(.outcomes, "a listing got the response \(reply)")
            }
            if !entries.isEmpty { time.count(.listings) }
            let groups = entries.compactMap { entry in
                entry.key.group(delimiter: trimming.delimiter, prefixLength: 0).map { (prefix: $0, first: entry.key) }
            }
            if !groups.isEmpty { time.count(.listedGroups, groups.count) }
            for key in scenario.keys where !unavailable.contains(key.partition(of: scenario.partitions)) {
                guard after.map({ $0 < key }) ?? true, key <= resumeAfter ?? key,
                    !groups.contains(where: { key.hasPrefix($0.prefix) && $0.first <= key })
                else { continue }
                lastID += 1
                calls.append(Call(id: lastID, operation: .get(key), wallTime: wallTime, invoked: invoked))
                time.trace("client #\(lastID) is part of a listing by \(leader)")
                complete(calls.count - 1, entries.first { $0.key == key }.map { .value($0.record) } ?? .absent)
            }
        }
    }

    /// A complete scan counts as one transaction that reads all keys of the partition.
    private func backUp(
        _ partition: PartitionID, as call: Call, cursor: BackupCursor? = nil, records: [KeyRecord] = [],
        at leader: NodeID, through process: NodeProcess
    ) {
        guard process.isAlive else { return }
        let request = BackupRequest(id: call.id, prefix: [], cursor: cursor)
        sendRequest(.backup(partition, request), at: leader, through: process) { [unowned self] reply in
            guard case .backup(let step) = reply else { return time.fail(.outcomes, "a backup got \(reply)") }
            guard let next = step.next, time.now < call.invoked + 1_000_000 else { return }
            let records = records + step.records
            guard step.state == .complete else {
                return time.after(time.duration(1, 20, 100)) { [unowned self] in
                    backUp(partition, as: call, cursor: next, records: records, at: leader, through: process)
                }
            }
            if Set(records.map(\.key)).count < records.count { time.fail(.outcomes, "a backup has a key twice") }
            let outcomes = call.operation.keys.map { key in
                records.first { $0.key == key }.map { Outcome.value($0.record) } ?? .absent
            }
            time.count(.backups)
            calls.append(call)
            complete(calls.count - 1, .transacted(true, outcomes))
        }
    }

    private func watch(_ partition: PartitionID, at leader: NodeID, through process: NodeProcess) {
        let start = WatchedPartition(partition: partition, version: watchPositions[partition])
        let request = PeerRequest.watch([start], prefix: [], values: true, waitMilliseconds: 300)
        sendRequest(request, at: leader, through: process) { [unowned self] reply in
            guard case .changes(let changes, let reached, _, _) = reply else {
                return time.fail(.outcomes, "a watch got the response \(reply)")
            }
            let versions = [start.version ?? .zero] + changes.map(\.record.version)
            if !zip(versions, versions.dropFirst()).allSatisfy(<) {
                time.fail(.watching, "changes are repeated or out of order: \(versions)")
            }
            watchPositions[partition] = reached.first?.version ?? start.version
            shownValues.formUnion(changes.compactMap(\.record.value))
            time.count(.watchedChanges, changes.count)
        }
    }
}
