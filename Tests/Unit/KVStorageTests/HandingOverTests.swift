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

    @Test func `a conversion to a volatile backend is rejected and keeps the source`() throws {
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
        ).run(nodeMetadataNames: { _ in ["note"] }, report: { _ in })
    }

    @Test func `if the target backend fails to open, another backend can use the directory`() throws {
        let world = try ConversionWorld()
        #expect(code { try convertIntoNone(world, type: "other") } == .invalid)
        #expect(!world.has(DataDirectory.convertingFileName, in: world.new.path))
        #expect(try world.convert().records == 20)
    }

    @Test func `a backend that fails to open leaves an interrupted conversion unchanged`() throws {
        let world = try ConversionWorld()
        world.newBackend.altering = { if case .metadata = $0 { nil } else { $0 } }
        #expect(code { try world.convert() } == .damaged)
        #expect(code { try convertIntoNone(world, type: "new") } == .invalid)
        #expect(world.has(DataDirectory.convertingFileName, in: world.new.path))
        #expect(code { try world.convert(to: "other") } == .foreign)
    }

    @Test func `the error names the conversion's target even after the target was deleted`() throws {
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

    @Test func `records cannot be read from the directory of a volatile backend`() throws {
        let place = try TestDirectory(isCreated: false)
        try DataDirectory(path: place.path, backendType: "memory").release()
        let stored = FakeBackendContent(durable: false)
        let source = StorageConversion.Place(path: place.path, type: "memory") { _ throws(StorageError) in stored.open()
        }
        #expect(code { try source.records(ConversionWorld.partitions) { _ in } } == .unsupported)
    }

    @Test func `after any interruption, at most one directory opens and a retry finishes the conversion`() throws {
        var calls = 0
        var (wasWhole, handedOver) = (false, 0)
        while !wasWhole {
            let world = try ConversionWorld()
            let before = try world.content(world.old.path, "old", world.oldBackend)
            let disk = FailingDisk(after: calls)
            do { try world.convert(disk: disk) } catch { #expect(disk.hasFailed, "\(error)") }
            wasWhole = !disk.hasFailed
            let isGivenUp = world.has(DataDirectory.convertedFileName, in: world.old.path)
            let isTaken = world.has(DataDirectory.backendMarkerName, in: world.new.path)
            #expect(opens(world.old.path, "old") == !isGivenUp, "after \(calls) calls")
            if world.has(DataDirectory.convertingFileName, in: world.new.path) {
                #expect(opens(world.new.path, "new") == isTaken, "after \(calls) calls")
                #expect(!isTaken || isGivenUp)
            }
            if isGivenUp, !wasWhole, world.has(DataDirectory.convertingFileName, in: world.new.path) {
                handedOver += 1
                try checkOnlyTheSame(world)
            }
            if !wasWhole, !isGivenUp || world.has(DataDirectory.convertingFileName, in: world.new.path) {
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

    @Test func `a leftover conversion marker no longer applies once its data is set aside`() throws {
        let world = try ConversionWorld()
        try world.convert()
        // The state is as if the process had crashed before the last removal.
        let identity = try DataDirectory.readMarker("\(world.new.path)/.kv/backend", SystemDisk()).identity
        let note = "\(identity) 1 old new \(ConversionWorld.partitions)"
        try world.write(note, DataDirectory.convertingFileName, in: world.new.path)
        try DataDirectory.setAside(world.new.path)
        #expect(code { try world.convert() } == .foreign)
        let begun = try DataDirectory(path: world.new.path, backendType: "other")
        defer { begun.release() }
        #expect(begun.identity != identity)
    }

    @Test func `metadata that reads back incorrectly aborts the conversion`() throws {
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
