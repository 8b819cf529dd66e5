public import KVProtocols

/// A replica group of real state machines in one thread. The network, disks, clocks, controller and clients are
/// simulated. All randomness comes from one seed, so the same seed gives the same run, bit for bit, in every process.
///
/// A run has two phases. In the fault phase, every permitted fault is injected. In the calm phase, within a bounded
/// time, there must be a synced leader, all members must hold the same records, and operations must get responses.
public struct Simulation {
    public struct Options: Sendable {
        public var weather = FaultProfile.swarm
        /// The number of client operations in the fault phase; `nil` for the profile's default.
        public var operations: Int?
        /// `nil` lets the seed choose.
        public var policy: ReplicationPolicy?
        /// The number of most recent events to keep as text; 0 keeps none and is much faster.
        public var storyLength = 0
        /// The time limit for recovery in the calm phase, in milliseconds.
        public var calmBound: UInt64 = 60_000
        public var faults = true
        public var mode = Mode.liveness

        public init() {}
    }

    public enum Mode: String, CaseIterable, Sendable {
        /// Stops after the fault phase, and checks only the responses so far.
        case safety
        /// Continues into the calm phase, in which the group must recover.
        case liveness
    }

    /// The result of a run.
    public struct Report: Sendable {
        public var seed: UInt64
        /// The violations found; empty if the run passed.
        public var violations: [Violation] = []
        /// A hash of everything that happened.
        public var hash: UInt64 = 0
        public var metrics = Metrics()
        public var story: [String] = []
        public var history: [Call] = []

        /// The output of a failed test: the violations, and the events that led to them.
        public var description: String {
            guard !violations.isEmpty else { return "seed \(seed): all is well" }
            return (["seed \(seed):"] + violations.map(\.description) + ["", "The last events:"] + story)
                .joined(separator: "\n")
        }
    }

    public let seed: UInt64
    public let options: Options

    public init(seed: UInt64, options: Options = Options()) {
        self.seed = seed
        self.options = options
    }

    /// Runs once. A failed run is repeated with its event trace recorded.
    public func run() -> Report {
        let report = World(seed: seed, options: options).run()
        guard !report.violations.isEmpty, options.storyLength == 0 else { return report }
        var options = options
        options.storyLength = 400
        return World(seed: seed, options: options).run()
    }
}

/// The statistics of a run.
public struct Metrics: Sendable {
    public var events = 0
    /// The number of operations that were invoked, and their outcomes.
    public var operations = 0
    public var responded = 0
    public var unknown = 0
    public var rejected = 0
    public var elections = 0
    public var purges = 0
    public var rememberships = 0
    /// The number of changes reported to watchers, and how often a watcher missed some.
    public var changes = 0
    public var lostChanges = 0
    /// Faults by kind, in the order of `Fault.allCases`.
    public var faults = [Int](repeating: 0, count: Fault.allCases.count)
    /// Keys whose history was too long to search.
    public var undecided = 0
    /// Microseconds of simulated time.
    public var simulated: UInt64 = 0
    /// Milliseconds in the calm phase until the group had recovered.
    public var healing: UInt64 = 0

    public init() {}

    public mutating func add(_ other: Metrics) {
        events += other.events
        operations += other.operations
        responded += other.responded
        unknown += other.unknown
        rejected += other.rejected
        elections += other.elections
        purges += other.purges
        rememberships += other.rememberships
        changes += other.changes
        lostChanges += other.lostChanges
        for index in faults.indices { faults[index] += other.faults[index] }
        undecided += other.undecided
        simulated += other.simulated
        healing = max(healing, other.healing)
    }
}
