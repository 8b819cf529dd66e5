"""Every waiter opens a short watch, so a busy lock must not exhaust a node's 128 streams."""

import contextlib
import http.client

from support import LockCase


class StreamTests(LockCase):
    def test_closed_watches_free_their_streams(self):
        for server in ("worker1", "controller"):
            for _ in range(200):
                with contextlib.closing(
                    http.client.HTTPConnection(*self.cluster.http[server], timeout=60)
                ) as connection:
                    connection.request("GET", "/watch?prefix=none")
                    self.assertEqual(connection.getresponse().status, 200)
