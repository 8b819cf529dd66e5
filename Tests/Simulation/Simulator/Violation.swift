/// A violation of a property that must always hold.
public struct Violation: Hashable, Sendable, CustomStringConvertible {
    /// The store's guarantees, which a simulation checks.
    public enum Property: String, Hashable, Sendable, CaseIterable {
        /// The responses for each key have an order that explains them all.
        case linearizability
        /// Versions grow in real time, and each one is the result of applying its write to the previous one.
        case versions
        /// Records that were acknowledged or returned are on the disks of a write quorum of every active member set.
        /// The records that a member claims to hold, and its promises, are on its own disk.
        case durability
        /// Every operation gets one response, a rejected operation leaves no trace, and a read's outcome is never
        /// unknown.
        case outcomes
        /// No ballot leads twice, and at most one node leads under one.
        case ballots
        /// Members report their content accurately.
        case digests
        /// Watchers receive only chosen records, in order. They receive every one, or a notice that some were missed.
        case watching
        /// A leader's internal state is consistent after every step.
        case invariants
        /// None of the checks that servers run fails.
        case safetyChecks
        /// When faults end, all members converge to the same intact records, and other nodes to none.
        case convergence
        /// When faults end, there is a leader, moves finish, and operations get responses within a time limit.
        case liveness
        /// The reported health, and a recovery's statement about loss, are true.
        case health

        /// Whether the property concerns the correctness of responses, rather than progress.
        public var isSafety: Bool { self != .liveness && self != .convergence }
    }

    public let property: Property
    public let text: String

    public init(_ property: Property, _ text: String) {
        self.property = property
        self.text = text
    }

    public var description: String { "\(property.rawValue): \(text)" }
}
