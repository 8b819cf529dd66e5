import Foundation
import Glibc
import KVTestSupport
import Synchronization
import Testing

/// Graceful shutdown of servers.
@Suite(.needsFullRun) struct StoppingTests {
    /// The results of clients' requests. A request has failed if it ended in 504, if its response was truncated, or if
    /// three addresses in a row rejected it.
    private final class Tally: Sendable {
        private let state = Mutex<(done: Int, failures: [String])>((0, []))

        var done: Int { state.withLock { $0.done } }
        var failures: [String] { state.withLock { $0.failures } }

        func end(_ failure: String?) {
            state.withLock { state in
                state.done += 1
                if let failure { state.failures.append(failure) }
            }
        }
    }

    @Test func `no request fails during a rolling restart of all nodes`() async throws {
        var settings = ClusterSettings()
        settings.backends = ["file", "sqlite", "lmdb"]
        try await Cluster.with(settings) { cluster in
            let (log, tally) = (WriteLog(), Tally())
            let addresses = cluster.servers() + [cluster.controller]
            try await withThrowingTaskGroup(of: Void.self) { group in
                for client in 0..<6 { group.addTask { await work(client, addresses, log, tally) } }
                group.addTask {
                    for node in cluster.nodes {
                        let before = tally.done
                        #expect(await cluster.stop(node) == 0, "\(cluster.log(node))")
                        try cluster.start(node)
                        try await cluster.healthy()
                        try await eventually("clients go on") { tally.done >= before + 200 }
                    }
                }
                // The first task to finish is the one that replaces the nodes.
                try await group.next()
                group.cancelAll()
            }
            #expect(tally.failures.isEmpty, "of \(tally.done): \(tally.failures.prefix(20).joined(separator: "\n"))")
            try await log.verify(at: cluster.servers())
        }
    }

    /// Writes and reads until cancelled, starting at a different address each time.
    private func work(_ client: Int, _ addresses: [HTTP], _ log: WriteLog, _ tally: Tally) async {
        var turn = client
        while !Task.isCancelled {
            turn += 1
            let key = "client-\(client)-\(turn % 20)"
            tally.end(await request(turn, key, addresses, log, isRead: turn % 3 == 0))
        }
    }

    /// - Returns: how the request failed; `nil` when it did not.
    private func request(
        _ turn: Int, _ key: String, _ addresses: [HTTP], _ log: WriteLog, isRead: Bool
    ) async -> String? {
        var rejections: [String] = []
        if !isRead { log.begin(key, "\(turn)") }
        for attempt in 0..<3 {
            let server = addresses[(turn + attempt) % addresses.count]
            do {
                let response = isRead ? try await server.get("/kv/\(key)") : try await server.put(key, "\(turn)")
                switch response.status {
                case 200:
                    if !isRead { log.acknowledge(key, "\(turn)") }
                    return nil
                case 404 where isRead: return nil
                case 503 where response.json["outcome"].string != "unknown":
                    rejections.append("\(server.port): \(response.text)")
                default: return "\(isRead ? "GET" : "PUT") \(server.port): \(response.status) \(response.text)"
                }
            } catch {
                // A client that cannot connect has sent nothing, but a truncated response leaves a write's outcome
                // unknown.
                guard "\(error)".contains(String(cString: strerror(ECONNREFUSED))) else {
                    return "\(isRead ? "GET" : "PUT") \(server.port): \(error)"
                }
                rejections.append("\(error)")
            }
        }
        return "refused by three: \(rejections.joined(separator: ", "))"
    }

    @Test func `a second signal terminates a process that is waiting for its clients`() async throws {
        var settings = ClusterSettings()
        settings.backends = ["file"]
        try await Cluster.with(settings) { cluster in
            let client = try #require(UnfinishedRequest(port: cluster.addresses.listen[0]))
            defer { client.close() }
            let node = try #require(cluster.process("worker1"))
            // The first signals count as one request, like those that a supervisor sends to a process and to its group.
            try await eventually("the process ends") {
                node.signal(SIGTERM)
                return !node.isRunning
            }
            #expect(await node.ending == 128 + SIGTERM)
            try cluster.start("worker1")
            try await cluster.healthy()
        }
    }
}

/// A client whose request never completes. A server that shuts down gracefully waits for it.
private struct UnfinishedRequest {
    private let socket: Int32

    init?(port: Int) {
        socket = Glibc.socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        var address = SocketAddress.loopback(port)
        let isConnected = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                connect(socket, $0, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0
            }
        }
        let head = Array("PUT /kv/slow HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100000\r\n\r\nabc".utf8)
        guard isConnected, send(socket, head, head.count, 0) == head.count else { return nil }
    }

    func close() {
        _ = Glibc.close(socket)
    }
}
