import KVProtocols
import KVReplication

/// A run of the protocol that is worth reading. Its output is in `Transcripts`.
struct Story: Sendable, CustomStringConvertible {
    let name: String
    /// Describes the point of the story for its reader.
    let about: String
    let play: @Sendable (Recorder) -> Void

    var description: String { name }

    static let all = [election, write, read, lostLeader, memberThatWasAway, move, deposedLeader]

    private static let election = Story(
        name: "an-election",
        about: """
            Nobody leads yet. Node 1 first asks who would promise, which changes nothing, and raises its ballot only then; no
            promise leaves before it is on a disk. Two of three are enough, and as they hold the same, every key is known.
            """
    ) { story in
        story.begin()
        story.wait { story.script.leader != nil }
    }

    private static let write = Story(
        name: "a-write",
        about: """
            One round trip: the others store the record while the leader's own disk works, and each answers when it is durable.
            The client is told when two of three have it.
            """
    ) { story in
        story.begin { $0.elect(within: 100) }
        story.ask(.put(x, "a"), at: 1)
    }

    private static let read = Story(
        name: "a-read",
        about: """
            The leader has the value, and still asks whether the others obey it: had they promised somebody else a higher ballot,
            there could be a newer one. The second read also waits for the write before it.
            """
    ) { story in
        story.begin {
            $0.elect(within: 100)
            $0.ask(.put(x, "a"))
        }
        story.ask(.get(x), at: 1)
        story.settle()
        story.ask(.put(x, "b"), at: 1)
        story.ask(.get(x), at: 1)
    }

    private static let lostLeader = Story(
        name: "a-lost-leader",
        about: """
            The leader dies when only node 3 has its record: no quorum had it, and the client never hears of it. The next leader
            finds it, can't tell whether it was chosen, and writes it again under its own ballot before anybody may read it.
            """
    ) { story in
        story.begin {
            $0.elect(within: 100)
            $0.ask(.put(x, "a"))
        }
        story.cutOff(2)
        story.ask(.put(x, "b"), at: 1)
        story.settle { story.script.record(x, on: 3)?.value == Array("b".utf8) }
        story.crash(1)
        story.settle()
        story.reconnect(2)
        story.tell([2, 3], thatIsLost: 1)
        story.wait { story.script.leader != nil }
        story.ask(.get(x), at: 2)
    }

    private static let memberThatWasAway = Story(
        name: "a-member-that-was-away",
        about: """
            Node 3 missed two writes, and another leader has been elected since, which has nothing left to send again. Its promise
            carries a digest of what it holds; that differs, so both compare the keys that changed last, and it is sent copies.
            """
    ) { story in
        story.begin { script in
            script.elect(within: 100)
            script.ask(.put(x, "a"))
            script.isolate(3)
            script.ask(.put(x, "b"))
            script.ask(.put(y, "c"))
            script.step(NodeID(1), .resign)
            script.elect(within: 2_000)
        }
        story.reconnect(3)
        story.wait { story.script.record(y, on: 3) != nil }
    }

    private static let move = Story(
        name: "a-move",
        about: """
            Node 4 takes the place of node 3. While both sets are in force, a quorum needs two of 1, 2, 4 and two of 1, 2, 3; only
            when node 4 has everything does the controller publish the new set alone, and node 3 drops what it has.
            """
    ) { story in
        story.begin {
            $0.elect(within: 100)
            $0.ask(.put(x, "a"))
        }
        let joint = story.script.machines[NodeID(1)]?.state.membership.moving(to: [1, 2, 4].map { NodeID($0) })
        guard let joint else { return }
        story.publish(joint, to: [1])
        story.settle()
        story.wait { story.script.machines[NodeID(1)]?.lagging == [] }
        story.publish(joint.finishingMove(), to: [1])
        story.skip(milliseconds: 400)
        story.publish(joint.finishingMove(), to: [3])
    }

    private static let deposedLeader = Story(
        name: "a-deposed-leader",
        about: """
            Node 1 was cut off and does not know that node 2 leads. The others refuse its write, as they promised a higher ballot.
            Its client hears that the outcome is unknown: a record on one disk may yet be found by a later leader.
            """
    ) { story in
        story.begin { script in
            script.elect(within: 100)
            script.ask(.put(x, "a"))
            script.isolate(1)
            script.handOver(to: 2)
        }
        story.reconnect(1)
        story.ask(.put(x, "b"), at: 1)
        story.settle()
        story.ask(.get(x), at: 2)
    }
}

extension Script {
    /// Lets time pass until there is a synced leader, and no longer, because rounds are numbered from there.
    fileprivate func elect(within milliseconds: UInt64) {
        let end = now + milliseconds
        while now < end, !machines.values.contains(where: \.isSynced) { run(milliseconds: 20) }
    }
}
