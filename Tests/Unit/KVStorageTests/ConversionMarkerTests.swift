import KVProtocols
import KVTestSupport
import Testing

@testable import KVStorage

@Suite struct ConversionMarkerTests {
    @Test func `a conversion marker survives a round trip`() {
        let note = ConversionMarker(
            identity: .max, journalPosition: 12, sourceType: "plugin:tiny", targetType: "lmdb", partitions: 64)
        #expect(ConversionMarker(note.text) == note)
    }

    @Test(arguments: [
        "", "x", "7 1 old new", "7 1 old new 4 5", "7  old new 4", "7 1 old new  4", " 7 1 old new 4", "-7 1 old new 4",
        "7 1 old new many",
        "7 1 old new 4\n",
        "18446744073709551616 1 old new 4",
    ])
    func `a malformed conversion marker is rejected`(text: String) {
        #expect(ConversionMarker(text) == nil)
    }

    @Test func `a corrupt marker stops the completion of a conversion whose source was already retired`()
        throws
    {
        let world = try ConversionWorld()
        try world.convert()
        try world.write("x", DataDirectory.convertingFileName, in: world.new.path)
        let before = world.listing(world.new.path)
        #expect(code { try world.convert() } == .damaged)
        #expect(world.listing(world.new.path) == before)
    }

    @Test func `a conversion leaves another node's directory alone`() throws {
        let (world, other) = (try ConversionWorld(), try ConversionWorld())
        let before = try [world, other].map { try $0.content($0.old.path, "old", $0.oldBackend) }
        let conversion = StorageConversion(
            from: world.place(world.old.path, "old", world.oldBackend),
            to: world.place(other.old.path, "new", other.oldBackend), partitions: ConversionWorld.partitions,
            disk: SystemDisk(), limits: FlushJob.Limits(operations: 6, bytes: 8 << 10))
        let error = #expect(throws: StorageError.self) {
            try conversion.run(nodeMetadataNames: { _ in [] }, report: { _ in })
        }
        #expect(error?.message.contains("already contains a node's data") == true, "\(String(describing: error))")
        #expect(try [world, other].map { try $0.content($0.old.path, "old", $0.oldBackend) } == before)
    }

    @Test(arguments: ["../x", ".kv-old-x/../..", "", "elsewhere", ".kv"])
    func `no files are moved if the set-aside marker is corrupt`(text: String) throws {
        let world = try ConversionWorld()
        try world.write(text, DataDirectory.setAsideMarkerName, in: world.old.path)
        let before = world.listing(world.old.path)
        #expect(code { try DataDirectory.setAside(world.old.path) } == .damaged)
        #expect(code { try DataDirectory(path: world.old.path, backendType: "other").release() } == .damaged)
        #expect(world.listing(world.old.path) == before)
    }
}
