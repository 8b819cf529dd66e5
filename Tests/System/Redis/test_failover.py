"""A leader's crash is invisible to clients of the other nodes."""

import itertools
import tempfile
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from harness import resp
from harness.program import executable
from harness.redis_servers import RedisCluster
from harness.waiting import eventually

DEPTHS = (1, 1, 1, 1, 4, 16)
"""The pipeline depth of each client."""


def increment(address, depth, replies, done):
    with resp.Connection(address) as connection:
        while not done.is_set():
            replies += connection.pipeline([("INCR", "count")] * depth)


class FailoverTests(unittest.TestCase):
    def test_increments_through_followers_count_exactly_once_when_the_leader_is_killed(self):
        directory = self.enterContext(tempfile.TemporaryDirectory(prefix="kv-test-"))
        cluster, count = self.enterContext(RedisCluster(executable(build=False), directory)), 0
        # Several kills, because only some fall between a commit and its reply.
        for _ in range(3):
            cluster.await_settled()
            leader = cluster.leader()
            addresses = [cluster.redis(name) for name in cluster.nodes if name != leader]
            histories = self.increment_during(cluster.servers[leader].kill, addresses)
            replies = list(itertools.chain(*histories))
            self.assertEqual([reply for reply in replies if not isinstance(reply, int)], [])
            self.assertEqual(sorted(replies), list(range(count + 1, count + len(replies) + 1)))
            for history in histories:
                self.assertEqual(history, sorted(history))
            count += len(replies)
            cluster.start()
            for name in cluster.nodes:
                with resp.Connection(cluster.redis(name)) as connection:
                    self.assertEqual(connection.call("GET", "count"), b"%d" % count)

    def increment_during(self, fault, addresses):
        """Each client's replies."""
        histories, done = [[] for _ in DEPTHS], threading.Event()

        def await_progress():
            goals = [len(history) + 20 * depth for history, depth in zip(histories, DEPTHS, strict=True)]
            eventually(
                lambda: (
                    any(result.done() for result in results)
                    or all(len(history) >= goal for history, goal in zip(histories, goals, strict=True))
                ),
                "every client gets replies",
            )

        with ThreadPoolExecutor(len(DEPTHS)) as pool:
            clients = zip(itertools.cycle(addresses), DEPTHS, histories)
            results = [pool.submit(increment, *client, done) for client in clients]
            try:
                await_progress()
                fault()
                await_progress()
            finally:
                done.set()
        for result in results:
            result.result()
        return histories
