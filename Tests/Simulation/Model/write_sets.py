#!/usr/bin/env python3
"""A Redis command that is too large for one transaction: staged in parts, committed by a marker, and then applied.

The store is linearizable. A transaction with an unknown outcome may take effect at any later time, and a read of the
replica may return any earlier record. The model checks that a command runs at most once and on the current values,
and that the stored records together with the marked parts always equal the result of the commands.

It tolerates one wrong read: of a reverted record that expires, like the true one, before it is compared.

    write_sets.py SEEDS [FIRST] [BREAK=RULE]

    fence     the reads are compared before the root is marked
    validate  the reads are not compared
    expired   a record that has expired since it was read is not compared at all
    finish    commands run although the root has a marker
    record    the deduplication record is applied with the other writes
    supersede on a full disk, a command writes a pending key without noting that in the marker
    skip      a step also applies its superseded writes
    rewrite   on a full disk, a command that writes leaves the marker's version unchanged
"""

import itertools
import sys
from typing import NamedTuple

import seeds
from random_walk import RandomWalk

KEYS = ("a", "b", "c")
NEVER = 10**9


class Value(NamedTuple):
    commands: tuple
    expires: int


class Marker(NamedTuple):
    command: int
    id: int
    steps: tuple  # Those that are committed and not yet applied; empty while staging.
    superseded: tuple = ()

    def pending(self, part):
        return {key: value for key, value in part.items() if key not in self.superseded}


class Command(NamedTuple):
    """Appends its number to the values that it has read."""

    number: int
    time: int
    reads: dict
    writes: dict


class Transaction(NamedTuple):
    tests: dict
    writes: dict
    commits: Command | None = None


class Interrupted(Exception):
    pass


class WriteSets(RandomWalk):
    rules = ("fence", "validate", "expired", "finish", "record", "supersede", "skip", "rewrite")
    steps = 600

    def __init__(self, seed, broken=()):
        super().__init__(seed, broken)
        self.versions, self.time, self.is_full = itertools.count(1), 0, False
        self.store, self.earlier, self.late = {}, {}, []
        self.truth, self.done, self.snapshot = {}, set(), ({}, {})
        self.number, self.work, self.waiting = 1, None, None
        self.actions = {
            self.advance: 60,
            self.land: 6,
            self.give_up: 3,
            self.tick: 3,
            self.fill: 2,
            self.fail_over: 1,
            self.save: 1,
            self.restore: 0.3,
        }

    # The store

    def live(self, value, time):
        return None if isinstance(value, Value) and value.expires <= time else value

    def read(self, key, time):
        """Returns a version and a value."""
        is_stale = key in self.earlier and self.random.random() < 0.05
        version, value = self.random.choice(self.earlier[key][-3:]) if is_stale else self.store.get(key, (None, None))
        return (version, value) if self.live(value, time) is not None else (None, None)

    def write(self, key, value):
        self.earlier.setdefault(key, []).append(self.store.pop(key, (None, None)))
        if value is not None:
            self.store[key] = (next(self.versions), value)

    def perform(self, transaction):
        for key, expected in transaction.tests.items():
            version, value = self.store.get(key, (None, None))
            if expected != (None if self.live(value, self.time) is None else version):
                return False
        self.history.append(transaction)
        for key, value in transaction.writes.items():
            self.write(key, value)
        if transaction.commits:
            self.check(transaction.commits)
        self.require(self.contents() == {key: self.truth.get(key) for key in KEYS}, "a write is lost or partial")
        return True

    def check(self, command):
        self.require(command.number not in self.done, "a command ran twice")
        for key, value in command.reads.items():
            true = self.live(self.truth.get(key), command.time)
            have_expired = self.live(value, self.time) is None and self.live(true, self.time) is None
            self.require(value == true or have_expired, "a command ran on a wrong value")
        self.done.add(command.number)
        self.truth.update(command.writes)

    def contents(self):
        values = {key: value for key, (_, value) in self.store.items()}
        marker = values.get("root")
        for step in marker.steps if marker else ():
            values.update(marker.pending(values["part", marker.id, step]))
        return {key: values.get(key) for key in KEYS}

    # The executor: generators that yield transactions and are sent their outcomes

    def submit(self, tests, writes, commits=None):
        """Returns the version of the root."""
        outcome = yield Transaction(tests, writes, commits)
        if outcome is not True:
            raise Interrupted(outcome)
        return self.store.get("root", (None, None))[0]

    def serve(self):
        root, marker = self.read("root", self.time)
        if not marker or not self.follows("finish"):
            return (yield from self.run(root, None, {}))
        parts = {step: self.read(("part", marker.id, step), self.time)[1] for step in marker.steps}
        if None in parts.values():
            return None
        try:
            yield from self.finish(root, marker, parts)
        except Interrupted as error:
            if error.args[0] == "full":
                self.counts["commands over pending writes"] += 1
                writes = {key: value for part in parts.values() for key, value in part.items()}
                yield from self.run(root, marker, marker.pending(writes))

    def finish(self, root, marker, parts):
        """Takes one step, in any order."""
        if not marker.steps:
            self.counts["aborts"] += 1
            return (yield from self.submit({"root": root}, {"root": None}))
        step = self.random.choice(marker.steps)
        rest = tuple(other for other in marker.steps if other != step)
        writes = {"root": marker._replace(steps=rest) if rest else None, ("part", marker.id, step): None}
        writes |= marker.pending(parts[step]) if self.follows("skip") else parts[step]
        return (yield from self.submit({"root": root}, writes))

    def run(self, root, marker, pending):
        number, time, is_large = self.number, self.time, not marker and self.random.random() < 0.5
        keys = KEYS if is_large else self.random.sample(KEYS, 1)
        found = {key: self.read(key, time) for key in ("record", *keys) if key not in pending}
        if (pending.get("record") or found["record"][1] or 0) >= number:
            self.number += 1
            return
        reads = {key: self.live(pending[key], time) if key in pending else found[key][1] for key in keys}
        writes = {key: self.changed(value, number) for key, value in reads.items()}
        command = Command(number, time, reads, writes)
        if is_large:
            return (yield from self.stage(root, found, command))
        tests = {key: version for key, (version, _) in found.items()} | {"root": root}
        fence = {"root": marker} if marker and not marker.steps and self.follows("rewrite") else {}
        if (superseded := tuple(key for key in writes if key in pending)) and self.follows("supersede"):
            self.counts["superseded writes"] += 1
            fence = {"root": marker._replace(superseded=marker.superseded + superseded)}
        yield from self.submit(tests, writes | fence | {"record": number}, command)

    def changed(self, value, number):
        expires = self.random.choice([NEVER, NEVER, self.time + 1, self.time + 3])
        return Value((*(value.commands if value else ())[-2:], number), expires)

    def stage(self, root, found, command):
        marker, record = Marker(command.number, next(self.versions), ()), {"record": command.number}
        if not self.follows("fence"):
            yield from self.validate(root, found)
        root = yield from self.submit({"root": root}, {"root": marker})
        if self.follows("fence") and self.follows("validate"):
            yield from self.validate(root, found)
        parts = [{key: value} for key, value in command.writes.items()] + [{} if self.follows("record") else record]
        for step, part in enumerate(parts):
            yield from self.submit({"root": root}, {("part", marker.id, step): part})
        writes = {"root": marker._replace(steps=tuple(range(len(parts))))} | (record if self.follows("record") else {})
        yield from self.submit({"root": root}, writes, command)
        self.counts["large commits"] += 1

    def validate(self, root, found):
        for key, (version, value) in found.items():
            has_expired = version is not None and self.live(value, self.time) is None
            if not has_expired or self.follows("expired"):
                yield from self.submit({"root": root, key: None if has_expired else version}, {})

    # Actions

    def resume(self, outcome):
        try:
            self.waiting = self.work.send(outcome)
        except (StopIteration, Interrupted):
            self.work, self.waiting = None, None

    def advance(self):
        if not self.work:
            self.work = self.serve()
            self.resume(None)
        elif self.is_full and self.waiting.writes and self.random.random() < 0.7:
            self.resume("full")
        else:
            self.resume(self.perform(self.waiting))

    def give_up(self):
        if self.work:
            self.late.append(self.waiting)
            self.resume("unknown")

    def fail_over(self):
        self.late += [self.waiting] if self.work else []
        self.work, self.waiting = None, None

    def land(self):
        """Its comparisons keep a transaction from taking effect twice, so it can stay in the list."""
        if self.late:
            self.perform(self.random.choice(self.late[-2:]))

    def tick(self):
        self.time += 1

    def fill(self):
        self.is_full = not self.is_full and self.random.random() < 0.6

    def save(self):
        self.snapshot = ({key: value for key, (_, value) in self.store.items()}, dict(self.truth))

    def restore(self):
        """It pauses the database with a marker of its own, so it is one step here. It keeps the record."""
        values, self.truth = self.snapshot[0], dict(self.snapshot[1])
        self.history.append("restore")
        self.counts["restored write sets"] += "root" in values
        for key in sorted((self.store.keys() | values.keys()) - {"record"}, key=str):
            self.write(key, values.get(key))


if __name__ == "__main__":
    sys.exit(seeds.main(WriteSets, sys.argv[1:]))
