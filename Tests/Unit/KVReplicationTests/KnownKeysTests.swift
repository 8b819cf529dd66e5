import KVProtocols
import Testing

@testable import KVReplication

@Suite struct KnownKeysTests {
    @Test(arguments: [false, true]) func aCorruptKeyIsUnknownUntilItIsResynced(completes: Bool) {
        var keys = KnownKeys()
        keys.insert(x)
        keys.markCorrupt(x)
        if completes { keys.markComplete() }
        #expect(keys.contains(x) == false)
        #expect(keys.contains(y) == completes)
        #expect(keys.corruptCount == 1)
        keys.insert(x)
        #expect(keys.contains(x))
        #expect(keys.corruptCount == 0)
        #expect(keys.checkInvariants() == [])
    }
}
