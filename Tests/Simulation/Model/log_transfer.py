#!/usr/bin/env python3
"""A watch misses no committed change when a new leader inherits its predecessor's change log.

    log_transfer.py SEEDS [FIRST] [BREAK=RULE]

A change is represented by its version, (ballot, sequence). It is committed once a write quorum has stored it, even if
its leader has stepped down by then.

drained    a leader passes on its log while a proposal is in flight
witnesses  one replica that followed no later leader is enough
follow     a replica does not record the leader whose proposal it stores
own        a leader does not record that it follows itself
restart    a restarted replica reports that it followed no leader, instead of its promise
election   a report for an earlier election is accepted
epoch      a log is passed on across more than one membership change (`run` catches this with `MissedLeader`)
adjacent   a log is prepended to one that lacks the new leader's first changes
"""

import dataclasses
import sys

import seeds
from random_walk import RandomWalk

NODES = range(1, 5)
ZERO = (0, 0)


@dataclasses.dataclass
class Leadership:
    ballot: tuple
    epoch: int
    floor: tuple  # The log claims to have every committed change after this version, up to `end`.
    end: tuple
    changes: frozenset = frozenset()
    proposed: int = 0
    is_provisional: bool = True
    is_synced: bool = False
    reports: dict = dataclasses.field(default_factory=dict)
    predecessor: "Leadership | None" = None


@dataclasses.dataclass
class Replica:
    epoch: int = 0
    promised: tuple = ZERO
    followed: tuple = ZERO
    leadership: "Leadership | None" = None
    retired: "Leadership | None" = None


class LogTransfer(RandomWalk):
    rules = ("drained", "witnesses", "follow", "own", "restart", "election", "epoch", "adjacent")

    def __init__(self, seed, broken=()):
        super().__init__(seed, broken)
        self.read, self.write = self.random.choice([(2, 2), (2, 2), (1, 3), (3, 1), (3, 2)])
        self.memberships = [[{1, 2, 3}]]  # By epoch. During a move, the previous members come first.
        self.replicas = {node: Replica() for node in NODES}
        self.messages, self.holders, self.committed, self.responses = [], {}, set(), set()
        self.actions = {self.elect: 5, self.propose: 4, self.deliver: 6, self.watch: 6}
        self.actions |= {self.restart: 1, self.trim: 1, self.move: self.random.choice([0, 4])}

    def reaches(self, nodes, epoch, size):
        return all(len(members.intersection(nodes)) >= size for members in self.memberships[epoch])

    def members(self, epoch):
        return sorted(set().union(*self.memberships[epoch]))

    def leaders(self):
        return self.some([replica.leadership for replica in self.replicas.values() if replica.leadership])

    def send(self, handler, *arguments):
        if self.random.random() < 0.6:
            handler(*arguments)
        else:
            self.messages.append((handler, arguments))

    def deliver(self):
        if self.messages:
            handler, arguments = self.random.choice(self.messages[-8:])  # It may be delivered again, or never.
            handler(*arguments)

    def admits(self, replica, leader):
        if leader.epoch < replica.epoch or leader.ballot < replica.promised:
            return False
        old = replica.leadership
        if old and old is not leader:
            replica.leadership = None
            if not old.is_provisional and (old.end[1] == old.proposed or not self.follows("drained")):
                replica.retired = old
        replica.epoch, replica.promised = leader.epoch, leader.ballot
        return True

    def follow(self, replica, ballot):
        if ballot > replica.followed:
            replica.followed, replica.retired = ballot, None

    def elect(self):
        node = self.random.choice(NODES)
        replica = self.replicas[node]
        epoch = self.random.choice([replica.epoch, len(self.memberships) - 1])
        if node not in self.members(epoch):
            return
        ballot = (max(replica.promised, self.replicas[self.random.choice(NODES)].promised)[0] + 1, node)
        self.campaign(ballot, epoch, sorted({node, *self.some(self.members(epoch))}))

    def campaign(self, ballot, epoch, reached):
        replica = self.replicas[ballot[1]]
        leader = Leadership(ballot, epoch, floor=(ballot, 0), end=(ballot, 0))
        voters = [voter for voter in reached if self.promise(voter, leader)]
        self.messages.append((self.promise, (self.random.choice(self.members(epoch)), leader)))
        if self.reaches(voters, epoch, self.read):
            self.history.append(f"{ballot} is elected by {voters} of {self.memberships[epoch]} in epoch {epoch}")
            replica.leadership, leader.is_synced = leader, self.reaches(voters, epoch, self.write)
            if self.follows("own"):
                self.follow(replica, ballot)
            self.inherit(leader)

    def promise(self, node, leader):
        replica = self.replicas[node]
        if not self.admits(replica, leader):
            return False
        log = replica.retired
        if log and replica.epoch - log.epoch > 1 and self.follows("epoch"):
            log = None
        self.send(self.receive_report, leader, node, replica.followed, log)
        return True

    def is_leading(self, leader):
        return self.replicas[leader.ballot[1]].leadership is leader

    def receive_report(self, leader, node, followed, log):
        if not self.follows("election"):
            leader = self.replicas[leader.ballot[1]].leadership or leader
        leader.reports[node] = min(followed, leader.reports.get(node, followed))
        if log and log.ballot < leader.ballot and (not leader.predecessor or log.end > leader.predecessor.end):
            leader.predecessor = log
        self.inherit(leader)

    def inherit(self, leader):
        log = leader.predecessor
        if not log or not self.is_leading(leader):
            return
        witnesses = [node for node, followed in leader.reports.items() if followed <= log.ballot]
        if not self.reaches(witnesses, leader.epoch, 3 - self.write + 1 if self.follows("witnesses") else 1):
            return
        leader.is_provisional, leader.predecessor = False, None
        if log.floor < leader.floor and (leader.floor <= (leader.ballot, 0) or not self.follows("adjacent")):
            self.history.append(f"{leader.ballot} inherits from {log.ballot} with witnesses {witnesses}")
            leader.floor, leader.changes = log.floor, leader.changes | log.changes
            self.counts["logs inherited"] += 1

    def propose(self):
        for leader in self.leaders():
            leader.proposed += 1
            for node in self.members(leader.epoch):
                self.send(self.accept, node, leader, (leader.ballot, leader.proposed))

    def accept(self, node, leader, version):
        if not self.admits(self.replicas[node], leader):
            return
        if node != leader.ballot[1] and self.follows("follow"):
            self.follow(self.replicas[node], leader.ballot)
        self.holders.setdefault(version, set()).add(node)
        if version not in self.committed and self.reaches(self.holders[version], leader.epoch, self.write):
            self.history.append(f"{version} is committed by {sorted(self.holders[version])}")
            self.committed.add(version)
            for floor, end in self.responses:
                self.require(not floor < version <= end, "a watch has already passed this version")
        while self.is_leading(leader) and (leader.ballot, leader.end[1] + 1) in self.committed:
            leader.end = (leader.ballot, leader.end[1] + 1)
            leader.changes |= {leader.end}

    def watch(self):
        for leader in self.leaders():
            if leader.is_synced:
                leader.is_provisional = False
                wrong = leader.changes ^ {version for version in self.committed if leader.floor < version <= leader.end}
                self.require(not wrong, f"the log of {leader.ballot} is wrong about {sorted(wrong)}")
                self.responses.add((leader.floor, leader.end))

    def trim(self):
        for leader in self.leaders():
            leader.floor = min(leader.changes, default=leader.floor)
            leader.changes -= {leader.floor}

    def restart(self):
        node = self.random.choice(NODES)
        old = self.replicas[node]
        self.replicas[node] = Replica(old.epoch, old.promised, old.promised if self.follows("restart") else ZERO)
        self.history.append(f"node {node} restarts")

    def move(self):
        epoch, current = len(self.memberships) - 1, self.memberships[-1]
        if len(current) == 2 and any(leader.epoch == epoch and leader.is_synced for leader in self.leaders()):
            self.memberships.append(current[1:])
        elif len(current) == 1 or self.random.random() < 0.1:  # Starts, redirects or reverts a move.
            target = set(self.random.sample(NODES, 3))
            self.memberships.append([target] if target == current[0] else [current[0], target])


class MissedLeader(LogTransfer):
    """Starts after a move, with two replicas that never followed the last writer. Random steps rarely get there."""

    steps = 40

    def __init__(self, seed, broken=()):
        super().__init__(seed, broken)
        self.read = self.write = 2
        self.campaign((1, 1), 0, [1, 2])
        self.replicas[1].leadership.is_provisional = False
        self.campaign((2, 2), 0, [2, 3])
        writer = self.replicas[2].leadership
        writer.proposed = 1
        for node in (2, 3):
            self.accept(node, writer, (writer.ballot, 1))
        self.memberships += [[{1, 2, 3}, {1, 2, 4}], [{1, 2, 4}]]
        self.campaign((3, 2), 1, [2, 3, 4])


if __name__ == "__main__":
    sys.exit(seeds.main(LogTransfer, sys.argv[1:]))
