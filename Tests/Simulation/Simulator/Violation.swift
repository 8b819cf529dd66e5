/// Something that must never be, and was.
public struct Violation: Hashable, Sendable, CustomStringConvertible {
    /// What the store promises, and a simulation watches.
    public enum Property: String, Hashable, Sendable, CaseIterable {
        /// The answers about each key have an order that explains them all.
        case linearizability
        /// Versions grow in real time, and each is what its write made of the one before.
        case versions
        /// Acknowledged or shown records are on the disks of a write quorum of every member set in force; what a member
        /// claims to hold, or promises, is on its own disk.
        case durability
        /// Every operation is answered once; what was refused leaves no trace; reads are never unknown.
        case outcomes
        /// No ballot leads twice, and at most one node leads under one.
        case ballots
        /// Members tell the truth about their content.
        case digests
        /// Watchers hear of chosen records only, in order, and of every one, or that some are lost.
        case watching
        /// A leader's internal state is consistent after every step.
        case invariants
        /// When faults end, all members converge to the same, undamaged records, and other nodes to none.
        case convergence
        /// When faults end, there is a leader, moves end, and operations are answered within a limit.
        case liveness
        /// The reported health, and a recovery's statement about loss, are true.
        case health

        /// Whether it concerns what was answered, rather than whether anything is.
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
