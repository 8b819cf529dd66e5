public import KVProtocols

/// The rule by which a node finds the cluster's time, which decides expiry: see "Cluster time" in
/// docs/maintainers/protocol.md. Times are in microseconds.
///
/// The result is an *offset* from the node's boot clock, which cannot be set. A jump of a wall clock therefore has no
/// effect until a round of readings has shown that the median has moved. A reading confines a peer's clock to a range
/// that is as wide as the round trip, and the offset moves only as far as the median's range requires. A delayed
/// message thus makes a reading less useful, but never wrong.
public struct ClusterTime {
    /// This node's clocks, read together.
    public struct Now {
        let boot: Int64
        let wall: Int64

        public init(boot: UInt64, wall: UInt64) { (self.boot, self.wall) = (bounded(boot), bounded(wall)) }

        var wallOffset: Int64 { wall - boot }
    }

    /// The clocks that a node can consult.
    public struct Members {
        /// The connected peers, in a stable order.
        let connected: [NodeID]
        /// The machine of each node, unless every node has its own. The nodes of a machine share a clock.
        let machines: [NodeID: String]
        let me: NodeID
        /// The number of clocks in the cluster, including those that are unreachable.
        public let clockCount: Int

        public init(me: NodeID, connected: [NodeID], machines: [NodeID: String] = [:], clockCount: Int) {
            (self.me, self.connected, self.machines, self.clockCount) = (me, connected, machines, clockCount)
        }
    }

    public typealias Query = (to: NodeID, message: TimeMessage)
    private typealias Offsets = ClosedRange<Int64>

    /// Where the offset comes from.
    private enum Source {
        /// The likelier of two clocks that disagree. It is not passed on to peers.
        case guess
        /// A peer's agreed time, or two clocks that agree.
        case peer
        /// The median of three or more clocks.
        case clocks
    }

    /// A time service may slew a wrong clock, and with it the boot clock, by 8%. That is 160 ms in this interval.
    private static let roundInterval: Int64 = 2_000_000
    /// The minimum time between rounds, and the time after which a round no longer waits for missing readings.
    private static let roundTimeout: Int64 = 250_000
    /// Limits the messages of an idle cluster. Only a round that includes every peer may move the time by more than
    /// `tolerance`.
    private static let peersPerRound = 4
    /// Clocks that differ by no more than this agree.
    package static let tolerance: Int64 = 100_000
    /// How precisely two clocks can be read together.
    public static let precision: Int64 = 1_000

    /// The cluster's time minus the boot clock; `nil` while the node has only its wall clock.
    public private(set) var offset: Int64?
    private var source = Source.guess
    private let lastKnownTime: Int64
    private let lastOffset: Int64?
    /// This node's clocks at the start of the current round.
    private var round: Now
    private var readings: [NodeID: (wall: Offsets, agreed: Offsets?)] = [:]
    private var awaited: Set<NodeID> = []
    private var hasNewReadings = false
    private var omitsPeers = false
    private var nextPeer = 0
    /// Whether the next round begins early, and includes every peer.
    private var needsFullRound = false

    /// - Parameter lastKnownTime: an agreed time from before this node's start, since 1970; 0 if there is none.
    /// - Parameter lastOffset: the agreed offset of an earlier process, unless the machine has restarted since.
    public init(lastKnownTime: UInt64, lastOffset: Int64? = nil, now: Now) {
        self.lastOffset = lastOffset.map { min(max($0, -bounded(.max)), bounded(.max)) }
        self.lastKnownTime = bounded(lastKnownTime)
        round = now
    }

    public var isAgreed: Bool { source != .guess }

    /// Returns the reply to a peer's query.
    public mutating func respond(sentAt: UInt64, hasStepped: Bool, now: Now) -> TimeMessage {
        if hasStepped { needsFullRound = true }
        let agreed: UInt64? = (isAgreed ? offset : lastOffset).map { UInt64(clamping: now.boot + $0) }
        return .reading(queriedAt: sentAt, wall: UInt64(now.wall), agreed: agreed)
    }

    /// Returns the query for a peer that has just connected.
    public mutating func connect(to peer: NodeID, now: Now) -> TimeMessage {
        awaited.insert(peer)
        return .query(sentAt: UInt64(now.boot), hasStepped: false)
    }

    /// Whether `tick` has anything to do.
    public func needsTick(now: Now) -> Bool {
        let age: Int64 = now.boot - round.boot
        return age >= Self.roundInterval
            || age >= Self.roundTimeout && (hasNewReadings || needsFullRound || hasStepped(now))
    }

    /// Concludes a round that is overdue, and begins the next one when it is due.
    public mutating func tick(now: Now, _ members: Members) -> [Query] {
        guard needsTick(now: now) else { return [] }
        if hasNewReadings { conclude(now: now, members) }
        guard needsTick(now: now) else { return [] }
        let query = TimeMessage.query(sentAt: UInt64(now.boot), hasStepped: hasStepped(now))
        var peers: [NodeID] = members.connected
        omitsPeers = peers.count > Self.peersPerRound && isAgreed && !needsFullRound && !hasStepped(now)
        if omitsPeers {
            peers = (0..<Self.peersPerRound).map { peers[(nextPeer + $0) % peers.count] }
            nextPeer = (nextPeer + Self.peersPerRound) % members.connected.count
        }
        (round, readings, awaited, needsFullRound) = (now, [:], Set(peers), false)
        return peers.map { ($0, query) }
    }

    /// Handles the fields of a peer's `reading`.
    public mutating func receive(
        queriedAt: UInt64, wall: UInt64, agreed: UInt64?, from peer: NodeID, now: Now, _ members: Members
    ) {
        // Readings from different rounds must not be combined: one clock may have been wrong then, and another now. A
        // node without an agreed time takes what it gets.
        let sentAt: Int64 = bounded(queriedAt)
        guard sentAt <= now.boot, sentAt >= round.boot || !isAgreed else { return }
        func offsets(_ time: UInt64) -> Offsets { bounded(time) - now.boot...bounded(time) - sentAt }
        readings[peer] = (offsets(wall), agreed.map(offsets))
        awaited.remove(peer)
        hasNewReadings = true
        if awaited.isEmpty || !isAgreed { conclude(now: now, members) }
    }

    private func hasStepped(_ now: Now) -> Bool { abs(now.wallOffset - round.wallOffset) > Self.tolerance }

    private mutating func conclude(now: Now, _ members: Members) {
        hasNewReadings = false
        let own: Int64 = isAgreed ? round.wallOffset : now.wallOffset
        let peers = readings.sorted { $0.key < $1.key }
        var seen: Set<String?> = [members.machines[members.me]]
        let clocks: [Offsets] =
            [own - Self.precision...own + Self.precision]
            + peers.filter { members.machines[$0.key] == nil || seen.insert(members.machines[$0.key]).inserted }
            .map(\.value.wall)
        if clocks.count >= 3 { return move(into: Self.median(of: clocks), own: own, from: .clocks) }
        if source != .clocks, let agreed = peers.lazy.compactMap(\.value.agreed).first {
            move(into: agreed, own: own, from: .peer)
        }
        if !isAgreed, let lastOffset { move(into: lastOffset...lastOffset, own: own, from: .peer) }
        guard clocks.count == 2 else { return }
        // The carried time takes the place of the third clock. It stays as it is, unless both clocks contradict it in
        // the same direction, which one wrong clock cannot cause.
        if isAgreed { return move(into: Self.median(of: clocks), own: own, from: source) }
        guard members.clockCount >= 3 else { return }
        if clocks[1].overlaps(own - Self.tolerance...own + Self.tolerance) {
            return move(into: clocks[0], own: own, from: .peer)
        }
        // A late expiry can be made up for, and an early one cannot. But a clock that shows the past is the wrong one.
        let sorted: [Offsets] = clocks.sorted { $0.lowerBound < $1.lowerBound }
        let likelier: Offsets = sorted.first { now.boot + $0.upperBound >= lastKnownTime } ?? sorted[0]
        move(into: likelier, own: own, from: .guess)
    }

    /// The range of the median. Of an even number of clocks, any time between the middle two is a median.
    private static func median(of clocks: [Offsets]) -> Offsets {
        clocks.map(\.lowerBound).sorted()[(clocks.count - 1) / 2]...clocks.map(\.upperBound).sorted()[clocks.count / 2]
    }

    private mutating func move(into range: Offsets, own: Int64, from newSource: Source) {
        let current: Int64? = isAgreed ? offset : nil
        let start: Int64 = current ?? (range.contains(own) ? own : (range.lowerBound + range.upperBound) / 2)
        var target: Int64 = min(max(start, range.lowerBound), range.upperBound)
        if let current, omitsPeers, abs(target - current) > Self.tolerance { return needsFullRound = true }
        // If the node's own clock is as good as the readings, it is the more precise.
        if range.contains(own), abs(own - target) <= Self.tolerance { target = own }
        (offset, source) = (target, newSource)
    }
}

/// Limits a time to about 36,000 years, so that no sum or difference overflows.
private func bounded(_ time: UInt64) -> Int64 { Int64(min(time, 1 << 60)) }
