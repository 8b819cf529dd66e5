import KVOperations
import KVProtocols
import KVReplication

@testable import KVNode
@testable import KVSimulator
@testable import KVStorage

/// One wall clock is wrong and jumps, while nodes restart and links fail. Clients write keys with a TTL through every
/// node, and no key may expire more than a second early or late. Times are in simulated microseconds.
final class ClockChecks: @unchecked Sendable {
    private static let bound: UInt64 = 1_000_000
    private static let second: Int64 = 1_000_000
    private static let largeErrors: [Int64] = [7_200, -7_200, 31_536_000, -1_700_000_000].map { $0 * second }

    static var all: [Check] {
        [
            Check("wrong-clock") { try run(0..<24, restartsAll: false) },
            Check("wrong-clock-after-a-blackout") { try run(100..<116, restartsAll: true) },
            Check("corrected-clocks") { for seed: UInt64 in 0..<4 { try run(seed) { $0.correctAllClocks() } } },
            Check("late-write-from-a-wrong-clock") { try run(0) { $0.submitOnceTheTimeIsKnown() } },
        ]
    }

    private let cluster: SimulatedCluster
    private let time: Timeline
    private let wrongHost: NodeHost
    private var isRunning = true
    /// The acknowledged keys, with the true times at which they should expire.
    private var written: [(key: Key, expiresAt: UInt64)] = []
    private var attempts = 0

    private init(_ cluster: SimulatedCluster) {
        self.cluster = cluster
        time = cluster.time
        wrongHost = cluster.time.random.pick(cluster.hosts)
    }

    private static func run(_ seeds: Range<UInt64>, restartsAll: Bool) throws {
        let counts = try seeds.map { try run($0) { $0.runFaults(restartsAll: restartsAll) } }
        for name in ["live keys", "expired keys"] {
            try expect(counts.allSatisfy { $0[name] != nil }, "a run has read no \(name)")
        }
    }

    @discardableResult
    private static func run(_ seed: UInt64, script: (ClockChecks) -> Void) throws -> [String: Int] {
        let result = SimulatedCluster.run(seed: seed) { cluster in
            // The nodes save their time during this.
            cluster.time.run(for: 3_000_000)
            script(ClockChecks(cluster))
            cluster.time.clockErrors = [:]
            cluster.time.run(for: 5_000_000)
        }
        try expect(result.violations.isEmpty, "seed \(seed) violates \(result.violations)")
        return result.counts
    }

    /// - Parameter restartsAll: whether all nodes lose their time together. Two nodes then cannot recognize a clock
    ///   that is only slightly behind.
    private func runFaults(restartsAll: Bool) {
        let errors: [Int64] = Self.largeErrors + [2, 30].map { $0 * Self.second }
        let smallLags: [Int64] = restartsAll ? [] : [-2, -30].map { $0 * Self.second }
        time.every(700_000) { [self] in
            guard isRunning, time.random.chance(0.5) else { return }
            time.clockErrors = [wrongHost.name: time.random.pick(errors + smallLags + [0])]
        }
        time.every(40_000) { [self] in if isRunning { sendRequests(to: time.random.pick(cluster.hosts)) } }
        for _ in 0..<5 {
            let duration: UInt64 = time.duration(300, 2_500)
            if restartsAll {
                for host in cluster.hosts { host.crash(losesPower: true, downFor: time.random.below(duration)) }
            } else {
                injectFault(for: duration)
            }
            time.run(for: duration + 1_500_000) { [self] in checkLeaders() }
        }
        isRunning = false
        time.run(for: 6_000_000)
    }

    private func injectFault(for duration: UInt64) {
        let (host, other) = (time.random.pick(cluster.hosts), time.random.pick(cluster.hosts))
        switch time.random.below(5) {
        case 0: host.crash(losesPower: time.random.chance(0.5), downFor: duration)
        case 1:
            // Clients keep writing through it while it starts, and before it has a link.
            wrongHost.crash(downFor: 1_000)
            for peer in cluster.hosts { cluster.network.cut(from: wrongHost.name, to: peer.name, for: duration) }
        case 2: cluster.network.cut(from: host.name, to: other.name, for: duration)
        case 3:
            cluster.network.impairments[[host.name, other.name]] = .init(delay: time.duration(200, 1_500))
            time.after(duration) { [self] in cluster.network.impairments = [:] }
        default: wrongHost.restartGracefully(downFor: duration)
        }
    }

    /// Returns `false`, so that it can run after every event.
    private func checkLeaders() -> Bool {
        for process in cluster.hosts.compactMap(\.process) where error(of: process) > Self.bound {
            guard
                cluster.scenario.partitionIDs.contains(where: { process.core.replicas[$0]?.machine.isLeading == true })
            else { continue }
            time.fail(.invariants, "\(process.name) leads, and its time is \(error(of: process) / 1_000) ms off")
        }
        return false
    }

    private func error(of process: NodeProcess, expected shift: Int64 = 0) -> UInt64 {
        let shown = Int64(process.exchange.clock.cluster.milliseconds())
        return ((shown - Int64(time.wallMilliseconds)) * 1_000 - shift).magnitude
    }

    /// Writes a new key as a front end does, and reads an earlier one.
    private func sendRequests(to host: NodeHost) {
        guard let process = host.process else { return }
        attempts += 1
        let (key, ttl) = (Key(unchecked: Array("ttl\(attempts)".utf8)), time.duration(2_000, 4_000))
        let (expiresAt, expiry) = (
            time.now + ttl, process.exchange.clock.cluster.expiry(afterMilliseconds: ttl / 1_000)
        )
        // A front end runs on another thread, so the write may reach the core some time later.
        process.after(time.random.pick([0, 0, 100_000])) { [self] in
            submit(.put(key, value: [1], expiresAt: expiry, .none), at: process) { [self] in
                if case .written = $0 { written.append((key, expiresAt)) }
            }
        }
        guard !written.isEmpty else { return }
        let (earlier, sentAt) = (time.random.pick(Array(written.suffix(150))), time.now)
        submit(.get(earlier.key), at: process) { [self] outcome in
            if case .value = outcome {
                time.count("live keys")
                if sentAt > earlier.expiresAt + Self.bound { time.fail(.invariants, "\(earlier.key) expired late") }
            } else if outcome == .absent {
                time.count("expired keys")
                if time.now + Self.bound < earlier.expiresAt { time.fail(.invariants, "\(earlier.key) expired early") }
            }
        }
    }

    private func submit(
        _ operation: Operation, at process: NodeProcess, _ handle: @escaping @Sendable (Outcome) -> Void
    ) {
        let partition: PartitionID = operation.key!.partition(of: cluster.scenario.partitions)
        process.put(
            .operation(partition, operation, deadline: process.deadline(after: 3_000_000)) { handle($0.outcome) })
    }

    /// A front end computes an expiry from the wrong clock of a starting node, and submits the write after a reading.
    private func submitOnceTheTimeIsKnown() {
        time.clockErrors = [wrongHost.name: 7_200 * Self.second]
        wrongHost.crash(downFor: 1_000)
        time.run(for: 5_000_000) { [self] in wrongHost.process != nil }
        guard let process = wrongHost.process, error(of: process) > Self.bound else {
            return time.fail(.invariants, "the node did not start with its wrong clock")
        }
        let expiry: UInt64 = process.exchange.clock.cluster.expiry(afterMilliseconds: 60_000)
        time.run(for: 5_000_000) { [self] in error(of: process) <= Self.bound }
        submit(.put(Key(unchecked: [1]), value: [1], expiresAt: expiry, .none), at: process) { [time] in
            if $0 != .rejected(.electing) { time.fail(.invariants, "a write with a wrong expiry got \($0)") }
        }
        time.run(for: 4_000_000)
    }

    /// The clocks are set one after another, and every node must follow as soon as most of them agree.
    private func correctAllClocks() {
        let shift: Int64 = time.random.pick([3_600, -3_600]) * Self.second
        for (index, host) in cluster.hosts.enumerated() {
            time.clockErrors[host.name] = shift
            time.run(for: Self.bound)
            let expected: Int64 = 2 * (index + 1) > cluster.hosts.count ? shift : 0
            for process in cluster.hosts.compactMap(\.process) where error(of: process, expected: expected) > Self.bound
            {
                time.fail(.invariants, "\(process.name) has the wrong time after \(index + 1) clocks were set")
            }
        }
    }
}
