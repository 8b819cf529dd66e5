#!/usr/bin/env python3
"""transactions.py on a partition that is never idle: neither reads nor tombstone purges wait for a quiet moment.

A confirmed read takes the newest proposed records as its result, and returns once all proposals up to those are
committed. A tombstone is purged if no register that a later leader could find names its key.

    busy.py SEEDS [FIRST] [BREAK=RULE]

    read_commit    a read returns proposed records before they are committed
    read_prefix    it waits only for the newest of its records, not for earlier proposals
    read_locked    it queries, and so may restamp, a key that a recovered transaction has locked
    purge_listed   a purge considers only open transactions, not the registers that still list finished ones
    purge          a purge considers no transactions
"""

import collections
import sys

import seeds
from leader import Leaders
from registers import REGISTER
from transactions import Transactions

MIXES = [
    ["get", "put", "put", "cas", "txn", "txn", "mget", "mget"],
    ["get", "put", "del", "del", "cas", "txn", "txn", "mget"],
    ["del", "del", "txn", "txn", "mget", "mget"],
]


class Busy(Transactions):
    rules = ("read_commit", "read_prefix", "read_locked", "purge_listed", "purge")

    def __init__(self, seed, broken=()):
        super().__init__(seed, broken)
        self.counts = collections.Counter()
        self.mix = self.random.choice(MIXES)
        if self.random.random() < 0.7:  # Purges need a leader that lasts and reaches every replica.
            self.rates.update(purge=2, retransmit=0.3, prepare=0.15, crash=0.3)
            self.rates["reconfigure"] = self.random.choice([0, 0, 0.1])
            self.doubled, self.loss = min(self.doubled, 0.1), min(self.loss, 0.05)

    def lead(self, node):
        node.last_committed = ()  # The transactions in the last register that this leader committed.
        node.reads = []  # (call, result, the version that it waits for)
        super().lead(node)

    # Reads

    def newest(self, node, key):
        return node.held(key) or self.latest(node, key)

    def progress(self, node):
        for waiting in list(node.waiting):
            if waiting.version is None and node.role == "leader":
                self.advance(node, waiting)
        for read in list(node.reads):
            waiting, result, version = read
            if self.is_committed(node, version):
                node.reads.remove(read)
                self.reply(waiting, result)

    def advance(self, node, waiting):
        if waiting.kind not in ("put", "del"):
            records = self.records_for(node, waiting)
            if records is None:
                return
            result = result_without_write(waiting, records)
            if result is not None:
                self.read(node, waiting, result, max(version for version, _ in records.values()))
                return
        if waiting.kind == "txn":
            self.compare(node, waiting)
        elif not self.locks(node).intersection(waiting.keys):
            self.take_further(node, waiting)

    def records_for(self, node, waiting):
        """The records on which the call is decided, or None if it has to wait."""
        if node.deciding.intersection(waiting.keys):
            return None
        records = {key: self.newest(node, key) for key in waiting.keys}
        unknown = {key for key, record in records.items() if record is None}
        if unknown & self.locks(node) and "read_locked" not in self.broken:
            return None
        return records if self.are_known(node, records) else None

    def read(self, node, waiting, result, version):
        if not waiting.asked:
            self.confirm(node, waiting)
        if self.is_confirmed(node, waiting):
            node.waiting.remove(waiting)
            node.reads.append((waiting, result, version))
            self.counts["reads behind proposals"] += not self.is_committed(node, version)

    def is_committed(self, node, version):
        if "read_commit" in self.broken:
            return True
        pending = [record for records in node.flight.values() for record in records]
        pending += [record for each in node.open if not each.chosen for record in each.transaction.writes.values()]
        if "read_prefix" in self.broken:
            return all(record[0] != version for record in pending)
        return all(record[0] > version for record in pending)

    # Tombstones

    def register_chosen(self, node, record):
        node.last_committed = record[1]
        super().register_chosen(node, record)

    def hear_tombstate(self, node, member, key, record):
        listed = [opened.transaction for opened in node.open]
        if "purge_listed" not in self.broken:
            listed += [*node.last_committed, *node.register[1]]
        free = node.settled and not node.deciding and not any(key in each.expected for each in listed)
        if key == REGISTER or not (free or "purge" in self.broken):
            return
        before = node.purge_epoch
        Leaders.hear_tombstate(self, node, member, key, record)
        if node.purge_epoch > before:
            self.counts["purges during transactions"] += bool(listed)
            self.counts["purges during proposals"] += any(node.flight.values())

    def figures(self):
        return super().figures() + self.counts


def result_without_write(waiting, records):
    """The result of a read or a failed condition; None if the call writes."""
    if waiting.kind in ("get", "mget"):
        return tuple(value for _, value in records.values())
    compared = waiting.argument[0] if waiting.kind == "txn" else [(waiting.keys[0], waiting.argument[0])]
    return None if all(records[key][1] == value for key, value in compared) else False


if __name__ == "__main__":
    sys.exit(seeds.main(Busy, sys.argv[1:]))
