import KVProtocols
import Testing

@testable import KVNode

@Suite struct WatchHubTests {
    @Test(arguments: 0..<40 as Range<UInt64>)
    func `watchers that join, lag and leave get every change once or a reset`(seed: UInt64) {
        let limits = WatchHub.Limits(
            maximumExactFeeds: [1, 3, 128][Int(seed % 3)], maximumQueueBytes: 2_000,
            maximumTotalBytes: seed % 5 == 0 ? 4_000 : 1 << 30,
            catchUpPollsPerLeader: 2, watchersPerTurn: 8)
        let world = WatchWorld(seed: seed, partitions: 4, limits: limits)
        let mayLose = seed % 2 == 1
        if mayLose { world.retention = 12 }
        world.echoes = seed % 4 == 3
        world.isLossy = true
        var away: [WatchWorld.Client] = []
        func name(_ length: Int) -> String { (0..<length).map { _ in "\(world.random.below(3))" }.joined() }
        for prefix in ["", "", "0", "0", "1", "2"] { world.open(prefix) }
        for _ in 0..<500 {
            let partition = world.random.below(4)
            switch world.random.below(50) {
            case 0: world.open(name(world.random.below(3)))
            case 1: world.open(name(2), isKey: true)
            case 2...4:
                guard let id = world.clients.keys.sorted().randomElement(using: &world.random) else { break }
                away.append(world.clients[id]!)
                world.close(away.last!)
            case 5...8:
                guard let client = away.popLast() else { break }
                // A position from before the cluster was restored.
                if mayLose, world.random.below(5) == 0 { client.cursor.versions[partition] = WatchWorld.version(9_999) }
                world.resume(client)
            case 9: world.leaders[partition] = world.random.below(4) == 0 ? nil : world.random.below(3)
            case 10: world.silentUntil[partition] = world.now + world.random.below(500)
            default: for _ in 0..<world.random.below(4) { world.write(name(2 + world.random.below(2))) }
            }
            world.touch(partition)
            world.step()
        }
        world.isLossy = false
        world.leaders = world.leaders.map { $0 ?? 0 }
        away.forEach(world.resume)
        world.run(milliseconds: 10_000)
        #expect(world.problems.isEmpty)
        #expect(world.delivered > 100)
        for client in world.clients.values {
            #expect(world.isCurrent(client), "\(client.id)")
            // Each partition's first position can cause a reset.
            #expect(mayLose || client.resets <= client.scope.partitions(outOf: 4).count)
            world.close(client)
        }
        #expect(world.hub.feedCount == 0 && world.hub.memory.bytes == 0)
    }

    @Test func `polls depend on the number of leaders, not of watchers or partitions`() {
        let counts = [(1, 4), (100, 64)].map { watchers, partitions in
            let world = WatchWorld(seed: 0, partitions: partitions)
            for _ in 0..<watchers { world.open("a") }
            world.run(milliseconds: 1_000)
            let before = world.polls
            world.run(milliseconds: 4_000)
            return world.polls - before
        }
        #expect(counts == [6, 6])
    }

    @Test func `watchers that resume together share polls, and each gets the changes after its own position`() {
        let world = WatchWorld(seed: 0, partitions: 6)
        let clients = (0..<60).map { world.open($0 % 3 == 0 ? "b" : "a") }
        world.open("a")
        world.open("b")
        world.run(milliseconds: 400)
        for parity in 0..<2 {
            for (index, client) in clients.enumerated() where index % 2 == parity { world.close(client) }
            for number in 0..<40 { world.write("\(number < 20 ? "a" : "b")\(number)") }
            world.run(milliseconds: 200)
        }
        let (polls, delivered) = (world.polls, world.delivered)
        // Each of the three leaders has two partitions.
        let distinctPolls = (0..<3).map { leader in
            Set(clients.map { "\($0.scope) \($0.cursor.versions[leader]!) \($0.cursor.versions[leader + 3]!)" }).count
        }
        clients.forEach(world.resume)
        world.run(milliseconds: 200)
        #expect(distinctPolls.contains(4) && world.polls - polls == distinctPolls.reduce(0, +))
        #expect(world.delivered - delivered == 30 * 40 + 30 * 20)
        #expect(clients.allSatisfy { world.isCurrent($0) && $0.resets == 1 } && world.problems.isEmpty)
    }

    @Test func `a new stream begins with its reset`() {
        let world = WatchWorld(seed: 0, partitions: 4)
        let clients = (0..<20).map { _ in world.open("a") }
        world.run(milliseconds: 400)
        #expect(clients.allSatisfy { $0.beganWithReset == true })
    }

    @Test func `a stalled watcher holds bounded memory, delays no other and loses nothing`() {
        let world = WatchWorld(seed: 0, partitions: 4)
        let (stalled, other) = (world.open("a"), world.open("a"))
        world.run(milliseconds: 200)
        stalled.isStalled = true
        for number in 0..<200 {
            world.write("a\(number)", bytes: 100_000)
            world.step()
        }
        world.run(milliseconds: 200)
        #expect(world.isCurrent(other))
        #expect(((4 << 20)..<(5 << 20)).contains(world.hub.memory.bytes))
        stalled.isStalled = false
        world.run(milliseconds: 2_000)
        #expect(world.isCurrent(stalled) && stalled.resets == 1 && world.problems.isEmpty)
    }

    @Test func `only watchers of a partition without a leader are behind`() throws {
        let world = WatchWorld(seed: 0, partitions: 4)
        let (all, one) = (world.open(""), world.open("a", isKey: true))
        let down = (Int(try Key("a").partition(of: 4).rawValue) + 1) % 4
        world.run(milliseconds: 200)
        world.leaders[down] = nil
        world.touch(down)
        world.run(milliseconds: 1_200)
        #expect(all.isBehind && !one.isBehind)
        world.leaders[down] = 0
        world.run(milliseconds: 200)
        #expect(!all.isBehind && all.resets == 1)
    }

    @Test func `many keys share a few feeds that stay within their prefixes`() {
        var random = SplitMix64(seed: 1)
        var feeds: Set<WatchScope> = []
        for number in 0..<400 {
            let key = Array("\(number < 200 ? "services" : "locks")/\(random.next())".utf8)
            let feed = WatchScope(prefix: key, isExactKey: true, includesValues: true).feedScope(
                among: feeds, maximumExactFeeds: 32)
            #expect(key.starts(with: feed.prefix) && feed.prefix.contains(UInt8(ascii: "/")))
            feeds.insert(feed)
        }
        #expect(feeds.count < 64)
    }
}
