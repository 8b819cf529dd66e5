/// Collects violations of invariants. Only tests and the simulator check invariants, because a server must not trap on
/// a peer's message.
struct Invariants {
    private(set) var violations: [String] = []

    mutating func require(_ holds: Bool, else violation: @autoclosure () -> String) {
        if !holds { violations.append(violation()) }
    }

    mutating func include(_ found: [String]) {
        if !found.isEmpty { violations += found }
    }
}
