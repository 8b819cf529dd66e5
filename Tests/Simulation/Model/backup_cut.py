#!/usr/bin/env python3
"""A backup scan returns each live key once, as of its cut, while writes, transactions and purges continue.

    backup_cut.py SEEDS [FIRST] [BREAK=RULE]

The leader stores a plain write when it proposes it, and the writes of a transaction when that is committed.

include   the cut leaves out transactions in flight, although it includes later writes
wait      the scan does not wait for the transactions before the cut
preserve  a write does not queue the record that it replaces
ahead     a write queues a record that the scan has already passed
within    a write before the cut queues the record that it replaces
first     a write queues a record that is newer than the cut
skip      the scan returns records that are newer than the cut
wall      expiry is evaluated at the current time, instead of the time of the cut
barrier   the scan completes before its records are committed
leader    the scan continues after a failover
"""

import collections
import dataclasses
import math
import sys

import seeds
from random_walk import RandomWalk

KEYS = range(4)
TOMBSTONE = 0  # The expiry time of a record that is never live.
Record = collections.namedtuple("Record", "version key expires")


@dataclasses.dataclass
class Scan:
    cut: int
    wall: int
    excluded: set
    position: int = -1
    records: list = dataclasses.field(default_factory=list)

    def includes(self, record):
        return record.version < self.cut and record not in self.excluded


class BackupCut(RandomWalk):
    rules = ("include", "wait", "preserve", "ahead", "within", "first", "skip", "wall", "barrier", "leader")

    def __init__(self, seed, broken=()):
        super().__init__(seed, broken)
        self.next, self.wall, self.scan = 1, 1, None
        self.store, self.committed, self.in_flight, self.transactions = {}, [], [], []
        self.actions = {self.put: 5, self.transact: 3, self.commit: 5, self.commit_transaction: 5, self.step: 14}
        self.actions |= {self.purge: 2, self.tick: 2, self.fail_over: 1}

    def held(self):
        return [record for writes in self.transactions for record in writes]

    def new_record(self, key):
        self.next += 1
        return Record(self.next - 1, key, self.random.choice([TOMBSTONE, self.wall + 1, math.inf, math.inf]))

    def put(self):
        key = self.random.choice(KEYS)
        if all(record.key != key for record in self.held()):
            self.in_flight.append(self.new_record(key))
            self.write(self.in_flight[-1])

    def transact(self):
        keys = self.random.sample(KEYS, 2)
        if all(record.key not in keys for record in self.in_flight):
            self.transactions.append([self.new_record(key) for key in keys])

    def commit(self):
        if self.in_flight:
            self.committed.append(self.in_flight.pop(self.random.randrange(len(self.in_flight))))

    def commit_transaction(self):
        for record in self.transactions.pop(0) if self.transactions else []:
            self.committed.append(record)
            self.write(record)

    def write(self, record):
        self.history.append(record)
        scan, old = self.scan, self.store.get(record.key)
        if (
            scan
            and old
            and self.follows("preserve")
            and (record.key > scan.position or not self.follows("ahead"))
            and (not scan.includes(record) or not self.follows("within"))
            and (scan.includes(old) or not self.follows("first"))
        ):
            self.enqueue(old)
            self.counts["records preserved"] += 1
        self.store[record.key] = record

    def enqueue(self, record):
        if record.expires > (self.scan.wall if self.follows("wall") else self.wall):
            self.scan.records.append(record)

    def purge(self):
        busy = {record.key for record in self.in_flight + self.held()}
        self.store = {key: record for key, record in self.store.items() if record.expires != TOMBSTONE or key in busy}

    def tick(self):
        self.wall += 1

    def committed_before(self, version):
        return {record.key: record for record in sorted(self.committed) if record.version < version}

    def fail_over(self):
        self.history.append("failover")
        self.committed += self.some(self.in_flight, 0.5)
        self.store, self.in_flight, self.transactions = self.committed_before(self.next), [], []
        if self.follows("leader"):
            self.scan = None

    def step(self):
        scan = self.scan
        if not scan:
            self.scan = Scan(self.next, self.wall, set() if self.follows("include") else set(self.held()))
            self.history.append(f"a scan begins before version {self.next} at time {self.wall}")
        elif scan.position == KEYS[-1]:
            if not any(map(scan.includes, self.in_flight + self.held())) or not self.follows("barrier"):
                self.complete()
        elif not any(map(scan.includes, self.held()[:1])) or not self.follows("wait"):
            scan.position += 1
            record = self.store.get(scan.position)
            if record and (scan.includes(record) or not self.follows("skip")):
                self.enqueue(record)

    def complete(self):
        scan, self.scan = self.scan, None
        expected = sorted(record for record in self.committed_before(scan.cut).values() if record.expires > scan.wall)
        self.require(sorted(scan.records) == expected, f"the backup has {scan.records} instead of {expected}")
        self.counts["backups"] += 1


if __name__ == "__main__":
    sys.exit(seeds.main(BackupCut, sys.argv[1:]))
