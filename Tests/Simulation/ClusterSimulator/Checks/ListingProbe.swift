import KVProtocols
import KVReplication

@testable import KVNode
@testable import KVSimulator
@testable import KVStorage

/// A client for scripted checks, which waits for each response.
final class ListingProbe: @unchecked Sendable {
    enum Kind: CaseIterable {
        case keys, values, groups, count
        /// The scan of one partition behind Redis's `KEYS`, `SCAN`, `DBSIZE` and `RANDOMKEY`.
        case application
    }

    private final class Response<Value>: @unchecked Sendable {
        var value: Value?
    }

    let cluster: SimulatedCluster
    let time: Timeline

    init(_ cluster: SimulatedCluster) {
        self.cluster = cluster
        time = cluster.time
    }

    func partition(of key: Key) -> PartitionID { key.partition(of: cluster.scenario.partitions) }

    func replicas(of key: Key) -> [NodeHost] {
        cluster.hosts.filter { $0.process?.core.replicas[partition(of: key)]?.machine.isMember == true }
    }

    func leader(of key: Key) -> NodeHost? {
        cluster.hosts.first { $0.process?.core.replicas[partition(of: key)]?.machine.isSynced == true }
    }

    /// Sends the writes together, and returns once all are acknowledged.
    func write(_ operations: [Operation], at host: NodeHost) throws {
        let outcomes = Response<[Outcome]>()
        outcomes.value = []
        for operation in operations {
            guard let process = host.process, let key = operation.key else { continue }
            process.put(
                .operation(partition(of: key), operation, deadline: process.deadline(after: 20_000_000)) {
                    outcomes.value?.append($0.outcome)
                })
        }
        time.run(for: 21_000_000) { outcomes.value?.count == operations.count }
        let written = outcomes.value?.count { if case .written = $0 { true } else { false } }
        try expect(written == operations.count, "only \(written ?? 0) of \(operations.count) writes succeeded")
    }

    /// Returns once every running replica has moved its writes to the backend.
    func flush() {
        time.run(for: 10_000_000) { [cluster] in
            cluster.hosts.allSatisfy { $0.process?.storage.view.overlayEntryCount ?? 0 == 0 }
        }
    }

    /// All pages of a listing. An incomplete page is requested again, as a client does after a 503.
    /// - Parameter key: selects the partition of a count or an application's scan.
    func list(_ kind: Kind, prefix: String, limit: Int, beside key: Key, at host: NodeHost) throws -> ListReply {
        var request = ListRequest(
            prefix: Array(prefix.utf8), after: nil, limit: limit, values: kind == .values, localOnly: false)
        if kind == .groups { request.trimming.delimiter = Array("/".utf8) }
        if kind == .count {
            let index = Int(partition(of: key).rawValue)
            (request.trimming.countsOnly, request.partitionRange) = (true, index..<index + 1)
        }
        var (all, failures) = (ListReply(entries: [], resumeAfter: nil, incomplete: []), 0)
        while true {
            let page = kind == .application ? scan(request, beside: key) : page(request, at: host)
            guard let page, page.incomplete.isEmpty else {
                failures += 1
                try expect(failures < 20 && time.violations.isEmpty, "a listing keeps failing: \(time.violations)")
                time.run(for: 200_000)
                continue
            }
            all.entries += page.entries
            all.keyCount += page.keyCount
            guard let next = page.resumeAfter else { return all }
            let group = next.group(delimiter: request.trimming.delimiter, prefixLength: request.prefix.count)
            request.after = group.map(Key.greatest(withPrefix:)) ?? next
        }
    }

    private func page(_ request: ListRequest, at host: NodeHost) -> ListReply? {
        let response = Response<ListReply>()
        host.process?.put(
            .perform { core in
                guard let core else { return }
                core.listings.list(request, deadline: core.context.now + 2_000) { response.value = $0 }
            })
        time.run(for: 3_000_000) { response.value != nil }
        return response.value
    }

    private func scan(_ request: ListRequest, beside key: Key) -> ListReply? {
        let (response, partition) = (Response<LocalReads.KeyPage?>(), partition(of: key))
        leader(of: key)?.process?.put(
            .perform { core in
                guard let core else { return }
                core.reads.list(partition, request, liveAt: core.context.wallTime) {
                    response.value = .some(try? $0.get())
                }
            })
        time.run(for: 3_000_000) { response.value != nil }
        guard case let page?? = response.value else { return nil }
        let entries = page.keys.map { ListReply.Entry(key: $0, record: Record(key: $0, version: .zero, value: [])) }
        return ListReply(entries: entries, resumeAfter: page.resumeAfter, incomplete: [])
    }
}
