"""The owners of sessions and locks. Run as a program, it holds keys until all are lost."""

import asyncio
import collections
import importlib
import itertools
import subprocess
import sys
import threading
import time

import kvstore

TTL = 10


class Registrar:
    """One session and a competing writer. Each put uses a new key, so an unknown outcome affects no later check."""

    def __init__(self, store, session):
        self.store, self.session, self.numbers = store, session, itertools.count()
        self.own, self.losses, self.may_lose = set(), collections.Counter(), False
        self.taken = {}
        """The competing writer's value, or None after a delete, and when it was acknowledged."""

    def step(self, rng):
        self.check_losses()
        if len(self.own) < 40:
            keys = [f"app/sessions/own/{next(self.numbers)}" for _ in range(5)]
            try:
                self.session.put_all({key: key.encode() for key in keys})
            finally:
                self.own |= self.session.held.intersection(keys)
        elif rng.random() < 0.2:
            self.take(rng.choice(sorted(self.own)), rng)
        self.check_store()

    def take(self, key, rng):
        self.own.remove(key)
        if value := rng.choice([None, None, b"rival", key.encode()]):
            self.store.put(key, value)
        else:
            rng.choice([self.store, self.session]).delete(key)
        self.taken[key] = (value, time.monotonic())

    def check_losses(self):
        for key, reason in self.session.lost.items():
            is_allowed = key not in self.own or (reason == "unconfirmed" and self.may_lose)
            assert is_allowed, f"{key} is {reason} without a cause; last error: {self.session.renewal_error}"
            self.losses[reason] += 1
            self.own.discard(key)
            self.session.delete(key)

    def check_store(self):
        entries = {entry.key: entry for entry in self.store.entries("app/sessions/own/")}
        now, held = time.monotonic(), self.session.held
        for key in self.own & held:
            assert key in entries and entries[key].value == key.encode(), f"{key} is held, but is {entries.get(key)}"
        for key, (value, since) in self.taken.items():
            found = (entries[key].value, entries[key].expires_at) if key in entries else (None, None)
            assert found == (value, None), f"the session changed {key} from {value} to {found}"
            assert key not in held or now < since + TTL, f"{key} was renewed after another writer took it"


class Lockers:
    def __init__(self):
        self.inside, self.token = threading.Lock(), ()

    def contend(self, store):
        with store.lock("contended", ttl=TTL, wait=5) as lock:
            assert self.inside.acquire(blocking=False), "two clients hold the lock"
            try:
                if lock.held:
                    assert lock.token > self.token, f"the token {lock.token} follows {self.token}"
                    self.token = lock.token
                    lock.wait_lost(0.1)
            finally:
                self.inside.release()


def released_client(repository, commit, directory):
    """Imports that commit's Python client under another name."""
    archive, tree = f"{directory}/client.zip", f"{commit}:Sources/Clients/Python/kvstore"
    subprocess.run(["git", "-C", repository, "archive", "--prefix=released_kvstore/", "-o", archive, tree], check=True)
    sys.path.append(archive)
    return importlib.import_module("released_kvstore")


async def hold(prefix, *addresses):
    async with kvstore.AsyncClient(addresses) as store, store.session(ttl=TTL) as session:
        await session.put_all({f"{prefix}{number}": b"" for number in range(100)})
        while session.held:
            await asyncio.sleep(0.1)
        print(*set(session.lost.values()))


if __name__ == "__main__":
    asyncio.run(hold(*sys.argv[1:]))
