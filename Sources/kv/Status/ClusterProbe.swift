import FoundationEssentials
import KVClient
import KVDocuments
import KVProtocols

/// Writes, reads and deletes a small and a large value through each node, as a client on this machine would.
struct ClusterProbe: Sendable {
    private static let smallBytes: Int = 16
    /// The size of the large value. The value spans many packets, and is split into several pieces when one node sends
    /// it to another.
    private static let largeBytes: Int = 256 << 10
    /// The TTL that removes a probe key if its delete fails. It exceeds the maximum write timeout plus the maximum read
    /// timeout.
    private static let ttlSeconds: Int = 180

    let map: MapDocument
    let target: TargetOptions
    /// The endpoint whose URL scheme and credentials the probes use.
    let server: Endpoint

    /// Probes all nodes concurrently.
    /// - Throws: `CommandFailure` if the access token lacks permission to write. That is not a fault of a node, so it
    ///   is not recorded in the report.
    func run() async throws -> ProbeReport {
        try await withThrowingTaskGroup(of: ProbeReport.Row.self) { group in
            for node in map.nodes {
                for bytes in [Self.smallBytes, Self.largeBytes] {
                    group.addTask { try await probe(node, bytes: bytes) }
                }
            }
            let rows: [ProbeReport.Row] = try await group.reduce(into: []) { $0.append($1) }
            return ProbeReport(rows: rows.sorted { ($0.node, $0.bytes) < ($1.node, $1.bytes) })
        }
    }

    private func probe(_ node: MapDocument.Node, bytes: Int) async throws -> ProbeReport.Row {
        var endpoint: Endpoint = server.sibling(
            at: node.publicURL ?? "\(server.usesTLS ? "https" : "http")://\(node.address)"
        ).replacingTimeout(with: target.clientTimeout)
        endpoint.clusterID = map.clusterID
        let path: String = KeyTarget.make(randomProbeKey(for: node.name)) + "?timeout=\(target.timeoutMilliseconds)"
        let value: [UInt8] = Self.randomBytes(bytes)
        var row = ProbeReport.Row(node: node.name, url: endpoint.url, bytes: bytes)
        var start = ContinuousClock.now
        do throws(CommandFailure) {
            let response: ServerResponse = try await endpoint.request(
                .put, path + "&ttl=\(Self.ttlSeconds)", headers: [("content-type", "application/octet-stream")],
                body: value)
            if case let servingNode = response.header("kv-served-by"), servingNode != node.name {
                throw CommandFailure(
                    .error, "\(endpoint.url) leads to \(servingNode); correct the node's advertised address")
            }
            row.write = ProbeReport.RequestResult(since: start)
        } catch {
            // The cluster may be configured with a lower size limit. That is not a fault, so retry with a smaller
            // value.
            if ["value_too_large", "body_too_large"].contains(error.problemCode), bytes > 1 {
                return try await probe(node, bytes: bytes / 2)
            }
            if error.problemCode == "forbidden" {
                throw CommandFailure(error.code, "cannot probe with this token; use one that may write every key")
            }
            row.write.error = error.message
        }
        start = .now
        do throws(CommandFailure) {
            let response: ServerResponse = try await endpoint.request(
                .get, path, headers: [("accept", "application/octet-stream")])
            guard response.body == value else { throw CommandFailure(.error, "the value differs from the written one") }
            row.read = ProbeReport.RequestResult(since: start)
        } catch {
            let isExpectedAbsent: Bool = error.code == .notFound && row.write.error != nil
            if isExpectedAbsent {
                row.read = ProbeReport.RequestResult(since: start)
            } else {
                row.read.error = error.message
            }
        }
        guard row.write.error == nil else { return row }
        do throws(CommandFailure) { _ = try await endpoint.request(.delete, path) } catch {
            row.write = ProbeReport.RequestResult()
            row.write.error = "cannot delete the value: \(error.message)"
        }
        return row
    }

    /// Returns a new key, if possible in a partition that the node leads, so that each node is also tested as a leader.
    private func randomProbeKey(for node: String) -> String {
        let leaderPartitions: Set<Int> = Set(
            map.partitions.filter { $0.leader ?? $0.members.first == node }.map(\.partition))
        let count: Int = map.partitions.count
        func randomKey() -> Key {
            Key(unchecked: Key.probePrefix + String(UInt64.random(in: 0 ... .max), radix: 16).utf8)
        }
        guard !leaderPartitions.isEmpty, count <= Slot.count else { return randomKey().description }
        let candidates = (0..<20 * count).lazy.map { _ in randomKey() }
        return (candidates.first { leaderPartitions.contains(Int($0.partition(of: count).rawValue)) } ?? randomKey())
            .description
    }

    /// Generates random bytes, which cannot be compressed in transit.
    private static func randomBytes(_ count: Int) -> [UInt8] {
        var generator = SplitMix64(seed: .random(in: 0 ... .max))
        return (0..<count).map { _ in UInt8(truncatingIfNeeded: generator.next()) }
    }
}
