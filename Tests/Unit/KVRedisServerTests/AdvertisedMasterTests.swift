import Testing

@testable import KVRedisExecutor
@testable import KVRedisServer

@Suite struct AdvertisedMasterTests {
    /// A capital letter is a listener on the leader's node.
    private func listeners(_ letters: String) -> [ListenerAddress] {
        letters.map { ListenerAddress(address: $0.lowercased(), isAtLeader: $0.isUppercase) }
    }

    @Test func `a failover is announced once, when the new leader's listener is known`() {
        var master = AdvertisedMaster(own: "b")
        let changes = ["Abc", "", "b", "bC", "bC"].map { master.update(listeners($0), now: 0) }
        #expect(changes == [nil, nil, nil, .init(old: "a", new: "c"), nil])
        #expect(master.name() == "c")
    }

    @Test(arguments: [false, true]) func `a failed poll is announced only if a client was misled`(isAsked: Bool) {
        var master = AdvertisedMaster(own: "b")
        #expect(["Ab", ""].map { master.update(listeners($0), now: 0) } == [nil, nil])
        if isAsked { #expect(master.name() == "b") }
        #expect(master.update(listeners("Ab"), now: 0) == (isAsked ? .init(old: "b", new: "a") : nil))
    }

    @Test func `listeners agree on a master if the leader's node has none`() {
        var master = AdvertisedMaster(own: "c")
        #expect([0, 1_000].map { master.update(listeners("cab"), now: $0) } == [nil, nil])
        #expect(master.name() == "a")
        #expect(master.update(listeners("cb"), now: 2_000) == .init(old: "a", new: "b"))
    }
}
