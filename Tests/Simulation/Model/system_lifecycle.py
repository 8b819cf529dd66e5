#!/usr/bin/env python3
"""Creating the system partition: by `kv controller retire`, and again by each `kv recover`.

    system_lifecycle.py SEEDS [FIRST] [BREAK=RULE]

A commit is one atomic step of a majority, which embedded_controller.py justifies. Recoveries run one at a time and can
be interrupted at any step. No epoch may have two maps, and after a recovery no older controller may commit.

atomic      the retiring controller stores the map and the retired flag separately
stored      it publishes the map before storing it
absent      the initial state overwrites an existing state
generation  the initial state of an earlier system partition is written to a later one
wipe        members keep the state of the earlier system partition
once        members wipe their state whenever they receive the recovery's map
fence       a fenced node still votes in the earlier system partition
off         silent nodes keep running although they could form a majority
everyone    only silent members are stopped, although the partition may have moved to other silent nodes
restored    a restored node's response counts as evidence that the partition has not moved
unfinished  the fence of a recovery whose map is unknown is ignored
"""

import dataclasses
import itertools
import sys
import typing

import seeds
from random_walk import RandomWalk


class System(typing.NamedTuple):
    generation: int
    """The epoch in which this system partition was created."""
    epoch: int
    members: tuple

    def is_majority(self, nodes):
        return 2 * sum(node.name in self.members for node in nodes) > len(self.members)


class Map(typing.NamedTuple):
    epoch: int
    content: int
    system: System


NO_SYSTEM = System(0, 0, ())


@dataclasses.dataclass(eq=False)
class Node:
    name: int
    system: System = NO_SYSTEM
    fence: int = 0
    record: tuple | None = None
    """The version and the map."""
    restored: bool = False
    off: bool = False


class SystemLifecycle(RandomWalk):
    rules = ("atomic", "stored", "absent", "generation", "wipe", "once", "fence", "off", "everyone", "restored")
    rules += ("unfinished",)

    def __init__(self, seed, broken=()):
        super().__init__(seed, broken)
        self.unique = itertools.count(1)
        self.nodes = [Node(name) for name in range(self.random.choice([3, 5, 7]))]
        self.backups = {}
        self.directory, self.is_retired = Map(1, 0, NO_SYSTEM), False
        self.published = {1: self.directory}
        self.initial_states = []
        self.recovered = self.fence = 0
        self.responses = {}
        self.actions = {
            self.run_separate: 2,
            self.deliver: 8,
            self.commit: 12,
            self.back_up: 1,
            self.restore: self.random.choice([0, 0.3, 2]),
        }
        self.actions |= {self.begin_recovery: self.random.choice([0.3, 1]), self.inquire: 3, self.finish_recovery: 2}

    def publish(self, new):
        self.history.append(new)
        self.require(self.published.setdefault(new.epoch, new) == new, "two maps have one epoch")
        self.require(new.epoch >= self.recovered, "a controller from before the recovery is still active")

    def place(self, nodes):
        return tuple(sorted(node.name for node in self.random.sample(nodes, 3 if len(nodes) >= 3 else 1)))

    def run_separate(self):
        if self.is_retired or self.recovered:
            return
        epoch, retires, crashes = self.directory.epoch + 1, self.random.random() < 0.7, self.random.random() < 0.3
        system = self.directory.system
        if retires and system == NO_SYSTEM:
            system = System(epoch, epoch, self.place(self.nodes))
        new = Map(epoch, next(self.unique), system)
        if not crashes or self.follows("stored"):
            self.directory, self.is_retired = new, retires and (not crashes or self.follows("atomic"))
        self.publish(new)
        if retires:
            self.initial_states.append(new)

    def deliver(self):
        sent = self.random.choice(list(self.published.values())[-self.random.choice([1, 4, 100]) :])
        for node in self.some(self.nodes, 0.5):
            if sent.epoch >= node.fence:
                self.adopt(node, sent.system)
                if sent.epoch == node.fence and not self.follows("once"):
                    node.record = None

    def adopt(self, node, system):
        if system.epoch <= node.system.epoch:
            return
        if system.generation != node.system.generation and self.follows("wipe"):
            node.record = None
        node.system = system
        if system.generation == node.fence == self.recovered and node in self.responses:
            node.restored = False

    def voters(self, system):
        """Restored nodes do not vote: see rollback.py."""
        running = [node for node in self.nodes if not node.off and not node.restored]
        return [node for node in running if node.fence <= system.epoch or not self.follows("fence")]

    def commit(self):
        system = self.random.choice(self.nodes).system
        voters = self.some(self.voters(system), 0.85)
        quorum = [node for node in voters if node.system == system and node.name in system.members]
        if not system.is_majority(quorum):
            return
        record = max((node.record for node in quorum if node.record), default=None)
        if record is None or (not self.follows("absent") and self.random.random() < 0.2):
            seed = self.random.choice(self.initial_states)
            if seed.system.epoch != system.epoch and self.follows("generation"):
                return
            new = seed._replace(epoch=seed.epoch + 1, content=next(self.unique))
        else:
            new = record[1]._replace(epoch=record[1].epoch + 1, content=next(self.unique))
            target = System(system.generation, new.epoch, self.place(self.nodes))
            joining = [node for node in voters if node.name in target.members and node.system.epoch < new.epoch]
            if self.random.random() < 0.3 and target.is_majority(joining):
                new, quorum = new._replace(system=target), quorum + joining
        version = next(self.unique)
        for node in quorum:
            self.adopt(node, new.system)
            node.record = (version, new)
        self.publish(new)
        self.counts["commits after a recovery" if self.recovered else "commits"] += 1

    def back_up(self):
        node = self.random.choice(self.nodes)
        self.backups[node] = (node.system, node.fence, node.record)

    def restore(self):
        node = self.random.choice(self.nodes)
        if node in self.backups and not self.fence:
            (node.system, node.fence, node.record), node.restored = self.backups[node], True
            self.responses.pop(node, None)
            self.history.append(f"{node.name} is restored")

    def begin_recovery(self):
        if self.is_retired:
            self.fence, self.responses = 1000 * next(self.unique), {}

    def inquire(self):
        for node in self.some(self.nodes, 0.5):
            if node.fence < self.fence and not node.off:
                self.responses[node] = dataclasses.replace(node)
                node.fence = self.fence

    def must_be_off(self):
        responses = self.responses.values()
        newest = max(response.system for response in responses)
        silent = [node for node in self.nodes if node not in self.responses]
        restored = [response for response in responses if response.restored and self.follows("restored")]
        is_unfinished = self.follows("unfinished") and any(response.fence > newest.epoch for response in responses)
        if newest == NO_SYSTEM or is_unfinished:
            return silent
        if not newest.is_majority(silent + restored) or not self.follows("off"):
            return []
        return [node for node in silent if node.name in newest.members or self.follows("everyone")]

    def finish_recovery(self):
        if not self.fence or not self.responses:
            return
        for node in self.must_be_off():
            node.off = True
        self.history.append(f"recovery from {list(self.responses.values())}")
        self.recovered, self.fence = self.fence, 0
        system = System(self.recovered, self.recovered, self.place(list(self.responses)))
        self.initial_states.append(Map(self.recovered, next(self.unique), system))
        self.publish(self.initial_states[-1])
        self.counts["recoveries"] += 1


class ForgottenMove(SystemLifecycle):
    """Starts in a state that is too rare to find: a restored node has forgotten a move that another member missed."""

    def __init__(self, seed, broken=()):
        super().__init__(seed, broken)
        before, after = Map(2, 0, System(2, 2, (0, 1, 2))), Map(3, 0, System(2, 3, (2, 3, 4)))
        self.nodes = [Node(name, before.system, record=(-1, before), restored=name == 0) for name in (0, 1)]
        self.nodes += [Node(name, after.system, record=(0, after)) for name in (2, 3, 4)]
        self.is_retired, self.initial_states = True, [before]
        self.begin_recovery()


if __name__ == "__main__":
    sys.exit(seeds.main(SystemLifecycle, sys.argv[1:]))
