import KVProtocols
import Testing

@testable import KVReplication
@testable import KVSimulator

/// Nodes that run `ClusterTime` over links with delays. Times are in microseconds.
private struct ClockWorld {
    struct Node {
        var time: ClusterTime
        var uptime: Int64
        var error: Int64 = 0
        var isUp = true
    }

    static let second: Int64 = 1_000_000
    static let epoch: Int64 = 1_700_000_000 * second

    var nodes: [Node] = []
    var machines: [NodeID: String] = [:]
    /// The delay from one node to another.
    var delay: (Int, Int) -> Int64 = { _, _ in 1_000 }
    var cuts: Set<Set<Int>> = []
    private(set) var now: Int64 = 0
    private(set) var messageCount = 0
    private var inFlight: [(due: Int64, from: Int, to: Int, message: TimeMessage)] = []

    init(_ errors: [Int64], machines: [String] = [], down: Set<Int> = [], lastKnownTime: Int64 = 0) {
        self.machines = Dictionary(uniqueKeysWithValues: machines.enumerated().map { (Self.id($0), $1) })
        let unused = ClusterTime(lastKnownTime: 0, now: .init(boot: 0, wall: 0))
        nodes = errors.map { Node(time: unused, uptime: 0, error: $0, isUp: false) }
        for index in nodes.indices where !down.contains(index) { start(index, lastKnownTime: lastKnownTime) }
    }

    static func id(_ index: Int) -> NodeID { NodeID(UInt32(index + 1)) }

    /// How far the node's time is ahead; `nil` while it has only its wall clock.
    func error(of index: Int) -> Int64? { nodes[index].time.offset.map { nodes[index].uptime + $0 - Self.epoch } }

    func isWithin(_ bound: Int64, of expected: Int64 = 0) -> Bool {
        nodes.indices.allSatisfy { !nodes[$0].isUp || error(of: $0).map { abs($0 - expected) <= bound } == true }
    }

    mutating func start(_ index: Int, lastKnownTime: Int64 = 0, lastOffset: Int64? = nil) {
        inFlight.removeAll { $0.from == index || $0.to == index }
        (nodes[index].isUp, nodes[index].uptime) = (true, Int64(index) * 999 * Self.second - now)
        nodes[index].time = ClusterTime(
            lastKnownTime: UInt64(lastKnownTime), lastOffset: lastOffset, now: clocks(index))
        for peer in peers(index) {
            for (from, to) in [(index, peer), (peer, index)] {
                let clocks = clocks(from)
                send(nodes[from].time.connect(to: Self.id(to), now: clocks), from: from, to: to)
            }
        }
    }

    /// Calls `check` after every message and tick.
    mutating func run(for duration: Int64, check: (ClockWorld) -> Void = { _ in }) {
        for tick in stride(from: now + 50_000, through: now + duration, by: 50_000) {
            while let next = inFlight.indices.min(by: { inFlight[$0].due < inFlight[$1].due }),
                inFlight[next].due <= tick
            {
                let (due, from, to, message) = inFlight.remove(at: next)
                now = due
                if peers(to).contains(from), nodes[to].isUp { deliver(message, from: from, to: to) }
                check(self)
            }
            now = tick
            for index in nodes.indices where nodes[index].isUp && nodes[index].time.needsTick(now: clocks(index)) {
                let (clocks, members) = (clocks(index), members(index))
                for query in nodes[index].time.tick(now: clocks, members) {
                    send(query.message, from: index, to: Int(query.to.rawValue) - 1)
                }
            }
            check(self)
        }
    }

    private mutating func deliver(_ message: TimeMessage, from: Int, to: Int) {
        let (clocks, members) = (clocks(to), members(to))
        switch message {
        case .query(let sentAt, let hasStepped):
            send(nodes[to].time.respond(sentAt: sentAt, hasStepped: hasStepped, now: clocks), from: to, to: from)
        case .reading(let queriedAt, let wall, let agreed):
            nodes[to].time.receive(
                queriedAt: queriedAt, wall: wall, agreed: agreed, from: Self.id(from), now: clocks, members)
        }
    }

    private mutating func send(_ message: TimeMessage, from: Int, to: Int) {
        messageCount += 1
        inFlight.append((now + delay(from, to), from, to, message))
    }

    private func clocks(_ index: Int) -> ClusterTime.Now {
        .init(boot: UInt64(nodes[index].uptime + now), wall: UInt64(clamping: Self.epoch + now + nodes[index].error))
    }

    private func peers(_ index: Int) -> [Int] {
        nodes.indices.filter { $0 != index && nodes[$0].isUp && (cuts.isEmpty || !cuts.contains([$0, index])) }
    }

    private func members(_ index: Int) -> ClusterTime.Members {
        .init(
            me: Self.id(index), connected: peers(index).map(Self.id), machines: machines,
            clockCount: machines.isEmpty ? nodes.count : Set(machines.values).count)
    }
}

@Suite struct ClusterTimeTests {
    private static let second = ClockWorld.second
    private static let hour = 3_600 * second
    private static let errors = [2 * second, -2 * second, hour, -hour, -ClockWorld.epoch, 1 << 58]

    @Test(arguments: 0..<60 as Range<UInt64>)
    func `one wrong clock never moves a node's time`(seed: UInt64) {
        var random = KVSimulator.Random(seed: seed)
        let count = random.pick([3, 3, 3, 4, 5, 8])
        var (world, wrong) = (ClockWorld(Array(repeating: 0, count: count)), random.below(count))
        var worst: Int64 = 0
        func check(_ world: ClockWorld) {
            worst = world.nodes.indices.reduce(worst) { max($0, abs(world.error(of: $1) ?? 0)) }
        }
        world.run(for: Self.second)
        for _ in 0..<40 {
            let (node, other) = (random.below(count), random.below(count))
            switch random.below(7) {
            case 0, 1: world.nodes[wrong].error = random.pick(Self.errors + [0])
            case 2:
                // The fault moves on, after the readings that are on their way.
                world.nodes[wrong].error = 0
                world.run(for: 2 * Self.second, check: check)
                wrong = node
            case 3 where world.nodes.allSatisfy(\.isUp): world.nodes[node].isUp = false
            case 3, 4:
                (world.cuts, world.delay) = ([], { _, _ in 20_000 })
                world.start(world.nodes.firstIndex { !$0.isUp } ?? node)
                world.run(for: 100_000, check: check)
            case 5: world.cuts = [[node, other]]
            default:
                let slow = Int64(random.pick([100_000, 900_000, 1_900_000, 5_000_000]))
                world.delay = { from, to in from == node && (to == other || node == other) ? slow : 1_000 }
            }
            world.run(for: Int64(random.pick([50_000, 300_000, 2_500_000])), check: check)
        }
        #expect(worst <= 50_000)
        #expect(world.isWithin(50_000))
    }

    @Test(arguments: [3, 4, 20])
    func `the time follows when all clocks are corrected`(count: Int) {
        var world = ClockWorld(Array(repeating: Self.hour, count: count))
        world.run(for: Self.second)
        #expect(world.isWithin(0, of: Self.hour))
        for index in world.nodes.indices { world.nodes[index].error = 0 }
        world.run(for: 500_000)
        #expect(world.isWithin(0))
    }

    @Test func `a minority of wrong clocks cannot win a round that omits peers`() {
        var world = ClockWorld(Array(repeating: 0, count: 12))
        world.run(for: Self.second)
        for index in 0..<5 { world.nodes[index].error = Self.hour }
        var isRight = true
        world.run(for: 20 * Self.second) { isRight = isRight && $0.isWithin(5_000) }
        #expect(isRight)
    }

    @Test func `an idle node's messages do not grow with the cluster`() {
        var world = ClockWorld(Array(repeating: 0, count: 20))
        world.run(for: Self.second)
        let before = world.messageCount
        world.run(for: 10 * Self.second)
        // In each of five rounds, four queries and four replies.
        #expect(world.messageCount - before == 20 * 5 * 8)
    }

    @Test func `a boot clock that is slewed with its wrong wall clock is corrected by one peer`() {
        var world = ClockWorld([Self.hour, 0, 0])
        world.run(for: Self.second)
        world.nodes[2].isUp = false
        world.delay = { _, _ in 5_000 }
        var isRight = true
        for _ in 0..<1_200 {
            world.nodes[0].error -= 4_000
            world.nodes[0].uptime -= 4_000
            world.run(for: 50_000) { isRight = isRight && $0.isWithin(300_000) }
        }
        #expect(isRight)
    }

    @Test(arguments: errors)
    func `two of three nodes that start together choose the likelier clock`(error: Int64) {
        var world = ClockWorld([error, 0, 0], down: [2], lastKnownTime: ClockWorld.epoch - Self.second)
        world.run(for: Self.second)
        #expect(world.isWithin(5_000) && !world.nodes[0].time.isAgreed)
    }

    @Test(arguments: errors, [0, 1])
    func `a machine that has not restarted carries the time across a restart of all nodes`(error: Int64, keeper: Int) {
        var world = ClockWorld([error, 0, 0], down: [0, 1, 2])
        world.start(keeper, lastOffset: ClockWorld.epoch - Int64(keeper) * 999 * Self.second)
        world.start(1 - keeper)
        world.run(for: 50_000)
        #expect(world.isWithin(5_000) && world.nodes[0].time.isAgreed && world.nodes[1].time.isAgreed)
    }

    @Test func `a cluster of two nodes keeps its wall clocks`() {
        var world = ClockWorld([Self.hour, 0])
        world.run(for: 5 * Self.second)
        #expect(world.error(of: 0) == nil && world.error(of: 1) == nil)
    }

    @Test func `the nodes of one machine count as one clock`() {
        var world = ClockWorld(
            [Self.hour, Self.hour, 0, 0, 0, 0], machines: ["a", "a", "b", "b", "c", "c"], down: [3, 5])
        var isRight = true
        world.run(for: 5 * Self.second) { world in
            isRight = isRight && world.nodes.indices.allSatisfy { abs(world.error(of: $0) ?? 0) <= 5_000 }
        }
        #expect(isRight && world.isWithin(5_000))
    }

    @Test func `extreme numbers from peers neither trap nor move the time`() {
        let numbers: [UInt64] = [0, 1, 1 << 63, .max]
        let now = ClusterTime.Now(boot: 5, wall: 1_000_005)
        let members = ClusterTime.Members(me: NodeID(1), connected: [NodeID(2), NodeID(3)], clockCount: 3)
        for queriedAt in numbers {
            for wall in numbers {
                var time = ClusterTime(lastKnownTime: .max, now: .init(boot: 0, wall: 1_000_000))
                time.receive(queriedAt: queriedAt, wall: wall, agreed: wall, from: NodeID(2), now: now, members)
                _ = time.respond(sentAt: queriedAt, hasStepped: true, now: now)
                time.receive(queriedAt: 0, wall: 1_000_002, agreed: nil, from: NodeID(3), now: now, members)
                #expect(time.offset.map { abs($0 - 1_000_000) <= ClusterTime.precision } == true)
            }
        }
    }
}
