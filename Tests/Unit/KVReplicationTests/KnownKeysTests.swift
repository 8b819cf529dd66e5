import KVProtocols
import Testing

@testable import KVReplication

@Suite struct KnownKeysTests {
    @Test(arguments: [false, true]) func aCorruptKeyIsUnknownUntilItIsLearnedAgain(completes: Bool) {
        var keys = KnownKeys()
        keys.insert(x)
        keys.markDamaged(x)
        if completes { keys.complete() }
        #expect(keys.contains(x) == false)
        #expect(keys.contains(y) == completes)
        #expect(keys.damagedCount == 1)
        keys.insert(x)
        #expect(keys.contains(x))
        #expect(keys.damagedCount == 0)
        #expect(keys.checkInvariants() == [])
    }
}
