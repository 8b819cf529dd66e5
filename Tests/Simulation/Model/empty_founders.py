#!/usr/bin/env python3
"""Configured nodes that all restart empty create no cluster while a joined node is reaching any of them.

    empty_founders.py SEEDS [FIRST] [BREAK=RULE]

A joined node reaches one configured node at least every GAP heartbeat intervals. Without joined nodes, the founder must
create a cluster, unless `allow_bootstrap` is false. founding.py covers the founder's own crashes and its first map.

wait     the founder does not wait for heartbeats of an existing cluster
last     the wait begins when the founder starts, not when all configured nodes have reported
report   the other configured nodes do not report the heartbeats that they receive
setting  the founder ignores `allow_bootstrap`
"""

import sys

import seeds
from random_walk import RandomWalk

FOUNDER = 0
GAP = 3
WAIT = GAP + 2


class EmptyFounders(RandomWalk):
    rules = ("wait", "last", "report", "setting")
    steps = 80

    def __init__(self, seed, broken=()):
        super().__init__(seed, broken)
        self.nodes = range(self.random.randint(1, 4))
        self.target = self.random.choice([None, *self.nodes])
        self.is_allowed = self.random.random() < 0.8
        self.now, self.started, self.heard = 0, {}, {}
        self.reported, self.earliest, self.is_founded = set(), 0, False
        self.actions = {self.start: 3, self.tick: 6, self.reach: 1, self.report: 4, self.found: 4}

    def start(self):
        node = self.random.choice(self.nodes)
        if node not in self.started:
            self.started[node] = self.now
            self.history.append(f"{node} starts at {self.now}")

    def reach(self):
        if self.target in self.started:
            self.heard[self.target] = self.now

    def tick(self):
        self.now += 1
        if self.now - self.heard.get(self.target, self.started.get(self.target, self.now)) >= GAP:
            self.reach()
        for node in self.started:
            self.report(node)
        is_overdue = len(self.started) == len(self.nodes) and self.now > max(self.started.values()) + WAIT
        if is_overdue and self.target is None and self.is_allowed:
            self.found()
            self.require(self.is_founded, "a first start did not create a cluster")

    def report(self, node=None):
        node = self.random.choice(self.nodes) if node is None else node
        if FOUNDER not in self.started or node not in self.started:
            return
        is_new = node not in self.reported and (self.follows("last") or node == FOUNDER)
        hears_cluster = self.now - self.heard.get(node, -WAIT) < WAIT and self.follows("report")
        if (is_new and self.follows("wait")) or hears_cluster:
            self.earliest = self.now + WAIT
        self.reported.add(node)

    def found(self):
        if self.is_founded or FOUNDER in self.heard or len(self.reported) < len(self.nodes) or self.now < self.earliest:
            return
        if self.is_allowed or not self.follows("setting"):
            self.require(self.target is None, f"a second cluster was created while {self.target} is being reached")
            self.require(self.is_allowed, "a cluster was created although that is forbidden")
            self.is_founded = True
            self.counts["clusters founded"] += 1


if __name__ == "__main__":
    sys.exit(seeds.main(EmptyFounders, sys.argv[1:]))
