"""A graceful shutdown does not split a pipeline."""

import socket

from harness.resp import encode
from harness.waiting import eventually
from support import Case


class ShutdownTests(Case):
    def test_a_pipeline_that_has_begun_is_finished(self):
        cluster = self.start(1, listener={"timeout_ms": 20_000})
        address, server = cluster.redis(cluster.nodes[0]), cluster.servers[cluster.nodes[0]]
        redis, command = self.connect(address), encode(["INCR", "count"])
        redis.socket.sendall(command + command[:5])
        self.assertEqual(redis.read(), 1)
        server.terminate()

        def is_stopping():
            with socket.socket() as probe:
                return probe.connect_ex(address) != 0

        eventually(is_stopping, "the listener accepts no more connections")
        redis.socket.sendall(command[5:] + command * 8)
        self.assertEqual([redis.read() for _ in range(9)], list(range(2, 11)))
        self.assert_closed(redis)
        self.assertEqual(server.await_exit(30), 0)
