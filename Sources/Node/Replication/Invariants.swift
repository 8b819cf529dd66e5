/// Collects violations of the invariants that only tests and the simulator check, because they are costly or a peer's
/// message could break them. Servers check those of `SafetyViolation`.
struct Invariants {
    private(set) var violations: [String] = []

    mutating func require(_ holds: Bool, else violation: @autoclosure () -> String) {
        if !holds { violations.append(violation()) }
    }

    mutating func include(_ found: [String]) {
        if !found.isEmpty { violations += found }
    }
}
