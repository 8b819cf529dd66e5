import Testing

@testable import KVRedisExecutor
@testable import KVRedisServer

@Suite struct AdvertisedMasterTests {
    /// A capital letter is a listener on the leader's node.
    private func listeners(_ letters: String) -> [ListenerAddress] {
        letters.map { ListenerAddress(address: $0.lowercased(), isOnLeaderNode: $0.isUppercase) }
    }

    @Test func `a failover is announced once, when the new leader's listener is known`() {
        var master = AdvertisedMaster(ownAddress: "b")
        let changes = ["Abc", "", "b", "bC", "bC"].map { master.update(listeners($0), now: 0) }
        #expect(changes == [nil, nil, nil, .init(old: "a", new: "c"), nil])
        #expect(master.addressToAdvertise() == "c")
    }

    @Test(arguments: [false, true]) func `a failed poll is announced only if a client was given the wrong master`(
        isAsked: Bool
    ) {
        var master = AdvertisedMaster(ownAddress: "b")
        #expect(["Ab", ""].map { master.update(listeners($0), now: 0) } == [nil, nil])
        if isAsked { #expect(master.addressToAdvertise() == "b") }
        #expect(master.update(listeners("Ab"), now: 0) == (isAsked ? .init(old: "b", new: "a") : nil))
    }

    @Test func `listeners agree on a master if the leader's node has no listener`() {
        var master = AdvertisedMaster(ownAddress: "c")
        #expect([0, 1_000].map { master.update(listeners("cab"), now: $0) } == [nil, nil])
        #expect(master.addressToAdvertise() == "a")
        #expect(master.update(listeners("cb"), now: 2_000) == .init(old: "a", new: "b"))
    }
}
