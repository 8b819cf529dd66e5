"""The limits of requests, commands and buffers. Exceeding one gives an error and changes nothing."""

import contextlib
import resource
import socket

from harness.resp import encode
from harness.waiting import eventually
from support import VALUE_BYTES, SharedCase, info, metrics, node_limits

MIB = 1 << 20
LARGEST = b"v" * VALUE_BYTES


class SizeTests(SharedCase):
    def test_request_sizes(self):
        for request in (b"*%d\r\n" % (MIB + 1), b"*2\r\n$3\r\nGET\r\n$%d\r\n" % (32 * MIB + 1), b"x" * (64 << 10)):
            connection = self.connect()
            connection.socket.sendall(request)
            self.assert_error(connection.read(), "ERR", "Protocol error")
            self.assert_closed(connection)

    def test_key_and_value_sizes(self):
        key, longest = b"key", b"k" * (64 << 10)
        self.assertEqual(self.redis.call("MSET", key, LARGEST, longest, 1), "OK")
        for command in (
            ["SET", longest + b"k", 1],
            ["SET", key, LARGEST + b"v"],
            ["APPEND", key, "v"],
            ["SETRANGE", key, VALUE_BYTES, "v"],
            ["MSET", "small", 1, "large", LARGEST + b"v"],
            ["RPUSH", "list", "small", LARGEST + b"v"],
        ):
            self.assert_error(self.redis.call(*command), "ERR")
        self.assertTrue(self.redis.pipeline([["DBSIZE"], ["MGET", key, longest]]) == [2, [LARGEST, b"1"]])

    def test_a_command_transaction_or_script_that_writes_too_much(self):
        pairs = [number for number in range(300_001) for _ in range(2)]
        script = "for i = 1, 161 do redis.pcall('setrange', i, ARGV[1], 'v') end"
        for commands in (
            [["MSET", *pairs]],
            [["MULTI"], ["MSET", *pairs[:5_000]], ["MSET", *pairs[5_000:]], ["EXEC"]],
            [["EVAL", script, 0, VALUE_BYTES - 1]],
        ):
            self.assertIn("nothing was changed", self.redis.pipeline(commands)[-1].text)
            self.assertEqual(self.redis.call("DBSIZE"), 0)

    def test_a_reply_that_is_too_long(self):
        self.redis.call("SET", "k", LARGEST)
        self.assert_error(self.redis.call("MGET", *["k"] * 65), "ERR", "returns more than")

    def test_a_transaction_that_is_too_long(self):
        replies = self.redis.pipeline([["MULTI"], *[["SET", "k", LARGEST]] * 144, ["EXEC"], ["EXISTS", "k"]])
        self.assert_error(replies[-3], "ERR", "a transaction is limited")
        self.assert_error(replies[-2], "EXECABORT")
        self.assertEqual(replies[-1], 0)

    def test_a_transaction_does_not_run_without_its_watches(self):
        replies = self.redis.pipeline([["WATCH", *range(10_001)], ["MULTI"], ["SET", "k", 1], ["EXEC"], ["GET", "k"]])
        self.assert_error(replies[0], "ERR", "WATCH is limited")
        self.assertIsNone(replies[-1])

    def test_scripts_without_end(self):
        hasty = self.connect(self.start(extra=node_limits(redis_script_timeout_ms=200)).redis())
        for redis, script, cause in (
            (hasty, "while true do end", "more than 200 ms"),
            (self.redis, "local s = 'x' while true do s = s .. s end", ""),
        ):
            self.assert_error(redis.call("EVAL", f"redis.call('set', 'k', 1) {script}", 0), "BUSY", cause)
            self.assertIsNone(redis.call("GET", "k"))


class ConnectionTests(SharedCase):
    def metric(self, name):
        return metrics(self.cluster, self.node)[f"kv_redis_{name}"]

    def test_a_client_that_does_not_read_holds_up_only_itself(self):
        # It connects to the leader, so that the replies need not cross between nodes.
        self.node = self.cluster.leader()
        lazy, other = (self.connect(self.cluster.redis(self.node)) for _ in range(2))
        other.call("SET", "k", LARGEST)
        lazy.send(*[["GET", "k"]] * 400, ["SET", "reached", 1])
        eventually(lambda: self.metric("buffer_bytes") >= 32 * MIB, "the client's buffer fills")
        for number in range(1, 21):
            self.assertEqual(other.call("INCR", "n"), number)
        self.assertLess(self.metric("buffer_bytes"), 128 * MIB)
        self.assertIsNone(other.call("GET", "reached"))
        self.assertTrue(all(lazy.read() == LARGEST for _ in range(400)))
        self.assertEqual(lazy.read(), "OK")

    def test_a_slow_subscriber_is_disconnected(self):
        slow, attentive = self.connect(), self.connect()
        for subscriber in (slow, attentive):
            subscriber.call("SUBSCRIBE", "flood")
        dropped = self.metric("dropped_connections_total")
        for _ in range(200):
            self.redis.call("PUBLISH", "flood", LARGEST)
            self.assertTrue(attentive.read() == [b"message", b"flood", LARGEST])
            if self.metric("dropped_connections_total") > dropped:
                break
        with self.assertRaises(ConnectionError):
            for _ in range(200):
                slow.read()
        self.assertEqual(attentive.call("PING"), [b"pong", b""])

    def test_ten_thousand_idle_connections(self):
        _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        maximum = int(self.redis.call("CONFIG", "GET", "maxclients")[1])
        count = min(10_000, most - 500, maximum - 50)
        self.assertGreaterEqual(count, min(10_000, most // 4))
        with contextlib.ExitStack() as stack:
            for number in range(count):
                idle = stack.enter_context(socket.create_connection(self.address, 120))
                # Waiting now and then keeps the listener's backlog from overflowing.
                if number % 100 == 0 or number == count - 1:
                    idle.sendall(encode(["PING"]))
                    self.assertEqual(idle.recv(7, socket.MSG_WAITALL), b"+PONG\r\n")
            eventually(lambda: self.metric("connections") > count, "the node counts the connections")
            self.assertEqual(self.connect().call("INCR", "n"), 1)
        eventually(lambda: int(info(self.redis)["connected_clients"]) < 50, "the node closes the connections")

    def test_metrics(self):
        before = metrics(self.cluster, self.node)
        self.redis.pipeline([["INCR", "n"]] * 10)
        self.connect().socket.sendall(b"*x\r\n")
        self.block(self.node, "BLPOP", "jobs", 0)

        def growth(name):
            return self.metric(name) - before[f"kv_redis_{name}"]

        eventually(lambda: growth("protocol_errors_total") == 1, "the protocol error is counted")
        eventually(lambda: self.metric("blocked_clients") == 1, "the blocked client is counted")
        self.assertGreaterEqual(growth("commands_total"), 11)
        self.assertGreaterEqual(growth("batches_total"), 2)
        self.assertEqual([growth("uncertain_total"), growth("not_applied_total")], [0, 0])
