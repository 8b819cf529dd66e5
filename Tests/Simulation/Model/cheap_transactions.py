#!/usr/bin/env python3
"""busy.py (intact) or corruption.py (corrupt) with blind writes, apply markers and reads of released writes.

    cheap_transactions.py intact|corrupt SEEDS [FIRST] [BREAK=RULE]

    blind_version     a blind key is expected at the leader's unverified version
    blind_known       a blind key need not be known, so a query that is in flight may restamp it
    compared_verify   a key that is compared and put is not verified
    compared_expect   a key that is compared and put is expected at no version
    apply_missing     a member without the register acknowledges the marker
    apply_gap         a member acknowledges a range of which it has only some numbers
    apply_ballot      a member takes the writes of another ballot that have the same numbers
    apply_all         a member applies everything that its register lists
    apply_unlist      an entry is unlisted as soon as its marker is sent
    apply_early       a member acknowledges the marker before the sync
    apply_purge       a marker is exempt from the purge epoch's fence
    apply_garbled     a member skips a write because of a higher version, without reading that record
    sync_accept       a member votes immediately for a resent write that it has applied but not synced
    sync_tombstone    a member reports a tombstone that it has applied but not synced
    released_held     a read does not wait for the write of an unchosen transaction either
    released_any      one released write among its keys frees a read from waiting for the other keys
    released_confirm  a read of a released write is not confirmed
    omit              the rejected rule of omitted_entries.py is switched on

cheap_schedules.py has a schedule for each.
"""

import sys

import seeds
from apply_marker import ApplyMarker, DelayedSync
from blind_writes import BlindWrites
from busy import Busy
from corruption import Corruption
from garbled_versions import GarbledVersions
from omitted_entries import OmittedEntries
from pruned_history import PrunedHistory
from quarantine import CheckedNode
from registers import TransactionNode
from released_reads import ReleasedReads
from transaction_invariants import TransactionInvariants

BLIND = ("blind_version", "blind_known", "compared_verify", "compared_expect")
MARKER = ("apply_missing", "apply_gap", "apply_ballot", "apply_all", "apply_unlist", "apply_purge", "apply_garbled")
SYNC = ("apply_early", "sync_accept", "sync_tombstone")
RELEASED = ("released_held", "released_any", "released_confirm")
TRANSACTION_MIX = ["get", "put", "del", "cas", "txn", "txn", "txn", "txn", "mget", "mget", "mget"]


class IntactNode(DelayedSync, TransactionNode):
    pass


class CorruptNode(DelayedSync, CheckedNode):
    pass


class Cheap(TransactionInvariants, OmittedEntries, ReleasedReads, ApplyMarker, BlindWrites):
    rules = (*BLIND, *MARKER, *SYNC, *RELEASED, "omit")

    def __init__(self, seed, broken=()):
        super().__init__(seed, broken)
        draw = self.random
        self.mix = draw.choice([self.mix, TRANSACTION_MIX])
        self.spans_entries = draw.random() < 0.5
        self.sync_rate = draw.choice([0.01, 0.1, 0.5])
        self.blindness = draw.choice([0, 0.4, 0.8])
        """How often a comparison is left out, which makes a put of that key blind."""
        self.crash_rate = draw.choice([0, 0.005, 0.02])
        """Further crashes of nodes with unsynced writes, which the usual rate rarely hits."""
        self.leader_bias = draw.choice([0, 0.5, 0.5])
        """How often a call or a crash goes to a leader, so that more failovers interrupt transactions."""
        if self.leader_bias:
            self.rates.update(invoke=5, prepare=0.6, crash=0.3, retransmit=0.5)
            self.loss, self.doubled = 0.1, min(self.doubled, 0.1)

    def any_node(self):
        leaders = [node for node in self.nodes.values() if node.role == "leader"]
        if leaders and self.random.random() < self.leader_bias:
            return self.random.choice(leaders)
        return super().any_node()

    def start(self, node, kind, keys, argument):
        if kind == "txn":
            argument = (tuple(pair for pair in argument[0] if self.random.random() >= self.blindness), argument[1])
        super().start(node, kind, keys, argument)

    def step(self):
        super().step()
        for node in self.nodes.values():
            if node.durable is None:
                continue
            if self.random.random() < self.crash_rate:
                self.counts["crashes before the sync"] += 1
                node.crash()
            elif self.random.random() < self.sync_rate:
                self.sync(node)


class Intact(Cheap, Busy, PrunedHistory):
    """Also has write quorums of one, which corruption.py excludes."""

    make_node = IntactNode


class Corrupt(GarbledVersions, Cheap, Corruption, PrunedHistory):
    make_node = CorruptNode
    checks_durability = False

    def ask_something(self, node, kind):
        """A fault is soon detected, so few would meet a transaction by chance."""
        if node is self.victim and kind == "txn" and self.random.random() < 0.3:
            self.corrupt_record()
        super().ask_something(node, kind)

    def drain(self):
        while self.bag or any(node.owed for node in self.nodes.values()):
            super().drain()
            for node in self.nodes.values():
                self.sync(node)


if __name__ == "__main__":
    MODELS = {"intact": Intact, "corrupt": Corrupt}
    if len(sys.argv) < 2 or sys.argv[1] not in MODELS:
        sys.exit("usage: intact|corrupt SEEDS [FIRST] [BREAK=RULE]")
    sys.exit(seeds.main(MODELS[sys.argv[1]], sys.argv[2:]))
