#!/usr/bin/env python3
"""Schedules that give a wrong result without one rule of busy.py, and the right one with it."""

import sys

from busy import Busy
from registers import REGISTER
from scripted import FIRST, Several, main
from transaction_schedules import ABSENT, BOTH, TWO, purge, writes_a_key


class Script(Several, Busy):
    pass


def started(broken):
    world = Script(broken=broken)
    world.elect(1, FIRST)
    world.do(1, "mget", BOTH, None, FIRST)
    return world


def read_after_failover(world):
    world.crash(1)
    world.elect(2, {2, 3}, above=19)
    world.do(2, "mget", BOTH, None, {2, 3})
    return world


def uncommitted_read(*broken):
    """A read returns the write of a transaction that is never committed."""
    world = started(broken)
    world.do(1, "txn", BOTH, (ABSENT, TWO), {1})
    world.do(1, "get", "x", None, FIRST)
    return read_after_failover(world)


def partly_committed_read(*broken):
    """A read of two keys returns when the later write is committed, and the earlier one is then lost."""
    world = started(broken)
    world.do(1, "put", "x", 1, {1})
    world.do(1, "put", "y", 2, FIRST)
    world.do(1, "mget", BOTH, None, FIRST)
    return read_after_failover(world)


def read_restamps_locked_key(*broken):
    """A read restamps a key that a recovered transaction compared, so the next leader drops the transaction."""
    world = started(broken)
    world.do(1, "put", "x", 1, {1, 2})
    world.do(1, "txn", BOTH, ((("x", 1),), (("y", 2),)), FIRST, writes_a_key)
    world.elect(3, {2, 3}, above=9, lost=lambda message: message.kind == "accept" and message.body[0] == REGISTER)
    world.do(3, "get", "x", None, {2, 3})
    return read_after_failover(world)


def purge_of_listed_key(*broken):
    """A tombstone is purged while the register lists a finished write of its key, which the next leader repeats."""
    world = started(broken)
    world.do(1, "txn", BOTH, (ABSENT, TWO), FIRST)
    world.do(1, "del", "x", None, FIRST)
    purge(world, 1, "x", lambda message: False)
    return read_after_failover(world)


SCHEDULES = {
    "read_commit": uncommitted_read,
    "read_prefix": partly_committed_read,
    "read_locked": read_restamps_locked_key,
    "purge_listed": purge_of_listed_key,
    "purge": purge_of_listed_key,
}

if __name__ == "__main__":
    sys.exit(main([], SCHEDULES))
