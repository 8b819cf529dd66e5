import KVProtocols
import Testing

/// Programs that were written for an earlier release still compile, and mean the same.
@Suite struct FormerNamesTests {
    @Test func `a membership was called configuration`() {
        let program: any Program = MembershipProgram()
        let isTheSame = program.run()
        #expect(isTheSame)
    }
}

/// Called through this, deprecated names are no warning here.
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
