import KVProtocols
import Testing

/// Code that was written for an earlier release still compiles, with the same meaning.
@Suite struct FormerNamesTests {
    @Test func `the deprecated name Configuration still works for Membership`() {
        let program: any Program = MembershipProgram()
        let isTheSame = program.run()
        #expect(isTheSame)
    }
}

/// Calling deprecated names through this protocol avoids warnings.
private protocol Program {
    func run() -> Bool
}

private struct MembershipProgram: Program {
    @available(*, deprecated)
    func run() -> Bool {
        let configuration = Configuration(initial: [NodeID(1), NodeID(2)])
        var state = PartitionState(configuration: configuration, promised: .zero, purgeEpoch: 3)
        guard state == PartitionState(membership: configuration, promised: .zero, purgeEpoch: 3) else { return false }
        state.configuration = .none
        return state.membership == .none && state.configuration == .none
    }
}
