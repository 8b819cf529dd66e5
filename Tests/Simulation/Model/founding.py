#!/usr/bin/env python3
"""The first node of the configuration founds at most one cluster, however often it crashes or is wiped.

    founding.py SEEDS [FIRST] [BREAK=RULE]

The founder's controller is in memory, so each attempt has a new cluster ID. A node without a map accepts any ID.

majority  a majority of the configured nodes is enough
others    a majority of the nodes other than the founder is enough
enrolled  a node counts as soon as it reports without a map, before it has stored the new cluster ID
mapless   a node that has a map counts too
join      a node started with --join founds a cluster, taking itself for the only configured node
"""

import sys

import seeds
from random_walk import RandomWalk

FOUNDER = 1


class Founding(RandomWalk):
    rules = ("majority", "others", "enrolled", "mapless", "join")
    steps = 120

    def __init__(self, seed, broken=()):
        super().__init__(seed, broken)
        self.others = list(range(2, self.random.randint(2, 5) + 1))
        self.cluster_of, self.map_of = {}, {}
        self.attempt, self.enrolled, self.joins = 1, set(), False
        self.relayed = []
        self.actions = {self.heartbeat: 16, self.found: 5, self.relay: 3, self.deliver: 3, self.crash: 1, self.wipe: 1}

    def crash(self):
        self.attempt, self.enrolled = self.attempt + 1, set()

    def wipe(self):
        self.crash()
        self.map_of.pop(FOUNDER, None)
        self.joins = self.random.random() < 0.2
        self.history.append("the founder is wiped")

    def heartbeat(self):
        node = self.random.choice(self.others)
        if FOUNDER in self.map_of or self.joins or (node in self.map_of and self.follows("mapless")):
            return
        if self.cluster_of.get(node) == self.attempt or not self.follows("enrolled"):
            self.enrolled.add(node)
        if self.random.random() < 0.7:  # Otherwise the response is lost.
            self.cluster_of[node] = self.attempt

    def has_quorum(self):
        if self.joins:
            return not self.follows("join")
        if not self.follows("majority"):
            return 2 * (len(self.enrolled) + 1) > len(self.others) + 1
        if not self.follows("others"):
            return 2 * len(self.enrolled) > len(self.others)
        return len(self.enrolled) == len(self.others)

    def found(self):
        if FOUNDER not in self.map_of and self.has_quorum():
            self.history.append(f"cluster {self.attempt} is founded with {sorted(self.enrolled)} of {self.others}")
            self.install(FOUNDER, self.attempt)
            self.counts["clusters founded"] += 1

    def relay(self):
        self.relayed += [(self.random.choice(self.others), cluster) for cluster in set(self.map_of.values())]

    def deliver(self):
        if self.relayed:
            node, cluster = self.relayed.pop(self.random.randrange(len(self.relayed)))
            if self.cluster_of.get(node) == cluster:
                self.install(node, cluster)

    def install(self, node, cluster):
        self.map_of[node] = cluster
        self.require(set(self.map_of.values()) == {cluster}, f"nodes have maps of two clusters: {self.map_of}")


if __name__ == "__main__":
    sys.exit(seeds.main(Founding, sys.argv[1:]))
