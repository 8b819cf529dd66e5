import KVProtocols
import Synchronization
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

@Suite struct UnreadableJournalTests {
    @Test(arguments: [0, SegmentHeader.length])
    func `an unreadable journal block is corruption`(offset: Int) throws {
        let fixture = try BitRotTests.Fixture()
        let path = try #require(fixture.image.names.keys.filter { $0.contains("/segment-") }.max())
        let file = try #require(fixture.image.id(of: path))
        let disk = SimulatedDisk(fixture.image)
        disk.state.withLock { $0.unreadable = (file, offset) }
        let error = #expect(throws: StorageError.self) {
            _ = try CrashChecker.open(disk, fixture.world.backend.reopened(), EventQueue())
        }
        #expect(error?.code == .damaged)
    }
}
