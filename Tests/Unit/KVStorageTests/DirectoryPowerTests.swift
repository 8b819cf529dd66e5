import KVProtocols
import Synchronization
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

/// Crashes the process at some call, lets another one resume its work, and then cuts the power. The second process must
/// not rely on anything that the first did not make durable.
@Suite struct DirectoryPowerTests {
    /// Every disk image that a power cut during `second` may leave, after `first` has crashed at its call number
    /// `calls`.
    /// - Returns: `nil` if `first` completed before that call.
    private func cuts(
        _ start: DiskImage, calls: Int, first: (SimulatedDisk) throws -> Void, second: (SimulatedDisk) throws -> Void
    ) throws -> [DiskImage]? {
        let disk = SimulatedDisk(start)
        disk.state.withLock { $0.failing = $0.calls + calls + 1..<Int.max }
        do {
            try first(disk)
            return nil
        } catch {
            #expect((error as? StorageError)?.code == .io)
        }
        let left = disk.state.withLock { $0.image }
        let moments = Mutex([left])
        try second(SimulatedDisk(left) { image in moments.withLock { $0.append(image) } })
        var randomness = Randomness(UInt64(calls))
        return moments.withLock { $0 }.flatMap { $0.crashes(drawn: 8, &randomness) }
    }

    private func opens(_ path: String, _ type: String, _ image: DiskImage) -> Bool {
        code {
            try DataDirectory(path: path, backendType: type, disk: SimulatedDisk(image), newIdentity: nil).release()
        } == nil
    }

    @Test func `a power cut during a conversion's handover never leaves both directories usable`() throws {
        let note = ConversionMarker(
            identity: 7, journalPosition: 1, sourceType: "old", targetType: "new", partitions: 4)
        let disk = SimulatedDisk()
        try DataDirectory(path: "/old", backendType: "old", disk: disk, newIdentity: 7).release()
        try DataDirectory.beginConversion(into: "/new", marker: note, disk).lock.release()
        let start = disk.state.withLock { $0.image }
        func handOver(_ disk: SimulatedDisk) throws {
            guard try DataDirectory.conversionMarker(in: "/new", disk) != nil else { return }
            try DataDirectory.finishConversion(from: "/old", to: "/new", type: "new", identity: 7, level: 5, disk)
        }
        var calls = 0
        var (before, between, after) = (0, 0, 0)
        while let images = try cuts(start, calls: calls, first: handOver, second: handOver) {
            for image in images {
                let (old, new) = (opens("/old", "old", image), opens("/new", "new", image))
                #expect(!old || !new, "both open after \(calls) calls")
                if !old, !new {
                    let note = try DataDirectory.conversionMarker(in: "/new", SimulatedDisk(image))
                    #expect(note != nil, "nothing can be taken up after \(calls) calls")
                }
                (before, between, after) = (
                    before + (old ? 1 : 0), between + (old || new ? 0 : 1), after + (new ? 1 : 0)
                )
            }
            calls += 1
        }
        #expect(calls > 8)
        #expect(before > 0 && between > 0 && after > 0)
    }

    @Test func `a power cut while data is set aside leaves it intact or marked as partly moved`() throws {
        let disk = SimulatedDisk()
        try DataDirectory(path: "/data", backendType: "lmdb", disk: disk, newIdentity: 7).release()
        try DataDirectory.writeText("content", "/data", "data.mdb", disk)
        let start = disk.state.withLock { $0.image }
        var calls = 0
        var halves = 0
        let next = { (disk: SimulatedDisk) in
            try DataDirectory(path: "/data", backendType: "sqlite", disk: disk, newIdentity: 9).release()
        }
        while let images = try cuts(
            start, calls: calls, first: { _ = try DataDirectory.setAside("/data", $0) },
            second: { if try DataDirectory.isBeingSetAside("/data", $0) { try next($0) } })
        {
            for image in images {
                let disk = SimulatedDisk(image)
                if try DataDirectory.isBeingSetAside("/data", disk) {
                    halves += 1
                    try next(disk)
                }
                let isHere = try disk.entryNames(in: "/data").contains("data.mdb")
                let place = isHere ? "/data" : "/data/.kv-old-lmdb"
                #expect(try disk.entryNames(in: place).contains("data.mdb"), "after \(calls) calls")
                let directory = try DataDirectory(path: place, backendType: "lmdb", disk: disk, newIdentity: nil)
                #expect(directory.identity == 7, "after \(calls) calls")
                directory.release()
            }
            calls += 1
        }
        #expect(calls > 10)
        #expect(halves > 10)
    }
}
