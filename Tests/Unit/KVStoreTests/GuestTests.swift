import Foundation
import KVClient
import KVProtocols
import KVStoreTesting
import KVTestSupport
import Logging
import ServiceLifecycle
import Synchronization
import Testing

/// How a node starts, stops and fails inside another program.
@Suite(.serialized) struct GuestTests {
    private final class Flag: Sendable {
        let value = Atomic(false)
    }

    @Test func `a node runs in a service group, uses the given logger, and changes no signals or limits`() async throws
    {
        func processState() -> [UInt] {
            var limit = rlimit()
            getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
            return [SIGTERM, SIGINT].map { number in
                var action = sigaction()
                sigaction(number, nil, &action)
                return unsafeBitCast(action.__sigaction_handler, to: UInt.self)
            } + [limit.rlim_cur]
        }
        let (site, before) = (try Site(), processState())
        let node = try site.node()
        let group = ServiceGroup(services: [node], logger: Logger(label: "test"))
        async let running: Void = group.run()
        try await eventually { await node.health().isReady }
        try await node.store.put("key", "value")
        #expect(processState() == before)
        await #expect(throws: StoreNode.Failure.self) { try await node.run() }
        await group.triggerGracefulShutdown()
        try await running
        #expect(site.log.lines.last == "node1: node stopped: all writes are flushed to the backend")
        #expect(await node.health().problems.map(\.code) == ["not_running"])
        #expect(try await node.withStore { try await $0.get("key", as: String.self) } == "value")
    }

    @Test func `no write fails or is repeated while each other node restarts`() async throws {
        try await withTestCluster { cluster in
            let store = try cluster.nodes[0].store.withTimeout(.seconds(60))
            let isDone = Flag()
            let writers = (0..<16).map { writer in
                Task {
                    var count: Int64 = 0
                    while !isDone.value.load(ordering: .relaxed) {
                        count += 1
                        let sum = try await store.increment("count\(writer)")
                        #expect(sum == count)
                    }
                }
            }
            for index in [1, 2] {
                try await cluster.stop(index)
                try await store.increment("between")
                try await cluster.start(index)
                try await eventually { await cluster.nodes[index].health().problems.isEmpty }
            }
            isDone.value.store(true, ordering: .relaxed)
            for writer in writers { try await writer.value }
        }
    }

    @Test func `a watch continues after its node restarts, and an unread one does not delay the stop`() async throws {
        try await withTestCluster { cluster in
            var events = cluster.nodes[0].store.watch("job").makeAsyncIterator()
            #expect(try await events.next() == .reset)
            try await cluster.store.put("job1", "unread")
            try await cluster.stop(0)
            try await cluster.store.put("job2", "missed")
            try await cluster.start(0)
            var seen: Set<String> = []
            while seen.count < 2 {
                switch try #require(try await events.next()) {
                case .change(let change): seen.insert(change.key)
                case .reset: for try await key in cluster.nodes[0].store.keys("job") { seen.insert(key) }
                }
            }
            #expect(seen == ["job1", "job2"])
        }
    }

    @Test func `a watch whose reader pauses keeps a few megabytes of changes, and no more`() async throws {
        try await withTestCluster(nodes: 1, settings: ["cluster.partitions": 1]) { cluster in
            let (store, value) = (cluster.nodes[0].store, [UInt8](repeating: 1, count: 25_000))
            var (paused, reading) = (store.watch().makeAsyncIterator(), store.watch().makeAsyncIterator())
            #expect(try await [paused.next(), reading.next()] == [.reset, .reset])
            // The last 2 MiB may still be in the leader's log.
            for number in 0..<350 {
                try await store.put("key\(number)", value)
                _ = try await reading.next()
            }
            var kept = 0
            while kept < 250, case .change? = try await paused.next() { kept += 1 }
            #expect(20..<250 ~= kept)
        }
    }

    @Test func `calls fail clearly without a running node, without a quorum, and when cancelled`() async throws {
        try await withTestCluster { cluster in
            let store = try cluster.nodes[0].store.withTimeout(.seconds(1))
            let cancelled = Task {
                withUnsafeCurrentTask { $0?.cancel() }
                return try await storeError { try await store.put("cancelled", "value") }
            }
            #expect(try await cancelled.value.isCancelled)
            #expect(try await cancelled.value.kind == .notApplied)
            #expect(try await cluster.store.get("cancelled") == nil)

            try await cluster.stop(1)
            try await cluster.stop(2)
            #expect(try await storeError { _ = try await store.get("key") }.kind == .unavailable)
            try await cluster.stop(0)
            let error = try await storeError { try await store.put("key", "value") }
            #expect(error.kind == .notApplied && error.code == "not_ready" && error.message.contains("run()"))
        }
    }

    @Test func `a start that fails throws, and releases everything`() async throws {
        let (site, other) = (try Site(), try Site())
        try await site.node().withStore { _ in
            let sameDirectory = try await #require(throws: StoreNode.Failure.self) {
                try await other.node(backend: .lmdb(site.path)).run()
            }
            #expect(sameDirectory.storageError?.code == .inUse)
            let (taken, free) = (site.member(), other.member())
            for member in [
                StoreNode.Member("node1", port: taken.port, peerPort: free.peerPort, controlPort: free.controlPort),
                StoreNode.Member("node1", port: free.port, peerPort: taken.peerPort, controlPort: free.controlPort),
                StoreNode.Member("node1", port: free.port, peerPort: free.peerPort, controlPort: taken.controlPort),
            ] {
                // A node that cannot open its control port must not join the cluster that has it.
                let failure = try await #require(throws: StoreNode.Failure.self) {
                    try await other.node(members: [member], settings: ["cluster.name": "other"]).withStore { _ in
                        try await Task.sleep(for: .seconds(600))
                    }
                }
                #expect(failure.description.contains("in use"), "\(failure)")
            }
        }
        #expect(
            try await other.node(settings: ["cluster.name": "other"]).withStore { try await $0.increment("key") } == 1)

        let (volatile, faults) = (try Site(), FaultyBackend.Faults())
        let failure = try await #require(throws: StoreNode.Failure.self) {
            try await volatile.node(backend: .init(faults.factory(durable: false), path: volatile.path)).run()
        }
        #expect(failure.storageError?.code == .unsupported)
        let counts = [faults.opened.load(ordering: .relaxed), faults.closed.load(ordering: .relaxed)]
        #expect(counts == [1, 1])
    }

    @Test func `a node that waits for its peers stops when cancelled`() async throws {
        let (site, other) = (try Site(), try Site())
        let node = try site.node("b", members: [other.member("a"), site.member("b")])
        let running = Task { try await node.run() }
        try await eventually { await node.health().problems.contains { $0.code == "no_map" } }
        running.cancel()
        try await running.value
        let cancelledEarly = Task {
            withUnsafeCurrentTask { $0?.cancel() }
            try await node.run()
        }
        try await cancelledEarly.value
    }

    @Test func `the host sees a failing backend, and the node keeps running`() async throws {
        let (site, faults) = (try Site(), FaultyBackend.Faults())
        let node = try site.node(backend: .init(faults.factory(), path: site.path))
        try await node.withStore { store in
            try await eventually { await node.health().problems.isEmpty }
            faults.writeError.withLock { $0 = StorageError(.full, "no space") }
            try await store.put("key", "value")
            try await eventually { await node.health().problems.contains { $0.description.contains("no space") } }
            #expect(try await store.get("key", as: String.self) == "value")
            faults.writeError.withLock { $0 = nil }
            try await eventually { await node.health().problems.isEmpty }
        }
    }

    @Test func `a corrupt node rebuilds itself, and the host application keeps the same client`() async throws {
        let faults = FaultyBackend.Faults()
        try await withTestCluster(
            backend: { $0.hasSuffix("node3") ? .init(faults.factory(), path: $0) : .lmdb($0) },
            settings: ["cluster.partitions": 4]
        ) { cluster in
            let node = cluster.nodes[2]
            try await eventually { await node.health().problems.isEmpty }
            faults.writeError.withLock { $0 = StorageError(.damaged, "a page is corrupt") }
            try await cluster.nodes[0].store.withTimeout(.seconds(60)).put("key", "value")
            try await eventually { await node.health().problems.contains { $0.code == "backend_corrupt" } }
            faults.writeError.withLock { $0 = nil }
            try await eventually { faults.opened.load(ordering: .relaxed) == 2 }
            try await eventually { await node.health().problems.isEmpty }
            #expect(try await node.store.get("key", as: String.self) == "value")
        }
    }

    @Test func `a call returns on timeout or cancellation even if the node is blocked`() async throws {
        let (site, faults) = (try Site(), FaultyBackend.Faults())
        let node = try site.node(backend: .init(faults.factory(), path: site.path))
        try await node.withStore { store in
            try await store.put("key", "value")
            try await faults.blockReads(of: store)
            defer { faults.blocksReads.store(false, ordering: .relaxed) }
            let hasty = try store.withTimeout(.milliseconds(500))
            #expect(try await storeError { _ = try await hasty.get("unread") }.kind == .unavailable)
            let waiting = Task {
                try await storeError { _ = try await store.withTimeout(.seconds(3_600)).get("other") }
            }
            try await Task.sleep(for: .milliseconds(50))
            waiting.cancel()
            #expect(try await waiting.value.isCancelled)
        }
    }

    @Test func `a child process would inherit no socket or file of a node`() async throws {
        /// The targets of the descriptors that stay open across an exec.
        func inherited() throws -> Set<String> {
            let names = try FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd")
            return Set(
                names.filter { fcntl(Int32($0)!, F_GETFD) == 0 }.compactMap {
                    try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/fd/\($0)")
                })
        }
        let before = try inherited().union(["anon_inode:[eventpoll]"])
        try await withTestCluster(backend: {
            $0.hasSuffix("1") ? .lmdb($0) : $0.hasSuffix("2") ? .sqlite($0) : .file($0)
        }) { cluster in
            try await cluster.store.withTimeout(.seconds(60)).put("key", "value")
            var events = cluster.store.watch().makeAsyncIterator()
            #expect(try await events.next() == .reset)
            // A socket has the flag only from just after its creation.
            try await eventually {
                let leaked = try inherited().subtracting(before)
                guard leaked.isEmpty else { throw TestFailure(what: "\(leaked)") }
                return true
            }
        }
    }

    @Test func `a test cluster leaves no thread, descriptor or file, even after an error`() async throws {
        func resources() throws -> [String] {
            let files = FileManager.default
            let threads = try files.contentsOfDirectory(atPath: "/proc/self/task").compactMap {
                try? String(contentsOfFile: "/proc/self/task/\($0)/comm", encoding: .utf8)
            }
            let descriptors = try files.contentsOfDirectory(atPath: "/proc/self/fd").compactMap {
                try? files.destinationOfSymbolicLink(atPath: "/proc/self/fd/\($0)")
            }
            return threads.filter { $0.hasPrefix("kv-") || $0.hasPrefix("NIO-ELT") }
                + descriptors.filter { $0.contains("kvstore-test-") || $0.hasPrefix("socket:") }
        }
        let before = try resources().count
        let paths = Mutex<[String]>([])
        await #expect(throws: TestFailure.self) {
            try await withTestCluster { path in
                paths.withLock { $0.append(path) }
                return .sqlite(path)
            } _: { cluster in
                do {
                    try await cluster.nodes[0].store.put("key", "value")
                } catch let error as StoreError where error.kind == .outcomeUnknown {
                    // On a busy machine, a new cluster can change a leader. The write has opened its resources anyway.
                }
                let during = try resources().count
                #expect(during > before)
                throw TestFailure(what: "this error")
            }
        }
        try await eventually { try resources().count <= before }
        #expect(paths.withLock { $0 }.map { FileManager.default.fileExists(atPath: $0) } == [false, false, false])
    }
}
