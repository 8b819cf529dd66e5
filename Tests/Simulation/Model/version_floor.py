#!/usr/bin/env python3
"""Versions exceed the original cluster's after a restore, and never go back after `kv recover`.

    version_floor.py SEEDS [FIRST] [BREAK=RULE]

margin     the floor is just above the snapshot, although the original kept running
all        only partitions with keys in the snapshot are raised
elected    the floor is confirmed before the re-election has succeeded
move       a recovery move does not raise the promises
lost       a partition that lost all replicas, and is recovered without a move, does not raise them
ballots    the recovery's epoch exceeds the reported epochs, but not the reported ballots
distance   the recovery's epoch is just above the reported numbers
survivor   no surviving node has seen the floor. This is an assumption: the code does not enforce it, because
           a restore stores the floor in promises only, and not in the cluster map.
"""

import collections
import sys

import seeds
from random_walk import RandomWalk

MARGIN = 10**13
GENERATION = 2 * MARGIN
PARTITIONS = range(2)


def floor_above(counter, now):
    return ((counter + MARGIN) // GENERATION + 1) * GENERATION + min(now, MARGIN - 1)


class VersionFloor(RandomWalk):
    rules = ("margin", "all", "elected", "move", "lost", "ballots", "distance", "survivor")
    steps = 100

    def __init__(self, seed, broken=()):
        super().__init__(seed, broken)
        self.read, self.write = self.random.choice([(2, 2), (1, 3), (3, 1)])
        self.nodes, self.epoch = list(range(1, self.random.randint(3, 6) + 1)), 1
        self.members = [self.random.sample(self.nodes, 3) for _ in PARTITIONS]
        self.promised = collections.defaultdict(lambda: (0, 0))  # By partition and node.
        self.leaders = {}  # Partition and node -> ballot. Deposed leaders stay until they find out.
        self.newest = [(0, 0) for _ in PARTITIONS]
        saved = self.random.choice([1, MARGIN - 1, MARGIN, GENERATION - 1, self.random.randrange(5 * GENERATION)])
        self.original = saved + self.random.randint(0, 9) * 10**12 + self.random.randrange(1000)
        now = self.random.choice([0, 1_800_000_000_000, 2**63])
        self.floor = floor_above(saved, now) if self.follows("margin") else saved + 1
        self.unconfirmed = list(PARTITIONS) if self.follows("all") else [0]
        self.actions = {self.fail_over: 6, self.put: 8, self.restore: self.random.choice([0, 4, 4]), self.recover: 1}

    def collect_votes(self, partition, ballot):
        reached = {ballot[1], *self.some(self.members[partition])}
        voters = [node for node in reached if self.promised[partition, node] <= ballot]
        for node in voters:
            if self.promised[partition, node] < ballot:
                self.leaders.pop((partition, node), None)
            self.promised[partition, node] = ballot
        return len(voters)

    def elect(self, partition, node, seen):
        ballot = (max(seen, self.promised[partition, node][0]) + 1, node)
        if self.collect_votes(partition, ballot) >= self.read:
            self.leaders[partition, node] = ballot

    def fail_over(self):
        partition = self.random.choice(PARTITIONS)
        node, peer = self.random.choices(self.members[partition], k=2)
        self.elect(partition, node, self.promised[partition, peer][0])

    def put(self):
        if not self.leaders:
            return
        (partition, _), ballot = self.random.choice(list(self.leaders.items()))
        if self.collect_votes(partition, ballot) >= self.write:
            self.history.append(f"partition {partition} commits a write under {ballot}")
            self.require(ballot >= self.newest[partition], "versions went back")
            self.require(self.unconfirmed or ballot[0] > self.original, f"the original reached {self.original}")
            self.newest[partition] = ballot

    def restore(self):
        leaders = [(partition, node) for partition, node in self.leaders if partition in self.unconfirmed[:1]]
        if not leaders:
            return
        partition, node = self.random.choice(leaders)
        if self.leaders[partition, node][0] < self.floor:
            self.elect(partition, node, self.floor - 1)
            if self.follows("elected"):
                return
        self.history.append(f"partition {self.unconfirmed.pop(0)} confirms the floor {self.floor}")
        self.counts["floors confirmed"] += 1

    def highest_counter(self, nodes):
        return max(self.promised[partition, node][0] for partition in PARTITIONS for node in nodes)

    def recover(self):
        survivors = self.some(self.nodes, 0.5) or self.nodes[:1]
        reported = max(self.epoch, self.highest_counter(survivors))
        if reported < self.floor <= self.highest_counter(self.nodes) and self.follows("survivor"):
            return
        distance = 10**6 * self.random.randint(1, 10**6) if self.follows("distance") else 1
        self.epoch = (reported if self.follows("ballots") else self.epoch) + distance
        self.history.append(f"nodes {survivors} of {self.nodes} recover {self.members} in epoch {self.epoch}")
        self.nodes = survivors + [max(self.nodes) + 1 + index for index in range(len(self.nodes) - len(survivors))]
        self.leaders = {}
        for partition in PARTITIONS:
            holders = [node for node in self.members[partition] if node in survivors]
            others = [node for node in self.nodes if node not in holders]
            self.members[partition] = holders + self.random.sample(others, 3 - len(holders))
            self.counts["recovery moves" if holders else "partitions lost"] += 1
            if self.follows("move" if holders else "lost"):
                for node in self.members[partition]:
                    self.promised[partition, node] = max(self.promised[partition, node], (self.epoch, 0))


if __name__ == "__main__":
    sys.exit(seeds.main(VersionFloor, sys.argv[1:]))
