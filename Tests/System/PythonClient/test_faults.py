"""Threads write, read and watch while nodes are killed one after the other. Nothing may be lost, doubled or untold."""

import itertools
import json
import os
import random
import threading
import time
import unittest
from collections import Counter

from harness.waiting import eventually
from kvstore import BatchError, Change, Client, Conflict, Get, NotApplied, OutcomeUnknown, Reset, Unavailable
from store import Store

seconds = int(os.environ.get("TEST_SECONDS", 20))
"""How long nodes are killed."""
COUNTERS = [f"counter/{number}" for number in range(4)]
LISTS = [f"list/{number}" for number in range(12)]
"""Each is a text to which writers append a word, if nobody else has meanwhile."""


class Load:
    """What the threads did, and were told."""

    def __init__(self, clients):
        self.clients = clients
        self.lock, self.ending = threading.Lock(), threading.Event()
        self.added, self.unknown = Counter(), Counter()
        """How often each counter was certainly, and perhaps, incremented."""
        self.words = {"applied": set(), "unknown": set(), "not_applied": set()}
        """(key, word) that were appended, perhaps, or certainly not."""
        self.written = []
        """(key, version, resets that the watch had told before) of every acknowledged write."""
        self.problems, self.done = [], 0
        self.watch = clients[0].watch()
        self.resets, self.told, self.state = 0, set(), {}
        """What the watch said since its last Reset: (key, version), and the last change of each key."""
        self.threads = [threading.Thread(target=self.guard, args=(self.follow,))]
        for work, number in itertools.product((self.count, self.append, self.read), range(3)):
            self.threads.append(threading.Thread(target=self.guard, args=(work, clients[number % len(clients)])))

    def guard(self, work, *arguments):
        try:
            work(*arguments)
        except Exception as error:  # Told by the main thread.
            self.problems.append(f"{work.__name__}: {error!r}")

    def acknowledge(self, key, version, resets):
        with self.lock:
            self.done += 1
            self.written.append((key, version, resets))

    def count(self, client):
        while not self.ending.is_set():
            key = random.choice(COUNTERS)
            try:
                client.increment(key)
            except NotApplied:
                continue
            except OutcomeUnknown:
                with self.lock:
                    self.unknown[key] += 1
                continue
            with self.lock:
                self.added[key] += 1
                self.done += 1

    def append(self, client):
        while not self.ending.is_set():
            key, word = random.choice(LISTS), f"{random.getrandbits(48):012x}"
            outcome, resets = "applied", self.resets
            try:
                entry = client.get(key)
                if entry is None:
                    version = client.put(key, word.encode(), if_absent=True)
                else:
                    version = client.put(key, entry.value + b" " + word.encode(), if_version=entry.version)
                self.acknowledge(key, version, resets)
            except Unavailable:
                continue
            except (Conflict, NotApplied):
                outcome = "not_applied"
            except OutcomeUnknown:
                outcome = "unknown"
            with self.lock:
                self.words[outcome].add((key, word))

    def read(self, client):
        """Counters never show less than was acknowledged before the question."""
        while not self.ending.is_set():
            key = random.choice(COUNTERS)
            with self.lock:
                least = self.added[key]
            try:
                entry = client.get(key)
            except Unavailable:
                continue
            found = 0 if entry is None else int(entry.value)
            if found < least:
                self.problems.append(f"{key} was read as {found} after {least} acknowledged increments")

    def follow(self):
        for change in self.watch:
            with self.lock:
                if isinstance(change, Reset):
                    self.resets += 1
                    self.told, self.state = set(), {}
                else:
                    self.told.add((change.key, change.version))
                    self.state[change.key] = change

    def untold(self):
        """Writes that began after the last Reset was told, and were not."""
        with self.lock:
            return [
                (key, version)
                for key, version, resets in self.written
                if resets == self.resets and (key, version) not in self.told
            ]


class FaultTests(unittest.TestCase):
    def test_nodes_are_killed_one_after_the_other(self):
        store = Store()
        self.addCleanup(store.stop)
        store.start()
        with Client(store.addresses) as direct, Client(store.front) as through:
            load = Load([direct, through])
            self.addCleanup(load.watch.close)
            for thread in load.threads:
                thread.start()
            try:
                kills = self.kill_nodes(store, load)
                # What is written from now on is told after the last Reset.
                self.await_work(load, 300)
            finally:
                load.ending.set()
                for thread in load.threads[1:]:
                    thread.join()
            eventually(lambda: load.problems or not load.untold(), lambda: f"told were {load.untold()[:5]}")
            self.check(load, direct)
            load.watch.close()
            load.threads[0].join()
            self.assertEqual(load.problems, [])
            unknown = sum(load.unknown.values()) + len(load.words["unknown"])
            refused = len(load.words["not_applied"])
            print(f"{kills} kills, {load.resets} resets; writes: {load.done} acknowledged, ", end="")
            print(f"{unknown} unknown, {refused} not applied", end=" ... ", flush=True)

    def test_hung_node_and_lost_majority(self):
        store = Store()
        self.addCleanup(store.stop)
        store.start()
        with Client(store.addresses, timeout=60) as client:
            for key in LISTS:
                client.put(key, b"before")
            hung, killed, _ = store.servers["worker1"], store.servers["worker2"], store.servers["worker3"]
            hung.pause()
            self.assertEqual({client.get(key).value for key in LISTS}, {b"before"})
            killed.kill()
            with Client(store.addresses[2], timeout=1) as hasty:
                perhaps = set()
                for key in LISTS[:4]:
                    # A leader may have proposed the write before it knew that it is alone.
                    with self.assertRaises((NotApplied, OutcomeUnknown)) as caught:
                        hasty.put(key, b"after")
                    if caught.exception.outcome == "unknown":
                        perhaps.add(key)
                    with self.assertRaises(Unavailable):
                        hasty.get(key)
                with self.assertRaises(Unavailable):
                    list(hasty.keys())
                with self.assertRaises(BatchError) as caught:
                    hasty.batch([Get(LISTS[0])])
                self.assertIsInstance(caught.exception.results[0].error, Unavailable)
            hung.resume()
            self.assertLessEqual({key for key in LISTS if client.get(key).value != b"before"}, perhaps)

    def await_work(self, load, count):
        """Until so many more writes were acknowledged."""
        wanted = load.done + count
        eventually(lambda: load.problems or load.done >= wanted, "writes are acknowledged")

    def kill_nodes(self, store, load):
        deadline, kills = time.monotonic() + seconds, 0
        for name in itertools.cycle(store.nodes):
            if load.problems or time.monotonic() >= deadline:
                return kills
            self.await_work(load, 100)
            store.servers[name].kill()
            kills += 1
            self.await_work(load, 100)
            store.servers[name].start()
            store.await_healthy()
        return kills

    def check(self, load, client):
        self.assertEqual(load.problems, [])
        for key in COUNTERS:
            found = int(client.get(key).value)
            self.assertGreaterEqual(found, load.added[key], key)
            self.assertLessEqual(found, load.added[key] + load.unknown[key], key)
        found = [(key, word) for key in LISTS for word in client.get(key).value.decode().split()]
        self.assertEqual(len(found), len(set(found)), "a word was appended twice")
        self.assertEqual(load.words["applied"] - set(found), set(), "acknowledged words are lost")
        self.assertEqual(load.words["not_applied"] & set(found), set(), "words were appended that were said not to be")
        self.assertEqual(set(found) - load.words["applied"] - load.words["unknown"], set(), "nobody wrote these words")
        self.assertTrue(any(resets == load.resets for _, _, resets in load.written))
        for entry in client.entries():
            if entry.key in load.state:
                expected = Change("put", entry.key, entry.value, entry.version)
                eventually(
                    lambda entry=entry, expected=expected: load.state[entry.key] == expected, json.dumps(entry.key)
                )


if __name__ == "__main__":
    unittest.main()
