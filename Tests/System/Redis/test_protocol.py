"""The wire protocol, well and badly spoken, and the commands about the connection."""

import errno
import random
import socket

import support
from harness.resp import Connection, encode
from support import SharedCase, reference

END = b"QUIT\r\n"
INLINE = (
    b"PING\n",
    b"\r\n\r\n  \r\nPING\r\n",
    b'  set   k\t"a b\\x00\\xff\\n\\""\r\nget k\r\n',
    b"set k 'it\\'s \\n'\r\nget k\r\n",
    b'set k ""\r\nstrlen k\r\n',
    b'set k "unbalanced\r\n',
    b'set k "a"b\r\n',
    b'rpush l "2\\x00x" "\\x00" 1\r\nsort l\r\n',
    b"nosuchcommand a b\r\n",
)
FRAMED = (
    b"*0\r\n*-1\r\n*1\r\n$4\r\nPING\r\n",
    b"*1\r\n$0\r\n\r\n",
    b"*x\r\n",
    b"*99999999999999999999\r\n",
    b"*1\r\n:1\r\n",
    b"*1\r\n*1\r\n$4\r\nPING\r\n",
    b"*1\r\n$-1\r\n",
    b"*1\r\n$x\r\n",
    b"*1\r\n$9223372036854775807\r\n",
    b"SET k before\r\nGET k\r\n*2\r\n$3\r\nGET\r\n$-5\r\n",
    encode([b"no\r\n+OK", b"a\r\nb"]),
)
SESSIONS = (
    "HELLO 4; HELLO x; HELLO 3 SETNAME; GET absent",
    "CLIENT GETNAME; CLIENT SETNAME app; CLIENT GETNAME; CLIENT SETNAME 'a b'; CLIENT NOSUCH",
    "SELECT 16; SELECT -1; SELECT x; SELECT 15; SET k 1; MULTI; RESET; GET k; EXEC",
    "EXEC; DISCARD; MULTI; MULTI; PING; EXEC; MULTI; EXEC",
    "MULTI; SET k 1; NOSUCH; EXEC; MULTI; SET k 1; GET; EXEC; GET k",
    "MULTI; SELECT 3; SET k 3; BLPOP list 0; EXEC; GET k",
    "WATCH k; SELECT 1; SET k 1; MULTI; PING; EXEC; WATCH k; FLUSHDB; MULTI; PING; EXEC",
    "WATCH k; SET k 1; DEL k; MULTI; PING; EXEC; WATCH k; RPUSH k 1; FLUSHDB; MULTI; PING; EXEC",
    "WATCH k; DEL k; FLUSHDB; SET other 1; MULTI; SET k 1; EXEC",
    "UNSUBSCRIBE; SUBSCRIBE a b a; PSUBSCRIBE a*; PING; PING x; UNSUBSCRIBE b; UNSUBSCRIBE; PUNSUBSCRIBE; PING",
    "SUBSCRIBE a; RESET; GET k",
    "CLIENT REPLY SKIP; INCR n; INCR n; CLIENT REPLY OFF; INCR n; NOSUCH; CLIENT REPLY ON; GET n",
    "SET k 1; QUIT; SET k 2",
)


def exchange(address, packets):
    """Everything that the server sends until it closes the connection."""
    with Connection(address) as connection:
        for packet in packets:
            connection.socket.sendall(packet)
        return connection.input.read()


class ProtocolTests(SharedCase):
    def compare(self, request, split=False):
        self.assertEqual(self.redis.call("FLUSHALL"), self.connect(reference().address).call("FLUSHALL"))
        packets = [bytes([byte]) for byte in request] if split else [request]
        with self.subTest(request=request):
            self.assertEqual(exchange(self.address, packets), exchange(reference().address, [request]))

    def test_inline_commands(self):
        for request in INLINE:
            self.compare(request + END)

    def test_malformed_frames(self):
        for request in FRAMED:
            self.compare(request + END)

    def test_connection_state(self):
        for session in SESSIONS:
            self.compare(session.replace("; ", "\r\n").encode() + b"\r\n" + END)

    def test_requests_split_at_every_byte(self):
        self.compare(
            encode(["SET", "k", b"\r\n$1\r\n" * 20]) + b'APPEND k "x y"\r\n' + encode(["GET", "k"]) + END, True
        )

    def test_half_a_request_or_transaction_has_no_effect(self):
        for request in (encode(["SET", "k", "value"])[:-3], b"MULTI\r\nSET k 1\r\n"):
            connection = self.connect()
            connection.socket.sendall(request)
            connection.socket.shutdown(socket.SHUT_WR)
            connection.input.read()
            self.assertIsNone(self.redis.call("GET", "k"))

    def test_an_http_request_runs_no_commands(self):
        """A web page can make a browser send this."""
        exchange(self.address, [b"POST / HTTP/1.1\r\nHost: localhost\r\n\r\nSET k 1\r\n" + END])
        self.assertIsNone(self.redis.call("GET", "k"))

    def test_garbage_leaves_the_node_and_its_data_intact(self):
        self.redis.pipeline([["SET", "precious", "value"], ["RPUSH", "treasure", *range(1_000)]])
        valid = [encode(line.split()) for line in ("SET k v", "MULTI", "EXEC", "HELLO 3", "LPUSH l 1 2", "SUBSCRIBE c")]
        pieces = [*valid, *INLINE, *FRAMED, b"*", b"$", b"\r", b"\n", b"-", b'"', b"\\", b"\0", b"2147483648"]
        for seed in range(support.first_seed, support.first_seed + 300):
            generator = random.Random(seed)
            request = bytearray(b"".join(generator.choices(valid, k=3) + generator.choices(pieces, k=5)))
            for _ in range(generator.randrange(4)):
                at = generator.randrange(len(request) + 1)
                request[at : at + generator.randrange(3)] = generator.randbytes(generator.choice((0, 1, 1, 200)))
            with self.subTest(seed=seed), Connection(self.address) as connection:
                try:
                    connection.socket.sendall(request)
                    connection.socket.shutdown(socket.SHUT_WR)
                    connection.input.read()
                except OSError as error:
                    # The node may reset a connection that it closes with unread input.
                    self.assertIn(error.errno, (errno.ECONNRESET, errno.EPIPE, errno.ENOTCONN), error)
        self.assertEqual(self.redis.pipeline([["GET", "precious"], ["LLEN", "treasure"]]), [b"value", 1_000])


class TimedTests(SharedCase):
    """Replies that the differential tests cannot compare, checked against the server's own clock."""

    def test_times_within_a_transaction(self):
        commands = ("TIME", "SET k 1 PX 500000", "PEXPIRETIME k", "PTTL k", "TTL k", "XADD x * a 1", "XADD x * a 2")
        replies = self.redis.pipeline([["MULTI"], *(command.split() for command in commands), ["EXEC"]])[-1]
        now = int(replies[0][0]) * 1_000 + int(replies[0][1]) // 1_000
        self.assertEqual(replies[1:], ["OK", now + 500_000, 500_000, 500, b"%d-0" % now, b"%d-1" % now])
