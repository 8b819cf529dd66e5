"""Watches across planned restarts, and with more partitions than an event ID has room for."""

import itertools
import tempfile
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from harness.cluster import Cluster
from harness.configuration import majority
from harness.program import executable
from harness.waiting import eventually
from kvstore import Client, OutcomeUnknown, Put, Reset


class RestartTests(unittest.TestCase):
    def start(self, partitions, replicas=3):
        directory = self.enterContext(tempfile.TemporaryDirectory(prefix="kv-watch-"))
        settings = {"partitions": partitions, "replication": majority(replicas), "replace_after_ms": 600_000}
        self.cluster = self.enterContext(Cluster(executable(build=False), directory, settings=settings))
        self.cluster.await_settled()
        self.pool = self.enterContext(ThreadPoolExecutor())

    def connect(self, *nodes):
        return self.enterContext(Client([self.cluster.url(node) for node in nodes], timeout=60))

    def follow(self, watch):
        """A list that grows with the watch's events."""
        events = []
        self.pool.submit(events.extend, self.enterContext(watch))
        return events

    def test_a_rolling_restart_during_transactions_causes_no_reset(self):
        self.start(partitions=4)
        client = self.connect(*self.cluster.nodes)
        events, written, done = self.follow(client.watch()), [], threading.Event()
        self.addCleanup(done.set)

        def write():
            for number in itertools.count():
                puts = [Put(f"{{{number % 16}}}{name}", b"%d" % number) for name in "ab"]
                try:
                    client.transaction(then=puts)
                    written.extend((put.key, put.value) for put in puts)
                except OutcomeUnknown:
                    pass  # The watch need not deliver it.
                if done.wait(0.01):
                    return

        writer = self.pool.submit(write)
        eventually(lambda: len(events) > 64, "every partition is watched")
        first_event, first_write = len(events), len(written)
        for node in self.cluster.nodes:
            self.assertEqual(self.cluster.servers[node].stop(), 0)
            self.cluster.start()
            self.cluster.await_settled()
        done.set()
        writer.result()

        def has_caught_up():
            self.assertEqual(events[first_event:].count(Reset()), 0)
            return {(each.key, each.value) for each in events if each != Reset()} >= set(written[first_write:])

        eventually(has_caught_up, "every write is delivered")

    def test_a_short_id_resumes_on_another_node_or_resets(self):
        # Replicating this many partitions would overload a debug build.
        self.start(partitions=1024, replicas=1)
        client = self.connect("worker1")
        watch = client.watch()
        events = self.follow(watch)

        def has_position():
            before = watch.position
            client.put("before", b"")
            eventually(lambda: watch.position != before, "the position advances")
            # Only an ID with a checkpoint is this short.
            return len(events) > 1 and len(watch.position) < 1024

        eventually(has_position, "the watch has a short ID")
        watch.close()
        keys = {f"missed/{index}" for index in range(50)}
        for key in keys:
            client.put(key, b"")
        resumed = self.follow(self.connect("worker2").watch(after=watch.position))
        eventually(lambda: Reset() in resumed or {each.key for each in resumed} >= keys, "the watch catches up")
        self.assertNotIn(Reset(), resumed)
        self.cluster.kill()
        self.cluster.start()
        forgotten = self.follow(client.watch(after=watch.position))
        eventually(lambda: Reset() in forgotten, "a lost checkpoint causes a reset")
