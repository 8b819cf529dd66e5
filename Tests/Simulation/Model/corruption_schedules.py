#!/usr/bin/env python3
"""Schedules that fail without one rule of corruption.py, and pass with it. Node 1 has the faulty backend."""

import sys

from corruption import NO_STATE, Corruption, state_of
from faulty_store import FaultyStore
from registers import REGISTER
from scripted import FIRST, Several, main, nothing
from transaction_schedules import BOTH, TWO, purge, writes_a_key


class Script(Several, Corruption):
    def __init__(self, broken):
        super().__init__(broken=broken)
        self.attests_locally, self.shares_bucket = 0, False
        self.victim = self.nodes[1]
        self.stalled = False
        """Set by the schedules of rules that protect progress rather than data."""
        self.elect(1, FIRST)

    def revert(self):
        self.victim.store.corrupt("x", self.victim.store.past["x"][0])

    def read_through(self, name, reach):
        self.install(reach, self.published)
        self.elect(name, reach, above=self.now)
        if self.nodes[name].role == "leader":
            self.do(name, "get", "x", None, reach)
        return self

    def run_repair(self):
        self.repair(self.victim, "x")
        self.pump(FIRST)
        return self

    def is_right(self):
        return not self.stalled and super().is_right()


def written(broken, reach=FIRST):
    world = Script(broken)
    world.do(1, "put", "x", 1, reach)
    return world


def hidden(broken, reach=FIRST):
    world = written(broken, reach)
    world.victim.store.corrupt("x", None)
    return world


def repair_deletes(*broken):
    """The leader's backend hides a record, and repair deletes the two intact replicas of it."""
    return hidden(broken).run_repair()


def repair_resurrects(*broken):
    """The leader's backend returns a record whose tombstone was purged, and repair copies it to the followers."""
    world = written(broken)
    world.do(1, "del", "x", None, FIRST)
    purge(world, 1, "x", nothing)
    world.revert()
    return world.run_repair()


def purge_cancels_mismatch(*broken):
    """A hidden record is deleted and its tombstone purged. When the record reappears, it matches the digest again."""
    world = hidden(broken)
    world.do(1, "del", "x", None, FIRST)
    purge(world, 1, "x", nothing)
    world.revert()
    return world.read_through(3, {1, 3})


def old_record_expires(*broken):
    """The leader's backend returns an older record whose TTL has passed, and the expiry deletes the current one."""
    world = written(broken)
    world.do(1, "put", "x", 2, FIRST)
    world.revert()
    world.expire(world.victim, "x")
    world.pump(FIRST)
    return world


def recomputed_at_restart(*broken):
    """A restart recomputes the digest, so the corrupt replica agrees with a lagging one."""
    world = hidden(broken, {1, 2})
    world.restart(world.victim)
    return world.read_through(3, {1, 3})


def recomputed_by_scrub(*broken):
    """The scrub recomputes the digest, so the corrupt replica agrees with a lagging one."""
    world = hidden(broken, {1, 2})
    world.scrub(world.victim)
    return world.read_through(3, {1, 3})


def follower_misleads(*broken):
    """Only leaders check themselves, and a corrupt follower misleads an intact but lagging leader."""
    return hidden(broken, {1, 2}).read_through(3, {1, 3})


def leader_misleads_itself(*broken):
    """A corrupt leader counts its own response to a query, and restamps the older record of a lagging follower."""
    world = written(broken)
    world.do(1, "put", "x", 2, {1, 2})
    world.victim.store.corrupt("x", None)
    return world.read_through(1, {1, 3})


def unverified_condition(*broken):
    """A create succeeds because the leader's backend hides the key."""
    world = hidden(broken)
    world.do(1, "cas", "x", (None, 2), FIRST)
    return world


def lagging_replica_confirms(*broken):
    """A replica that missed a write confirms that the key is absent."""
    world = hidden(broken, {1, 2})
    world.do(1, "get", "x", None, {1, 3})
    return world


def hidden_during_confirmation(*broken):
    """A record disappears while its version is being confirmed."""
    world = written(broken)
    world.ask_for(1, "get", "x", None)
    world.victim.store.corrupt("x", None)
    world.pump(FIRST)
    return world


def reverted_to_confirmed_version(*broken):
    """A key is overwritten and then reverts to a version that was confirmed earlier, so two conditions succeed."""
    world = written(broken)
    world.ask_for(1, "cas", "x", (1, 2))
    world.deliver(world.bag.pop())
    confirmation, world.bag = world.bag.pop(), []

    def second_confirmation(message):
        return message.kind == "verified" and message.body[1][0] == 1

    world.do(1, "cas", "x", (1, 3), FIRST, second_confirmation)
    world.revert()
    world.deliver(confirmation)
    world.pump(FIRST)
    return world


def quarantined_replica_confirms(*broken):
    """A second backend hides the same record, and the quarantined replica confirms that it is absent."""
    world = hidden(broken)
    world.scrub(world.victim)
    world.elect(2, FIRST, above=9)
    world.nodes[2].store.corrupt("x", None)
    world.do(2, "get", "x", None, {1, 2})
    return world


def quarantine_forgotten(*broken):
    """A restart forgets the quarantine, so the rebuild does not start until the corruption is found again."""
    world = hidden(broken)
    world.scrub(world.victim)
    world.restart(world.victim)
    world.rebuild()
    world.stalled = world.published.previous is None
    return world


def quarantined_leader_stays(*broken):
    """A quarantined replica stays the leader, and the key is unavailable although two replicas are intact."""
    world = hidden(broken)
    world.scrub(world.victim)
    if not world.leaders():
        world.elect(2, FIRST, above=9)
    world.do(world.leaders()[0].name, "get", "x", None, FIRST)
    world.stalled = world.history[-1].result is None
    return world


def wiped_before_sync(*broken):
    """A replica is wiped before both of its peers have every record."""
    world = hidden(broken, {1, 2})
    world.scrub(world.victim)
    world.rebuild()
    return world.read_through(3, {1, 3})


def never_wiped(*broken):
    """A replica returns with its old join epoch, and is never repaired."""
    return hidden(broken)


def state_lost(*broken):
    """A replica with records but no partition state starts as a new member, and votes."""
    world = written(broken, {1, 2})
    world.restart(world.victim, **NO_STATE)
    return world.read_through(3, {1, 3})


def partition_lost(*broken):
    """A backend loses the state and all records of a partition, so nothing in it shows the loss."""
    world = written(broken, {1, 2})
    world.restart(world.victim, **NO_STATE, store=FaultyStore())
    return world.read_through(3, {1, 3})


def promise_reverted(*broken):
    """A replica's promise is reverted, and it confirms a read for a deposed leader."""
    world = Script(broken)
    world.elect(2, FIRST, above=9)
    state = state_of(world.victim)
    world.elect(3, {1, 3}, above=19)
    world.do(3, "put", "x", 1, {1, 3})
    world.restart(world.victim, **state)
    world.do(2, "get", "x", None, {1, 2})
    return world


def digest_reverted(*broken):
    """Records are reverted together with their digest, while the partition state is unchanged."""
    world = written(broken)
    store = world.victim.store.snapshot()
    world.do(1, "put", "x", 2, {1, 2})
    world.restart(world.victim, store=store)
    return world.read_through(3, {1, 3})


def register_lost(*broken):
    """A backend hides the register, which no digest covers, and an acknowledged transaction is lost."""
    world = Script(broken)
    world.do(1, "txn", BOTH, ((), TWO), {1, 2}, writes_a_key)
    store = world.victim.store.snapshot()
    store.corrupt(REGISTER, None)
    world.restart(world.victim, store=store)
    return world.read_through(3, {1, 3})


SCHEDULES = {
    "level7": repair_deletes,
    "digest_durable": recomputed_at_restart,
    "quarantine": recomputed_by_scrub,
    "quarantine_durable": quarantine_forgotten,
    "quarantine_confirms": quarantined_replica_confirms,
    "hand_over": quarantined_leader_stays,
    "attest_own": leader_misleads_itself,
    "attest_follower": follower_misleads,
    "attest_overwrite": repair_deletes,
    "attest_copy": repair_resurrects,
    "attest_expiry": old_record_expires,
    "attest_purge": purge_cancels_mismatch,
    "verify": unverified_condition,
    "verify_bucket": lagging_replica_confirms,
    "verify_reread": hidden_during_confirmation,
    "verify_overwritten": reverted_to_confirmed_version,
    "rebuild_synced": wiped_before_sync,
    "rebuild_wipes": never_wiped,
    "startup": state_lost,
    "witness": partition_lost,
    "witness_state": promise_reverted,
    "witness_digest": digest_reverted,
    "witness_register": register_lost,
}

if __name__ == "__main__":
    sys.exit(main([], SCHEDULES))
