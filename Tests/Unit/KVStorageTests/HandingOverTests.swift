import Foundation
import KVProtocols
import KVTestSupport
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

/// An identity has one set of promises, so exactly one of a conversion's source and target directories may stay in use.
@Suite struct HandingOverTests {
    @Test func `a converted directory is not set aside`() throws {
        let world = try ConversionWorld()
        try world.convert()
        let before = world.listing(world.old.path)
        #expect(code { try DataDirectory.setAside(world.old.path) } == .foreign)
        #expect(world.listing(world.old.path) == before)
        // Nor is the move continued if a release without this check began it.
        try world.write(".kv-old-old", DataDirectory.setAsideMarkerName, in: world.old.path)
        #expect(code { try DataDirectory.setAside(world.old.path) } == .foreign)
        #expect(!opens(world.old.path, "other"))
        #expect(!world.listing(world.old.path).contains { $0.hasPrefix(".kv-old") })
    }

    @Test func `nothing is given up for a backend that keeps nothing`() throws {
        let world = try ConversionWorld()
        let before = try world.content(world.old.path, "old", world.oldBackend)
        #expect(code { try world.convert(to: "memory", stored: FakeBackendContent(durable: false)) } == .unsupported)
        #expect(try world.content(world.old.path, "old", world.oldBackend) == before)
        // The directory that was meant for it can be used for another backend.
        #expect(try world.convert().records == 20)
        #expect(try world.content(world.new.path, "new", world.newBackend) == before)
    }

    /// A backend that does not open, like one that rejects its options.
    private func convertIntoNone(_ world: ConversionWorld, type: String) throws {
        let target = StorageConversion.Place(path: world.new.path, type: type) { _ throws(StorageError) in
            throw StorageError(.invalid, "the option 'map_bytes' is too small")
        }
        _ = try StorageConversion(
            from: world.place(world.old.path, "old", world.oldBackend), to: target,
            partitions: ConversionWorld.partitions
        ).run(nodeNames: { _ in ["note"] }, report: { _ in })
    }

    @Test func `a backend that does not open leaves the directory to another one`() throws {
        let world = try ConversionWorld()
        #expect(code { try convertIntoNone(world, type: "other") } == .invalid)
        #expect(!world.has(DataDirectory.convertingName, in: world.new.path))
        #expect(try world.convert().records == 20)
    }

    @Test func `a backend that does not open leaves an interrupted conversion as it was`() throws {
        let world = try ConversionWorld()
        world.newBackend.altering = { if case .metadata = $0 { nil } else { $0 } }
        #expect(code { try world.convert() } == .damaged)
        #expect(code { try convertIntoNone(world, type: "new") } == .invalid)
        #expect(world.has(DataDirectory.convertingName, in: world.new.path))
        #expect(code { try world.convert(to: "other") } == .foreign)
    }

    @Test func `where the data went is told although it is not there any more`() throws {
        let world = try ConversionWorld()
        try world.convert()
        try FileManager.default.removeItem(atPath: world.new.path)
        #expect {
            try world.convert()
        } throws: {
            ($0 as? StorageError)?.code == .foreign && "\($0)".contains("converted to \(world.new.path)")
        }
        try FileManager.default.removeItem(atPath: world.old.path)
        #expect(code { try world.convert() } == .foreign, "there is nothing to convert")
    }

    @Test func `the directory of a backend that keeps nothing has nothing to hand out`() throws {
        let place = try TestDirectory(isCreated: false)
        try DataDirectory(path: place.path, backendType: "memory").release()
        let stored = FakeBackendContent(durable: false)
        let source = StorageConversion.Place(path: place.path, type: "memory") { _ throws(StorageError) in stored.open()
        }
        #expect(code { try source.records(ConversionWorld.partitions) { _ in } } == .unsupported)
    }

    @Test func `wherever it is interrupted, at most one directory opens, and the same call finishes it`() throws {
        var calls = 0
        var (wasWhole, handedOver) = (false, 0)
        while !wasWhole {
            let world = try ConversionWorld()
            let before = try world.content(world.old.path, "old", world.oldBackend)
            let disk = FailingDisk(after: calls)
            do { try world.convert(disk: disk) } catch { #expect(disk.hasFailed, "\(error)") }
            wasWhole = !disk.hasFailed
            let isGivenUp = world.has(DataDirectory.convertedName, in: world.old.path)
            let isTaken = world.has(DataDirectory.markerName, in: world.new.path)
            #expect(opens(world.old.path, "old") == !isGivenUp, "after \(calls) calls")
            if world.has(DataDirectory.convertingName, in: world.new.path) {
                #expect(opens(world.new.path, "new") == isTaken, "after \(calls) calls")
                #expect(!isTaken || isGivenUp)
            }
            if isGivenUp, !wasWhole, world.has(DataDirectory.convertingName, in: world.new.path) {
                handedOver += 1
                try checkOnlyTheSame(world)
            }
            if !wasWhole, !isGivenUp || world.has(DataDirectory.convertingName, in: world.new.path) {
                try world.convert()
            }
            #expect(try world.content(world.new.path, "new", world.newBackend) == before, "after \(calls) calls")
            #expect(!opens(world.old.path, "old"))
            #expect(code { try world.convert() } == .foreign)
            calls += 1
        }
        #expect(calls > 30)
        #expect(handedOver > 3)
    }

    /// The old directory is retired, and the new one is not yet claimed. Only the call that was interrupted may claim
    /// it.
    private func checkOnlyTheSame(_ world: ConversionWorld) throws {
        let before = world.listing(world.new.path)
        #expect(code { try world.convert(to: "other") } == .foreign)
        let lock = try SystemDisk().lock("\(world.new.path)/.kv/lock")
        #expect(code { try world.convert() } == .inUse)
        lock.release()
        #expect(world.listing(world.new.path) == before)
    }

    @Test func `a note that a conversion left behind does not outlive its data`() throws {
        let world = try ConversionWorld()
        try world.convert()
        // The state is as if the process had crashed before the last removal.
        let identity = try DataDirectory.marker("\(world.new.path)/.kv/backend", SystemDisk()).identity
        let note = "\(identity) 1 old new \(ConversionWorld.partitions)"
        try world.write(note, DataDirectory.convertingName, in: world.new.path)
        try DataDirectory.setAside(world.new.path)
        #expect(code { try world.convert() } == .foreign)
        let begun = try DataDirectory(path: world.new.path, backendType: "other")
        defer { begun.release() }
        #expect(begun.identity != identity)
    }

    @Test func `metadata that is not read back as it was written stops it`() throws {
        for name in [StorageCheckpoint.stateName, StorageCheckpoint.digestName, "note", StorageCheckpoint.name] {
            for isLost in [true, false] {
                let world = try ConversionWorld()
                let before = try world.content(world.old.path, "old", world.oldBackend)
                world.newBackend.altering = { operation in
                    guard case .metadata(let scope, name, let bytes) = operation else { return operation }
                    return isLost ? nil : .metadata(scope, name, bytes.map { $0.dropLast() + [0x77] })
                }
                #expect(code { try world.convert() } == .damaged, "\(name)")
                #expect(try world.content(world.old.path, "old", world.oldBackend) == before)
                #expect(!opens(world.new.path, "new"))
            }
        }
    }

    @Test func `a conversion keeps the digest that shows a lost record`() throws {
        let world = try ConversionWorld()
        let before = try world.content(world.old.path, "old", world.oldBackend)
        let gone = try key("key/3")
        let partition = gone.partition(of: ConversionWorld.partitions)
        world.oldBackend.change { $0.records[partition]?[gone] = nil }
        let summary = try world.convert()
        #expect(summary.records == 19)
        #expect(summary.inconsistentPartitions == 1)
        let after = try world.content(world.new.path, "new", world.newBackend)
        #expect(after.states == before.states)
        #expect(after.digests == before.digests)
    }
}
