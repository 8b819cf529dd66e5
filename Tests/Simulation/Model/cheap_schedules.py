#!/usr/bin/env python3
"""Schedules that give a wrong result without one rule of cheap_transactions.py, and the right one with it."""

import sys

from cheap_transactions import Corrupt, Intact
from registers import REGISTER
from scripted import FIRST, Several, main, nothing
from transaction_schedules import BOTH, TWO, purge

BLIND = ((), TWO)
OTHER = ((), (("z", 3),))


class Script(Several):
    def __init__(self, broken, known=("x", "y", "z")):
        super().__init__(broken=broken)
        self.blindness, self.spans_entries = 0, True
        self.attests_locally, self.shares_bucket, self.victim = 0, False, self.nodes[1]
        self.elect(1, FIRST)
        for key in known:
            self.do(1, "put", key, 1, FIRST)

    def flush(self, *names):
        for name in names:
            self.sync(self.nodes[name])
        self.pump(FIRST)

    def close_register(self):
        """Node 1 omits what it takes for finished. Only it and node 3 get that register."""
        self.rest(self.nodes[1])
        self.pump({1, 3})

    def read_after_failover(self, voters=(2, 3), queried=(2, 3)):
        """The last of the voters becomes the leader."""
        self.crash(1)
        self.elect(voters[-1], voters, above=self.now)
        self.do(voters[-1], "mget", BOTH, None, queried)
        return self


class IntactScript(Script, Intact):
    pass


class CorruptScript(Script, Corrupt):
    pass


def markers(message):
    return message.kind == "apply"


def registers_for(*names):
    return lambda message: message.kind == "accept" and message.body[0] == REGISTER and message.to in names


# Blind writes


def garbled_expectation(*broken):
    """A blind key is expected at a garbled version, so the next leader discards an acknowledged transaction."""
    world = CorruptScript(broken)
    world.garble("x")
    world.do(1, "txn", BOTH, BLIND, FIRST, markers)
    return world.read_after_failover()


def restamp_overtakes_blind_write(*broken):
    """A query of a blind key ends while the write is held, and restamps the old value with a higher version."""
    world = IntactScript(broken, known=())
    world.do(1, "put", "x", 1, {1, 2})
    world.elect(1, {1, 3}, above=9)
    world.ask_for(1, "get", "x", None)
    world.do(1, "txn", "x", ((), (("x", 2),)), {1, 3})
    return world.read_after_failover()


def reverted_comparison(*broken):
    """A key that is compared and put is not verified, and the comparison holds for a reverted record."""
    world = CorruptScript(broken)
    world.do(1, "put", "x", 5, FIRST)
    world.victim.store.corrupt("x", world.victim.store.past["x"][0])
    world.do(1, "txn", "x", ((("x", 1),), (("x", 2),)), FIRST)
    return world


def outlives_what_it_compared(*broken):
    """A transaction expects no version of a key that it compared, and is kept when the write it saw is discarded."""
    world = IntactScript(broken)
    world.do(1, "txn", "z", OTHER, FIRST)
    world.flush(*FIRST)
    world.rest(world.nodes[1])
    world.ask_for(1, "txn", BOTH, BLIND)
    world.ask_for(1, "txn", "x", ((("x", 2),), (("x", 3),)))
    world.pump(FIRST, lambda message: registers_for(2, 3)(message) and len(message.body[2]) > 1)
    world.crash(1)
    world.elect(2, {2, 3}, above=9)
    world.do(2, "put", "y", 5, {2, 3})
    world.do(2, "mget", BOTH, None, {2, 3})
    return world.read_after_failover((1, 3), (1, 3))


# The marker


def vote_without_register(*broken):
    """A member that lacks the register acknowledges the marker, and the writes are unlisted with one replica."""
    world = IntactScript(broken)
    world.do(1, "txn", BOTH, BLIND, FIRST, lambda m: registers_for(3)(m) or (markers(m) and m.to == 2))
    world.flush(1, 3)
    world.close_register()
    return world.read_after_failover()


def vote_for_a_gap(*broken):
    """A marker's range includes a plain write, which is acknowledged although no follower has it."""
    world = IntactScript(broken)
    world.ask_for(1, "txn", "z", OTHER)
    world.ask_for(1, "txn", "y", ((), (("y", 2),)))
    world.ask_for(1, "put", "x", 2)
    world.ask_for(1, "txn", "z", ((), (("z", 4),)))
    world.pump(FIRST, lambda message: message.kind == "accept" and message.body[0] == "x")
    world.flush(2, 3)
    return world.read_after_failover()


def numbers_of_another_ballot(*broken):
    """A member has an earlier leader's register with the same numbers, and applies that one."""
    world = IntactScript(broken, known=())
    world.do(1, "txn", "xz", ((), (("x", 7), ("z", 7))), FIRST, registers_for(1, 2))
    world.elect(1, {1, 2}, above=9)
    world.do(1, "txn", BOTH, BLIND, FIRST, lambda m: registers_for(3)(m) or (markers(m) and m.to == 2))
    world.flush(1, 3)
    world.close_register()
    return world.read_after_failover()


def unchosen_entry_applied(*broken):
    """A late marker applies an unchosen transaction, and a leader that never saw its register finds half of it."""
    world = IntactScript(broken)
    world.do(1, "txn", "z", OTHER, FIRST, markers)
    world.do(1, "txn", BOTH, BLIND, {3})
    world.tell(world.nodes[1], 3, "apply", range(4, 5))
    world.pump({3})
    world.elect(2, {1, 2}, above=9)
    world.do(2, "get", "x", None, {2, 3})
    world.do(2, "get", "y", None, {1, 2})
    return world


def unlisted_with_the_marker(*broken):
    """An entry is unlisted while its marker is lost."""
    world = IntactScript(broken)
    world.do(1, "txn", BOTH, BLIND, FIRST, markers)
    world.close_register()
    return world.read_after_failover()


def marker_after_purge(*broken):
    """A late marker makes a member with an old register store a value whose tombstone was purged."""
    world = IntactScript(broken)
    world.do(1, "txn", BOTH, BLIND, FIRST)
    late = world.nodes[3].owed[0]
    world.flush(*FIRST)
    world.rest(world.nodes[1])
    world.do(1, "del", "x", None, FIRST, registers_for(3))
    purge(world, 1, "x", nothing)
    world.deliver(late)
    return world.read_after_failover()


def skipped_for_a_garbled_version(*broken):
    """A member votes for a write that it skipped because of a garbled version, which then turns intact again."""
    world = CorruptScript(broken)
    world.victim = world.nodes[3]
    intact = world.victim.store["x"]
    world.garble("x")
    world.do(1, "txn", BOTH, BLIND, FIRST, lambda message: markers(message) and message.to == 2)
    world.flush(1, 3)
    world.victim.store.corrupt("x", intact)
    world.close_register()
    return world.read_after_failover()


# The delayed sync


def applied_on_node_3(broken):
    world = IntactScript(broken)
    world.do(1, "txn", BOTH, BLIND, FIRST, lambda message: markers(message) and message.to == 2)
    world.flush(1)
    return world


def crash_of_node_3(world):
    world.crash(3)
    world.close_register()
    return world.read_after_failover()


def acknowledged_before_the_sync(*broken):
    """A member acknowledges a marker and loses the writes in a crash."""
    return crash_of_node_3(applied_on_node_3(broken))


def resent_before_the_sync(*broken):
    """A member votes for resent writes because it has them, although only in memory."""
    world = applied_on_node_3(broken)
    world.retransmit(world.nodes[1])
    world.pump({1, 3})
    return crash_of_node_3(world)


def unsynced_tombstone(*broken):
    """A member reports a tombstone that a crash then loses, and its old value outlives the purge."""
    world = IntactScript(broken)
    world.do(1, "txn", "x", ((), (("x", None),)), FIRST)
    world.flush(1, 2)
    world.rest(world.nodes[1])
    world.pump({1, 2})
    purge(world, 1, "x", lambda message: message.kind == "purge" and message.to == 3)
    world.crash(3)
    return world.read_after_failover(voters=(3, 2))


# Reads


def held_write_read(*broken):
    """A read returns the held write of a transaction that is never chosen."""
    world = IntactScript(broken)
    world.do(1, "txn", BOTH, BLIND, {1})
    world.do(1, "get", "x", None, FIRST)
    return world.read_after_failover()


def released_and_plain_read(*broken):
    """A read of a released write and of a plain write in flight does not wait for the plain one."""
    world = IntactScript(broken)
    world.do(1, "put", "y", 5, {1})
    world.do(1, "txn", "x", ((), (("x", 2),)), FIRST, markers)
    world.do(1, "mget", BOTH, None, FIRST)
    return world.read_after_failover()


def released_read_of_a_deposed_leader(*broken):
    """A deposed leader returns its released write without a confirmation."""
    world = IntactScript(broken)
    world.do(1, "txn", BOTH, BLIND, FIRST, markers)
    world.elect(2, {2, 3}, above=9)
    world.do(2, "put", "x", 5, {2, 3})
    world.do(1, "get", "x", None, {1})
    return world


# The rejected rule


def omitted_by_an_unchosen_register(*broken):
    """Only the leader has a transaction's writes and the register that omits it; its successor queries the others."""
    world = IntactScript(broken)
    world.do(1, "txn", BOTH, BLIND, FIRST, markers)
    world.do(1, "txn", "z", OTHER, {1})
    return world.read_after_failover(voters=(1, 3))


SCHEDULES = {
    "blind_version": garbled_expectation,
    "blind_known": restamp_overtakes_blind_write,
    "compared_verify": reverted_comparison,
    "compared_expect": outlives_what_it_compared,
    "apply_missing": vote_without_register,
    "apply_gap": vote_for_a_gap,
    "apply_ballot": numbers_of_another_ballot,
    "apply_all": unchosen_entry_applied,
    "apply_unlist": unlisted_with_the_marker,
    "apply_purge": marker_after_purge,
    "apply_garbled": skipped_for_a_garbled_version,
    "apply_early": acknowledged_before_the_sync,
    "sync_accept": resent_before_the_sync,
    "sync_tombstone": unsynced_tombstone,
    "released_held": held_write_read,
    "released_any": released_and_plain_read,
    "released_confirm": released_read_of_a_deposed_leader,
    "omit": omitted_by_an_unchosen_register,
}

if __name__ == "__main__":
    sys.exit(main([], SCHEDULES))
