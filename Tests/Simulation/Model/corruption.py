#!/usr/bin/env python3
"""busy.py with one backend that silently hides records, returns older ones, and loses or reverts partition metadata.

The history must be linearizable. After the faults stop, every key must be readable and all replicas must become equal.

    corruption.py SEEDS [FIRST] [BREAK=RULE]

    digest_durable       a restart recomputes the digest from the records
    quarantine           a mismatch recomputes the digest instead of quarantining the replica
    quarantine_durable   a restart forgets the quarantine
    quarantine_confirms  a quarantined replica confirms versions
    hand_over            a quarantined replica stays the leader
    attest_own           the leader does not attest its own response to a query
    attest_follower      followers do not attest their responses: only the leader checks itself
    attest_overwrite     repair overwrites or deletes a follower's record without attesting the leader's
    attest_copy          repair copies a record without attesting it
    attest_expiry        the leader expires a record without attesting it
    attest_purge         a replica purges a tombstone without attesting it
    verify               reads and conditions trust the leader's store
    verify_bucket        a replica confirms a version although its digest bucket differs
    verify_reread        the record is read again after the confirmation, and its version is not compared
    verify_overwritten   a confirmation stays valid after the key was written again
    rebuild_synced       the replica is wiped without the first move
    rebuild_wipes        the replica returns with its old join epoch
    witness_state        startup does not notice a reverted promise, membership or purge epoch
    witness_digest       startup does not notice records that were reverted together with their digest
    witness_register     startup does not notice a lost or reverted register
    witness              all three: startup notices only records without partition state
    startup              startup notices nothing
    level7               no attestation, verification, quarantine or startup check, as before cluster level 8
"""

import sys

import seeds
from attestation import Attestation
from busy import Busy
from faulty_store import FaultyStore
from quarantine import CheckedNode, Quarantine
from registers import REGISTER
from state import LOWEST, NOWHERE

ATTEST = ("attest_own", "attest_follower", "attest_overwrite", "attest_copy", "attest_expiry", "attest_purge")
VERIFY = ("verify", "verify_bucket", "verify_reread", "verify_overwritten")
QUARANTINE = ("digest_durable", "quarantine", "quarantine_durable", "quarantine_confirms", "hand_over")
WITNESS = ("witness_state", "witness_digest", "witness_register")
GROUPS = {
    "witness": WITNESS,
    "startup": (*WITNESS, "orphans"),
    "level7": (*ATTEST, *VERIFY, *QUARANTINE, *WITNESS, "orphans"),
}
NO_STATE = {"membership": NOWHERE, "promised": LOWEST, "purge_epoch": 0}
HEALING_ROUNDS = 10


def state_of(node):
    return {field: getattr(node, field) for field in NO_STATE}


class Corruption(Attestation, Quarantine, Busy):
    rules = (*QUARANTINE, *ATTEST, *VERIFY, "rebuild_synced", "rebuild_wipes", *WITNESS, *GROUPS)
    make_node = CheckedNode

    def __init__(self, seed, broken=()):
        super().__init__(seed, [part for rule in broken for part in GROUPS.get(rule, [rule])])
        draw = self.random
        if self.sizes_kind == "one":  # A write that only one replica has cannot survive that replica's corruption.
            self.sizes_kind = "majority"
        self.shares_bucket = draw.random() < 0.5
        self.attests_locally = draw.choice([0, 0, 0.5, 1])
        self.loss = draw.choice([self.loss, 0.15])  # Corruption is most dangerous while another replica lags.
        self.victim, self.snapshots = None, []
        self.events = {
            self.corrupt_record: draw.choice([1, 4]),
            # If writes need every replica, one without metadata blocks moves like a failed node: see recover.py.
            self.corrupt_metadata: draw.choice([0, 0.5]) if self.sizes_kind == "majority" else 0,
            self.take_snapshot: 1,
            self.maintain: 4,
            self.rebuild: draw.choice([0, 1, 3]),
            lambda: self.scrub(self.any_node()): draw.choice([0, 1]),
            lambda: self.restart(self.any_node()): 0.5,
        }

    def step(self):
        super().step()
        if self.victim is None:
            if self.leaders():
                self.victim = self.random.choice([*self.leaders(), self.any_node()])
        elif self.random.random() < 0.05:
            self.random.choices(list(self.events), list(self.events.values()))[0]()

    def leaders(self):
        return [node for node in self.nodes.values() if node.role == "leader"]

    def maintain(self):
        for leader in self.leaders():
            action = self.expire if self.random.random() < 0.1 else self.repair
            action(leader, self.random.choice(self.client_keys))

    # Faults

    def corrupt_record(self):
        store, key = self.victim.store, self.random.choice(self.client_keys)
        others = [record for record in (None, *store.past[key]) if record != store.get(key)]
        if others:
            store.corrupt(key, self.random.choice(others))
            self.counts["record faults"] += 1

    def take_snapshot(self):
        self.snapshots.append((state_of(self.victim), self.victim.store.snapshot()))

    def corrupt_metadata(self):
        """Metadata is only read at startup, so the fault takes effect with a restart."""
        state, store = self.random.choice([(NO_STATE, FaultyStore()), *self.snapshots[-2:]])
        records = {"store": store.snapshot()}
        register = {"store": self.victim.store.snapshot()}
        register["store"].corrupt(REGISTER, store.get(REGISTER))
        self.restart(self.victim, **self.random.choice([state, records, state | records, register]))
        self.counts["metadata faults"] += 1

    # After the faults

    def drain(self):
        while self.bag:
            self.now += 1
            self.deliver(self.bag.pop(0))

    def heals(self):
        """Whether the partition recovers on a reliable network. Its last reads become part of the history."""
        self.loss = self.doubled = 0
        for _ in range(HEALING_ROUNDS):
            self.drain()
            for node in self.nodes.values():
                self.adopt(node, self.published)
                self.scrub(node)
            self.rebuild()
            members = [self.nodes[name] for name in sorted(self.published.members)]
            leader = self.random.choice([node for node in members if not node.quarantined])
            self.adopt(leader, self.published)
            leader.seen = max(node.promised[0] for node in self.nodes.values())
            leader.purge_epoch = max(node.purge_epoch for node in self.nodes.values())
            self.prepare(leader)
            self.drain()
            if leader.role == "leader" and leader.membership.previous is None and self.converges(leader, members):
                return True
        return False

    def converges(self, leader, members):
        self.start(leader, "mget", tuple(self.client_keys), None)
        self.drain()
        for key in self.client_keys:
            self.repair(leader, key)
        self.drain()
        equal = all(not node.quarantined and node.store.records() == leader.store.records() for node in members)
        return equal and self.history[-1].result is not None

    def is_right(self):
        return self.heals() and super().is_right()


if __name__ == "__main__":
    sys.exit(seeds.main(Corruption, sys.argv[1:]))
