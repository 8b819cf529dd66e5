#!/usr/bin/env python3
"""A node that a recovery has dropped does not speak for the cluster, and cannot stop it.

    left_behind.py SEEDS [FIRST] [BREAK=RULE]

Every node has a replica of one partition. A recovery runs on any nodes that share a map, and drops the others, which
the operator stops. They can be started again at any time, and can then run recoveries of their own. recover.py covers
the recovery's move. Here it is one step, and a write is one step too.

vote      a node that knows that it was dropped still acknowledges writes
remember  it forgets that when it restarts
plan      a plan ignores what such a node knows
assume    a plan that claims no loss does not name its assumption about the silent nodes
member    a node also believes a node that its own map does not list
copy      it also believes a process at another address, such as a restored copy of a member
choose    a node that has continued apart is made a new member, without the operator's choice
"""

import dataclasses
import sys

import seeds
from random_walk import RandomWalk


@dataclasses.dataclass(frozen=True)
class Map:
    recoveries: tuple
    members: frozenset
    dropped: frozenset


@dataclasses.dataclass
class Node:
    id: int
    map: Map
    writes: frozenset = frozenset()
    is_up: bool = True
    is_serving: bool = False
    """Whether it has acknowledged a write since it started. A node that was told keeps this with the evidence."""
    witness: int | None = None
    was_told: bool = False
    """The truth, which a broken rule cannot erase."""


class LeftBehind(RandomWalk):
    rules = ("vote", "remember", "plan", "assume", "member", "copy", "choose")
    steps = 80

    def __init__(self, seed, broken=()):
        super().__init__(seed, broken)
        first = Map((), frozenset(range(self.random.randint(2, 4))), frozenset())
        self.nodes = [Node(number, first) for number in first.members]
        self.write_quorum = self.random.randint(1, len(self.nodes))
        self.last_number = len(self.nodes)
        self.acknowledged = {}  # Write -> the recoveries before it.
        self.recovered = []
        self.actions = {self.write: 5, self.restart: 4, self.recover: 2, self.contact: 4, self.drill: 1, self.rejoin: 2}

    def next_number(self):
        self.last_number += 1
        return self.last_number

    def group(self):
        """Some running nodes that have the same map."""
        shared = self.random.choice(self.nodes).map
        return [node for node in self.some(self.nodes) if node.is_up and node.map == shared]

    def pair(self):
        one, other = self.random.sample(self.nodes, 2)
        return (one, other) if one.is_up and other.is_up else (None, None)

    def quorum(self, map):
        return min(self.write_quorum, len(map.members))

    def write(self):
        voters = [node for node in self.group() if node.witness is None or not self.follows("vote")]
        if not voters or len(voters) < self.quorum(voters[0].map):
            return
        self.require(not any(node.was_told for node in voters), "a node acknowledged a write after it was told")
        write = self.next_number()
        self.acknowledged[write] = voters[0].map.recoveries
        for node in voters:
            node.writes, node.is_serving = node.writes | {write}, True

    def restart(self):
        node = self.random.choice(self.nodes)
        node.is_up = True
        if not self.follows("remember"):
            node.witness = None
        if node.witness is None:
            node.is_serving = False

    def recover(self):
        responders = self.group()
        if not responders or len(responders) == len(responders[0].map.members):
            return
        old, ids = responders[0].map, frozenset(node.id for node in responders)
        writes = frozenset().union(*(node.writes for node in responders))
        is_left_behind = any(node.witness is not None for node in responders) and self.follows("plan")
        if len(responders) > len(old.members) - self.quorum(old) and not is_left_behind:
            self.check_claim(responders, writes)
        new = Map((*old.recoveries, self.next_number()), ids, old.dropped | (old.members - ids))
        self.recovered.append(new)
        self.history.append(f"recovery {new.recoveries} continues with {sorted(ids)}")
        for node in self.nodes:
            if node.id in ids:
                node.map, node.writes, node.witness, node.was_told = new, writes, None, False
            elif node.id in old.members:
                node.is_up = False

    def check_claim(self, responders, writes):
        """The plan claims that no acknowledged write is missing."""
        self.counts["plans without loss"] += 1
        self.require(not any(node.was_told for node in responders), "a node that was told claims to lose nothing")
        own = responders[0].map.recoveries
        is_assumption_true = not any(node.id in map.dropped for map in self.recovered for node in responders)
        if is_assumption_true or not self.follows("assume"):
            missing = [
                write
                for write, recoveries in self.acknowledged.items()
                if recoveries[: len(own)] == own and write not in writes
            ]
            self.require(not missing, f"the plan of {[node.id for node in responders]} loses {missing}")

    def contact(self):
        sender, receiver = self.pair()
        if sender is None or receiver.id not in sender.map.dropped:
            return
        if sender.id in receiver.map.members or not self.follows("member"):
            self.require(sender.id not in receiver.map.dropped, f"the dropped node {sender.id} stopped {receiver.id}")
            receiver.witness, receiver.was_told = sender.id, True
            self.history.append(f"{sender.id} tells {receiver.id} that it was dropped")
            self.counts["nodes left behind"] += 1
        else:
            self.counts["continuations that met"] += 1

    def drill(self):
        """A copy of a member's directory is recovered elsewhere, and contacts the nodes that it has dropped."""
        original, receiver = self.pair()
        if original is not None and original.id in receiver.map.members and not self.follows("copy"):
            self.require(original.map != receiver.map, f"a copy of {original.id} stopped {receiver.id}")

    def rejoin(self):
        """A dropped node's heartbeat reaches the controller of the cluster that dropped it."""
        node, host = self.pair()
        if node is None or node.id not in host.map.dropped or host.witness is not None:
            return
        has_recovered = bool(node.map.dropped & host.map.members)
        if has_recovered or node.is_serving:
            self.require(self.follows("choose"), f"{node.id} gave up its continuation without the operator's choice")
            if not has_recovered:
                node.witness, node.was_told = host.id, True
            return
        old, number = host.map, self.next_number()
        peers = [peer for peer in self.nodes if peer.map == old]
        if len(peers) < len(old.members):
            return
        # The move copies the records to a write quorum of the new members.
        new = Map(old.recoveries, old.members | {number}, old.dropped - {node.id})
        writes = frozenset().union(*(peer.writes for peer in peers))
        for peer in peers:
            peer.map, peer.writes = new, writes
        self.nodes[self.nodes.index(node)] = Node(number, new, writes)
        self.history.append(f"{node.id} rejoins as {number}")
        self.counts["nodes rejoined"] += 1


if __name__ == "__main__":
    sys.exit(seeds.main(LeftBehind, sys.argv[1:]))
