import Glibc
import KVBackends
import KVProtocols
import KVTestSupport
import Testing

@testable import KVConformance

/// Parts of the conformance suite that no backend is certain to reach.
@Suite struct ConformancePartsTests {
    private func point(_ number: Int, _ callDescription: String) -> FaultPoint {
        FaultPoint(number: number, phase: .applying(1), callDescription: callDescription)
    }

    @Test("all fault points are sampled if they fit within the limit")
    func fewPoints() {
        let points = (0..<5).map { point($0, "fsync ./log") }
        #expect(FaultPoint.sample(of: points, atMost: 5, seed: 1).map(\.number) == [0, 1, 2, 3, 4])
    }

    @Test(
        "a sample of many fault points includes the rare ones, in order and without duplicates",
        arguments: 1...20 as ClosedRange<UInt64>)
    func rarePoints(seed: UInt64) {
        var points = (0..<200).map { point($0, "pwrite ./values/\($0)") }
        points[17].callDescription = "fsync ./index"
        points[123].callDescription = "rename ./end.new"
        points[150].callDescription = "rename ./end.new"
        let chosen = FaultPoint.sample(of: points, atMost: 16, seed: seed).map(\.number)
        #expect(chosen.count == 16 && Set(chosen).count == 16)
        #expect(chosen == chosen.sorted())
        #expect(chosen.contains(17) && chosen.contains(123) && chosen.contains(150))
        #expect(chosen == FaultPoint.sample(of: points, atMost: 16, seed: seed).map(\.number))
    }

    @Test("fault points are similar if their call, directory and file suffix match")
    func similarityKey() {
        let first = point(0, "openat ./keys/a-1.new").similarityKey
        #expect(point(1, "openat ./keys/b.new").similarityKey == first)
        for other in ["unlinkat ./keys/b.new", "openat ./values/b.new", "openat ./keys/b.old"] {
            #expect(point(2, other).similarityKey != first)
        }
    }

    @Test("an exchange of two names is atomic, and syncing either directory makes it durable")
    func exchange() {
        var trace = DiskTrace()
        trace.events = [
            .create(in: 0, name: "keys", 1, isDirectory: true), .create(in: 0, name: "new", 2, isDirectory: true),
            .sync(.everything, coveredEventCount: 2),
            .create(in: 1, name: "k", 3, isDirectory: false), .create(in: 2, name: "1", 4, isDirectory: false),
            .exchange(in: 2, name: "1", with: 1, otherName: "k"),
            .sync(.directory(1), coveredEventCount: 6),
        ]
        for object in 1...4 { trace.paths[object] = "\(object)" }
        let model = CrashModel(trace)
        func files(_ count: Int, without lostOutOfOrder: Set<Int> = []) -> [String: DiskObjectID] {
            let files = model.survivingPaths(afterEntryChanges: count, without: lostOutOfOrder).files
            return Dictionary(uniqueKeysWithValues: files.map { ($0.path, $0.file) })
        }
        #expect(files(4) == ["keys/k": 3, "new/1": 4])
        #expect(files(5) == ["keys/k": 4, "new/1": 3])
        #expect(files(5, without: [5]) == ["keys/k": 3, "new/1": 4])
        #expect(!model.isDurable(5, at: 6))
        #expect(model.isDurable(5, at: 7))
        #expect(model.possibleEntryChangeCounts(at: 6) == 2...5)
        #expect(model.possibleEntryChangeCounts(at: 7) == 5...5)
    }

    @Test("RocksDB fails to open if its directory can't be listed for the initial sync", .needsExamples)
    func unlisted() throws {
        let subject = try #require(TestedBackend.named("plugin:rocksdb"), "see `PluginLibraryTests.examples`")
        let worker = try #require(ConformanceWorker.forTests, "the worker was not built")
        let suite = try subject.suite(worker: worker)
        func play(_ target: Int?) throws -> (points: [FaultPoint], marks: [ProgressMark]) {
            let scratch = try ScratchDirectory.preferringMemory(for: suite)
            let directory = try scratch.makeEmptySubdirectory("store")
            let observer = FaultObserver(try suite.makeRecorder(for: directory), .failedRead, target: target)
            let job = suite.job(.faults, in: directory)
            let marks = try TracedRun.run(suite.worker, job, outputPathPrefix: "\(scratch.path)/worker", observer)
            return (observer.points, marks)
        }
        let first = try play(nil).points.first { $0.phase == .opening && $0.callDescription == "getdents rocksdb" }
        let marks = try play(#require(first).number).marks
        #expect(marks.prefix(2) == [.opening, .rejected(-1, code: "io")])
    }

    #if SQLite
    @Test("a directory that can't be listed is not treated as empty, and keeps its backend type")
    func unlistedType() throws {
        let directory = try TestDirectory()
        let file = try #require(TestedBackend.named("file")).open(directory)
        try file.put(Key("k"), [1])
        try file.close()
        let worker = try #require(ConformanceWorker.forTests, "the worker was not built")
        let suite = try #require(TestedBackend.named("sqlite")).suite(worker: worker)
        for (target, rejection) in [(nil, "foreign"), (0, "io")] as [(Int?, String)] {
            let scratch = try ScratchDirectory.preferringMemory(for: suite)
            let recorder = ListingObserver(try suite.makeRecorder(for: directory.path), target: target)
            let marks = try TracedRun.run(
                suite.worker, suite.job(.inspection, in: directory.path), outputPathPrefix: "\(scratch.path)/worker",
                recorder)
            #expect(marks.contains(.note("rejected: \(rejection)")), "\(marks)")
            #expect(try FolderMarker.type(of: directory.path) == "file")
        }
    }

    /// Makes one directory listing fail.
    private final class ListingObserver: TraceObserver {
        private let recorder: DiskRecorder
        private let target: Int?
        private var count = 0

        init(_ recorder: DiskRecorder, target: Int?) {
            self.recorder = recorder
            self.target = target
        }

        func willEnter(_ call: SystemCall) -> Intervention {
            guard call.kind == .getdents, recorder.objectOfDescriptorArgument(call, 0) != nil else { return .none }
            defer { count += 1 }
            return count == target ? .fail(EIO) : .none
        }

        func didLeave(_ call: SystemCall, result: Int64) {}
    }
    #endif

    /// This process's calls on a directory, as a tracer would show them. Other threads are simulated.
    private struct Calls {
        let scratch: ScratchDirectory
        let descriptor: Int32

        init() throws {
            scratch = try ScratchDirectory(in: "/tmp")
            descriptor = Glibc.open(scratch.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        }

        func observer(target: Int?) throws -> KillObserver {
            KillObserver(try DiskRecorder(directory: scratch.path, rebuildableSuffixes: []), targetSyncNumber: target)
        }

        func call(_ kind: CallKind, by thread: pid_t? = nil) -> SystemCall {
            let file = UInt64(truncatingIfNeeded: descriptor)
            return SystemCall(thread: thread ?? getpid(), kind: kind, arguments: [file, 0, 0, 0, 0, 0])
        }
    }

    @Test("a worker is killed at the target sync, with a complete trace of its earlier calls")
    func killed() throws {
        let calls = try Calls()
        defer { close(calls.descriptor) }
        let observer = try calls.observer(target: 1)
        #expect(observer.willEnter(calls.call(.fsync)) == .none)
        observer.didLeave(calls.call(.fsync), result: 0)
        #expect(observer.syncEventIndexes == [0: 0])
        // Another thread's completed calls, and its reads, do not leave a gap in the record.
        _ = observer.willEnter(calls.call(.rename, by: 1))
        observer.didLeave(calls.call(.rename, by: 1), result: -2)
        _ = observer.willEnter(calls.call(.pread, by: 1))
        #expect(!observer.hasKilled)
        #expect(observer.willEnter(calls.call(.fdatasync)) == .kill)
        #expect(observer.hasKilled && observer.isTraceComplete)
        // The dying process gets no further sync.
        #expect(observer.willEnter(calls.call(.fsync)) == .none)
        observer.didLeave(calls.call(.fsync), result: 0)
        #expect(observer.syncEventIndexes == [0: 0])
    }

    @Test(
        "the trace is incomplete if the process is killed during another thread's change",
        arguments: [CallKind.write, .rename])
    func incomplete(kind: CallKind) throws {
        let calls = try Calls()
        defer { close(calls.descriptor) }
        let observer = try calls.observer(target: 0)
        _ = observer.willEnter(calls.call(kind, by: 1))
        #expect(observer.willEnter(calls.call(.fsync)) == .kill)
        #expect(observer.hasKilled && !observer.isTraceComplete)
    }
}
