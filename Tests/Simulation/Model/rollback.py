#!/usr/bin/env python3
"""Peers detect a restored data directory while no controller is running.

    rollback.py SEEDS [FIRST] [BREAK=RULE]

A journal is a tuple of unique entries. The protocol sees only lengths; the invariants compare contents. An intact node
is never rejected. A node never votes after a rejection, nor if a lost journal entry is known to the peer that it votes
with, or to a peer that has been running since before the node started.

durable      announces positions that are not durable yet
found        compares with the current position instead of the position found at startup
starts       keeps only the latest start, so restarts carry a copy past the remembered position
nonce        does not distinguish two starts that have the same boot counter
incarnation  applies a mark to the new incarnation that a recovery assigned
accepted     votes with a peer before checking the mark that this peer remembers
wait         votes without waiting for the other peers
sticky       forgets the rejection in a restart
store        keeps the marks of peers only in memory
"""

import copy
import dataclasses
import itertools
import sys
import typing

import seeds
from random_walk import RandomWalk
from scripted import Keys


class Mark(typing.NamedTuple):
    incarnation: int
    boot: int
    nonce: int
    journal: tuple


class Start(typing.NamedTuple):
    nonce: int
    found: int


class Directory(typing.NamedTuple):
    incarnation: int
    journal: tuple
    starts: tuple
    """Indexed by the boot counter."""
    marks: dict
    rejected: bool


@dataclasses.dataclass(eq=False)
class Host:
    name: int
    disk: Directory
    backup: Directory | None = None
    up: bool = False
    staged: tuple = ()
    marks: dict = dataclasses.field(default_factory=dict)
    accepted_by: set = dataclasses.field(default_factory=set)
    waiting: bool = True
    rejected: bool = False
    witnesses: set = dataclasses.field(default_factory=set)
    """Peers that have been running since this process started. They respond before the wait times out."""

    def has_lost(self, mark):
        if mark is None or mark.incarnation != self.disk.incarnation:
            return False
        return self.disk.journal[: len(mark.journal)] != mark.journal


class Rollback(RandomWalk):
    rules = ("durable", "found", "starts", "nonce", "incarnation", "accepted", "wait", "sticky", "store")
    steps = 500

    def __init__(self, seed, broken=()):
        super().__init__(seed, broken)
        self.unique = itertools.count(1)
        self.hosts = [Host(name, Directory(0, (), (), {}, False)) for name in range(self.random.choice([3, 3, 4]))]
        self.restored = set()  # Pairs of name and incarnation.
        self.actions = {self.start: 6, self.crash: 2, self.greet: 14, self.time_out: 5, self.vote: 8, self.sync: 5}
        self.actions |= {self.announce: 8, self.back_up: 1, self.restore: 1, self.recover: 1}

    def start(self):
        host = self.random.choice(self.hosts)
        if host.up:
            return
        disk, nonce = host.disk, next(self.unique)
        host.disk = disk._replace(
            journal=(*disk.journal, nonce), starts=(*disk.starts, Start(nonce, len(disk.journal)))
        )
        host.witnesses = {peer.name for peer in self.hosts if peer.up}
        host.up, host.accepted_by, host.waiting = True, set(), self.follows("wait")
        host.marks = dict(disk.marks) if self.follows("store") else {}
        host.rejected = disk.rejected and self.follows("sticky")
        self.history.append(f"{host.name} starts at position {len(disk.journal)}")

    def crash(self):
        host = self.random.choice(self.hosts)
        host.up, host.staged = False, ()
        for peer in self.hosts:
            peer.witnesses.discard(host.name)

    def sync(self):
        host = self.random.choice(self.hosts)
        if host.up:
            host.disk = host.disk._replace(journal=host.disk.journal + host.staged, marks=dict(host.marks))
            host.staged = ()

    def back_up(self):
        host = self.random.choice(self.hosts)
        host.backup = host.disk

    def restore(self):
        host = self.random.choice(self.hosts)
        if not host.up and host.backup:
            host.disk = host.backup
            self.restored.add((host.name, host.disk.incarnation))
            self.history.append(f"{host.name} is restored")

    def recover(self):
        """Copies of the old incarnation need no marks, because the cluster map rules them out."""
        host = self.random.choice(self.hosts)
        if host.up and host.rejected:
            host.disk = host.disk._replace(incarnation=next(self.unique), rejected=False)
            host.rejected, host.backup = False, None
            self.history.append(f"{host.name} gets a new incarnation")

    def contains(self, disk, mark):
        if mark is None or (mark.incarnation != disk.incarnation and self.follows("incarnation")):
            return True
        if mark.boot >= len(disk.starts) or (self.follows("nonce") and disk.starts[mark.boot].nonce != mark.nonce):
            return False
        later = disk.starts[mark.boot + 1 :]
        if not later or not self.follows("found"):
            return len(mark.journal) <= len(disk.journal)
        return len(mark.journal) <= later[0 if self.follows("starts") else -1].found

    def greet(self):
        host, peer = self.random.sample(self.hosts, 2)
        if not (host.up and peer.up) or host.rejected:
            return
        if self.contains(host.disk, peer.marks.get(host.name)):
            host.accepted_by.add(peer.name)
            host.waiting &= len(host.accepted_by) < len(self.hosts) - 1
            return
        self.history.append(f"{peer.name} rejects {host.name}")
        self.require((host.name, host.disk.incarnation) in self.restored, "the directory was never restored")
        self.require(host.has_lost(peer.marks[host.name]), "the directory has lost nothing")
        host.rejected, host.disk = True, host.disk._replace(rejected=True)
        self.counts["rollbacks detected"] += 1

    def time_out(self):
        host = self.random.choice(self.hosts)
        if host.witnesses <= host.accepted_by:
            host.waiting = False

    def talks_to(self, host, peer):
        is_accepted = peer.name in host.accepted_by or not self.follows("accepted")
        return host.up and peer.up and is_accepted and not host.waiting and not host.rejected

    def announce(self):
        host, peer = self.random.sample(self.hosts, 2)
        if self.talks_to(host, peer):
            disk = host.disk
            journal = disk.journal + (() if self.follows("durable") else host.staged)
            peer.marks[host.name] = Mark(disk.incarnation, len(disk.starts) - 1, disk.starts[-1].nonce, journal)

    def vote(self):
        host, peer = self.random.sample(self.hosts, 2)
        if not self.talks_to(host, peer):
            return
        self.history.append(f"{host.name} votes with {peer.name}")
        self.require(not host.disk.rejected, "the node was rejected")
        if (host.name, host.disk.incarnation) in self.restored:
            for name in sorted({peer.name, *host.witnesses}):
                mark = (self.hosts[name].disk.marks | self.hosts[name].marks).get(host.name)
                self.require(not host.has_lost(mark), f"{name} knows of a lost entry")
        host.staged += (next(self.unique),)
        self.counts["votes"] += 1


def undetected_rollback():
    """A restored node votes while the only peer that remembers its position is down."""
    world = Keys()
    world.elect(1, {1, 2, 3})
    world.do(1, "put", "x", 1, {1, 2, 3})
    backup = copy.deepcopy(world.nodes[2])
    world.do(1, "cas", "x", (1, 2), {1, 2})
    world.nodes[2] = backup
    world.elect(3, {2, 3}, above=9)
    world.do(3, "cas", "x", (1, 3), {2, 3})
    return world


if __name__ == "__main__":
    sys.exit(seeds.main(Rollback, sys.argv[1:]))
