import KVProtocols
import Testing

@testable import KVReplication

@Suite struct RecentChangesTests {
    @Test(arguments: [0, 1, 4, 40, 128], [4, 480])
    func theLatestChangesAreRetainedAtAnyCapacity(capacity: Int, keyBytes: Int) {
        func change(_ number: Int) -> (key: Key, version: Version) {
            let name = Array("\(number)".utf8)
            let key = Key(unchecked: name + [UInt8](repeating: 0x2D, count: keyBytes - name.count))
            return (key, Version(ballot: .zero, sequence: UInt64(number)))
        }
        let restarted = (1...100).map(change).map { RecentVersions.Entry(key: $0.key, version: $0.version) }
        var (recent, random) = (RecentChanges(capacity: capacity, lastChanges: restarted), SplitMix64(seed: 1))
        for number in 101...500 {
            recent.addChange(change(number).key, from: nil, to: change(number).version)
            if random.below(150) == 0 { recent.setMark(.zero, digest: PartitionDigest()) }
            let oldest = change(number - RecentChanges.minimumRememberedCount + 1)
            #expect(recent.newestVersion(of: oldest.key) == oldest.version, "after change \(number)")
        }
        #expect(recent.newestVersion(of: change(101).key) == nil)
    }
}
