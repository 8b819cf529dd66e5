import Foundation
import KVClient
import KVProtocols
import KVStore
import KVTestSupport
import Synchronization
import Testing

private let receivedSignals = Atomic(0)

/// Starts, stops and writes that do not get to finish.
@Suite(.serialized) struct InterruptionTests {
    @Test(arguments: [false, true])
    func `a write that is abandoned in flight has an unknown outcome, and is not repeated`(isCancelled: Bool)
        async throws
    {
        let (site, faults) = (try Site(), FaultyBackend.Faults())
        try await site.node(backend: .init(faults.factory(), path: site.path)).withStore { store in
            try await store.put("key", "value")
            try await faults.blockReads(of: store)
            defer { faults.blocksReads.store(false, ordering: .relaxed) }
            let caller = try store.withTimeout(.seconds(isCancelled ? 3_600 : 1))
            let write = Task { try await storeError { try await caller.increment("count") } }
            try await eventually { faults.blockedReads.load(ordering: .relaxed) > 0 }
            if isCancelled { write.cancel() }
            let error = try await write.value
            #expect(error.kind == .outcomeUnknown && error.isCancelled == isCancelled)
            faults.blocksReads.store(false, ordering: .relaxed)
            #expect(try await [1, 2].contains(store.withTimeout(.seconds(60)).increment("count")))
        }
    }

    @Test func `the host sees a full disk that delays the start`() async throws {
        let (site, faults) = (try Site(), FaultyBackend.Faults())
        faults.openError.withLock { $0 = StorageError(.full, "no space") }
        let node = try site.node(backend: .init(faults.factory(), path: site.path))
        async let count = node.withStore { try await $0.increment("key") }
        try await eventually { await node.health().problems.map(\.code) == ["disk_full", "not_running"] }
        let error = try await storeError { try await node.store.withTimeout(.milliseconds(100)).put("key", "7") }
        #expect(error.kind == .notApplied && error.message.contains("no space"))
        faults.openError.withLock { $0 = nil }
        #expect(try await count == 1)
    }

    @Test func `a request that never ends does not keep the node from stopping`() async throws {
        let site = try Site()
        let connection = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        defer { close(connection) }
        try await site.node().withStore { store in
            var address = sockaddr_in(
                sin_family: sa_family_t(AF_INET), sin_port: UInt16(site.member().port).bigEndian,
                sin_addr: in_addr(s_addr: INADDR_LOOPBACK.bigEndian), sin_zero: (0, 0, 0, 0, 0, 0, 0, 0))
            try await store.put("key", "value")
            let result = withUnsafeBytes(of: &address) {
                connect(connection, $0.baseAddress?.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count))
            }
            try #require(result == 0)
            let request = "PUT /kv/other HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\nhalf"
            try #require(write(connection, request, request.utf8.count) == request.utf8.count)
            try await Task.sleep(for: .milliseconds(300))
        }
        let values = try await site.node().withStore {
            [try await $0.get("key", as: String.self), try await $0.get("other", as: String.self)]
        }
        #expect(values == ["value", nil])
    }

    @Test func `a node configured from a file reuses the data of a node configured in code`() async throws {
        let site = try Site()
        let (node, path) = (try site.node(), site.directory.path + "/cluster.json")
        try await node.withStore { _ = try await $0.put("key", "value") }
        try node.configurationJSON.write(toFile: path, atomically: false, encoding: .utf8)
        let fromFile = try StoreNode("node1", configurationFile: path)
        #expect(try await fromFile.withStore { try await $0.get("key", as: String.self) } == "value")
    }

    @Test func `the host application's handlers still receive crash signals`() async {
        await #expect(processExitsWith: .success) {
            let signals = [SIGBUS, SIGSEGV, SIGFPE, SIGABRT]
            for number in signals { signal(number) { _ in receivedSignals.add(1, ordering: .relaxed) } }
            let site = try Site()
            try await site.node().withStore { store in
                try await store.put("key", "value")
                // Dispatch blocks SIGABRT on its threads, and abort() would unblock it.
                var none = sigset_t()
                sigemptyset(&none)
                pthread_sigmask(SIG_SETMASK, &none, nil)
                for number in signals { raise(number) }
            }
            let (received, path) = (receivedSignals.load(ordering: .relaxed), site.path)
            #expect(received == signals.count && FileManager.default.fileExists(atPath: path))
        }
    }
}
