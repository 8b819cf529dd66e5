#!/usr/bin/env python3
"""A process on a copy of a data directory does not displace the running node, and rollbacks are still detected.

    copies.py SEEDS [FIRST] [BREAK=RULE]

One node, its copies, the controller and one peer. A copy advertises the node's address or its own. Time passes in
heartbeat intervals, and the heartbeats of any process can arrive late, even after it has exited.

wait        the controller accepts a higher boot counter immediately
takeover    a new controller accepts the first process that it hears
refuse      a directory that lacks writes may vote while the controller waits for the owner
interleave  any heartbeat that arrives during the wait proves a copy
sticky      a rejected copy is judged again by later heartbeats
linked      the peer accepts a higher boot counter while it is connected to the node's address
process     the peer accepts another process with the boot counter of the one that it is connected to
reached     the peer remembers the boot counter of a caller that it never reached
"""

import dataclasses
import itertools
import sys
import typing

import seeds
from random_walk import RandomWalk

WAIT = 3
HOME = 0


class Directory(typing.NamedTuple):
    boot: int
    position: int


@dataclasses.dataclass(eq=False)
class Process:
    disk: Directory
    address: int
    is_reachable: bool
    """Whether its address leads to it."""
    shown: int
    """The position in its heartbeats: the one found at startup, until it is welcomed."""
    started: int
    ended: float = float("inf")
    is_confirmed: bool = False
    is_refused: bool = False
    is_copy: bool = False


class Heartbeat(typing.NamedTuple):
    process: Process
    position: int
    is_confirmed: bool
    is_copy: bool
    sent: int


class Copies(RandomWalk):
    rules = ("wait", "takeover", "refuse", "interleave", "sticky", "linked", "process", "reached")
    steps = 400

    def __init__(self, seed, broken=()):
        super().__init__(seed, broken)
        self.clock = itertools.count(1)
        self.owner = self.home = Process(Directory(1, 1), HOME, True, 1, 0, is_confirmed=True)
        self.running, self.late, self.backup = [self.home], [], self.home.disk
        self.known, self.address = self.home.disk, HOME
        self.now, self.heard_at, self.report, self.rival = 0, 0, None, None
        self.is_cut, self.silent_at = False, -WAIT
        self.link, self.confirmed, self.highest = None, 1, 1
        self.actions = {self.tick: 10, self.heartbeat: 16, self.deliver: 3, self.write: 1, self.back_up: 2}
        self.actions |= {self.crash: 2, self.restart: 4, self.clone: 2, self.take_over: 1, self.cut: 1}
        self.actions |= {self.call: 5, self.dial: 5, self.disconnect: 1}

    def tick(self):
        self.now += 1
        if self.owner in self.running and not self.is_cut:
            self.send(self.owner)
        else:
            self.silent_at = self.now

    def write(self):
        if self.owner in self.running:
            self.owner.disk = self.owner.disk._replace(position=self.owner.disk.position + 1)
            self.owner.shown = self.owner.disk.position

    def back_up(self):
        self.backup = self.owner.disk

    def start(self, disk, address, is_reachable):
        process = Process(
            Directory(disk.boot + 1, disk.position + 1), address, is_reachable, disk.position, next(self.clock)
        )
        self.history.append(f"process {process.started} starts at address {address} from {disk}")
        self.running.append(process)
        self.send(process)
        return process

    def restart(self):
        if self.home not in self.running:
            self.home = self.start(self.backup if self.random.random() < 0.2 else self.home.disk, HOME, True)

    def clone(self):
        is_moved = self.random.random() < 0.5
        self.start(self.backup, next(self.clock) if is_moved else HOME, is_moved)

    def crash(self):
        if self.running:
            process = self.running.pop(self.random.randrange(len(self.running)))
            process.ended = next(self.clock)
            self.link = None if self.link is process else self.link

    def cut(self):
        self.is_cut = not self.is_cut and self.random.random() < 0.5

    def take_over(self):
        self.heard_at, self.report, self.rival = self.now, None, None

    def describe(self, process):
        return Heartbeat(process, process.shown, process.is_confirmed, process.is_copy, next(self.clock))

    def heartbeat(self):
        if self.running:
            process = self.random.choice(self.running)
            if self.random.random() < 0.2:
                self.late.append(self.describe(process))
            else:
                self.send(process)

    def deliver(self):
        """Nobody reads the response. Only the owner's late heartbeats can be mistaken for a sign of life."""
        if not self.late:
            return
        heartbeat = self.late.pop(self.random.randrange(len(self.late)))
        if heartbeat.process is self.owner and heartbeat.is_confirmed and heartbeat.position >= self.known.position:
            self.heard_at, self.report = self.now, heartbeat

    def send(self, process):
        verdict = self.judge(self.describe(process))
        if verdict == "welcome":
            self.welcome(process)
        elif verdict == "copy" and not process.is_copy:
            self.require(self.owner.ended > process.started, "a successor was rejected as a copy")
            process.is_copy = True
            self.counts["copies rejected"] += 1
        process.is_refused |= verdict in ("refused", "copy")
        self.require(process.is_refused or process.shown >= self.known.position, "a rolled-back directory may vote")

    def welcome(self, process):
        if process is not self.owner:
            self.history.append(f"process {process.started} replaces process {self.owner.started}")
            self.require(not process.is_copy, "a rejected copy was accepted")
            is_serving = self.owner in self.running and self.owner.is_reachable and self.silent_at <= self.now - WAIT
            self.require(not is_serving, "a running node was displaced")
            self.owner, self.address, self.rival = process, process.address, None
            self.link, self.confirmed, self.highest = None, process.disk.boot, process.disk.boot
            self.counts["restarts accepted"] += 1
        process.is_confirmed, process.is_refused, process.shown = True, False, process.disk.position
        self.known, self.heard_at, self.report = process.disk, self.now, self.describe(process)

    def is_rival(self, heartbeat, is_outdated):
        process = heartbeat.process
        if self.now - self.heard_at >= WAIT or (self.report is None and not self.follows("takeover")):
            return False
        if process.disk.boot > self.known.boot and not self.follows("wait"):
            return False
        return process.address != self.address or is_outdated or not heartbeat.is_confirmed

    def judge(self, heartbeat):
        process = heartbeat.process
        if heartbeat.is_copy and self.follows("sticky"):
            return "copy"
        is_outdated = process.disk.boot < self.known.boot or heartbeat.position < self.known.position
        if not self.is_rival(heartbeat, is_outdated):
            return "refused" if is_outdated else "welcome"
        if self.rival is None or self.rival["process"] is not process:
            self.rival = {"process": process, "sent": heartbeat.sent, "report": self.report}
        elif self.report is not self.rival["report"] and self.report is not None:
            is_interleaved = self.rival["sent"] < self.report.sent < heartbeat.sent
            if is_interleaved or not self.follows("interleave"):
                return "copy"
        return "refused" if is_outdated and self.follows("refuse") else "wait"

    def call(self):
        """Any process dials the peer."""
        if not self.running:
            return
        process = self.random.choice(self.running)
        boot = process.disk.boot
        if boot < self.highest or (self.link and boot > self.link.disk.boot and self.follows("linked")):
            return
        if self.link and boot == self.link.disk.boot and process is not self.link and self.follows("process"):
            return
        self.require(not self.link or process is self.link, "a caller displaced the peer's link")
        self.highest = boot

    def dial(self):
        """The peer dials the node's address."""
        process = next((each for each in self.running if each.address == self.address and each.is_reachable), None)
        if process is None or process.is_copy:
            return
        if process.disk.boot < (self.confirmed if self.follows("reached") else self.highest):
            self.require(process.disk.boot < self.confirmed, "the peer rejects the node because of a copy")
            return
        self.link, self.confirmed, self.highest = process, process.disk.boot, process.disk.boot
        process.is_confirmed = True

    def disconnect(self):
        self.link = None


if __name__ == "__main__":
    sys.exit(seeds.main(Copies, sys.argv[1:]))
