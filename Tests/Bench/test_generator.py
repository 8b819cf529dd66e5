"""Tests of the native load generator, against scripted servers on the loopback interface."""

import concurrent.futures
import contextlib
import itertools
import json
import os
import pathlib
import socket
import ssl
import sys
import tempfile
import types
import unittest
from collections.abc import Iterator
from typing import Any

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "System"))

import generator
import machine
from harness import resp
from harness.ports import LOOPBACK
from harness.processes import output
from machine import BenchError
from servers import Credentials

PATIENCE = 60
OK, VALUE = b"+OK\r\n", b"$3\r\nabc\r\n"
STREAM = b"HTTP/1.1 200 OK\r\nContent-Type: application/x-ndjson\r\nTransfer-Encoding: chunked\r\n\r\n"
END = b"0\r\n\r\n"


class Peer:
    """The server's end of one connection."""

    def __init__(self, connection: socket.socket) -> None:
        connection.settimeout(PATIENCE)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.send, self.input = connection.sendall, connection.makefile("rb")

    def send_bytewise(self, data: bytes) -> None:
        for byte in data:
            self.send(bytes([byte]))

    def command(self) -> list[bytes]:
        count = int(self.input.readline()[1:])
        return [self.input.readline().strip() for _ in range(2 * count)][1::2]

    def request(self) -> tuple[str, Any]:
        """The method and target, and the JSON body."""
        first, *fields = (line.decode() for line in iter(lambda: self.input.readline().strip(), b""))
        self.fields = fields
        length = sum(int(field.partition(":")[2]) for field in fields if field.startswith("Content-Length"))
        return first.removesuffix(" HTTP/1.1"), json.loads(self.input.read(length) or "null")


@contextlib.contextmanager
def generating(
    protocol: str, what: str, requests: int, tls: tuple[ssl.SSLContext, Credentials] | None = None, **options: int
) -> Iterator[tuple[list[Peer], Any]]:
    """The generator's connections, and a function that waits for its result. The run ends after `requests`."""
    generator.binary(grpc=False, tls=bool(tls))
    context, credentials = tls or (None, None)
    with concurrent.futures.ThreadPoolExecutor(1) as pool, contextlib.ExitStack() as cleanup:
        listener = cleanup.enter_context(socket.create_server((LOOPBACK, 0)))
        if context:
            listener = cleanup.enter_context(context.wrap_socket(listener, True, do_handshake_on_connect=False))
        listener.settimeout(PATIENCE)
        ports = [listener.getsockname()[1]]
        cluster = types.SimpleNamespace(name="script", ports=ports, credentials=credentials, pids=[os.getpid()])
        plan = {"value_bytes": 3, "once": range(requests)} | options
        future = pool.submit(generator.generate, cluster, what, 100, PATIENCE, 0, protocol, **plan)
        peers = [Peer(cleanup.enter_context(listener.accept()[0])) for _ in range(2 if "batch" in protocol else 1)]
        for peer in peers:
            cleanup.enter_context(peer.input)
        yield peers, future.result


def results(operations: list[dict[str, str]], *indices: int, **changes: object) -> bytes:
    """One line of a batch response. A change to None removes the field."""
    success = {"status": 200, "value": "abc", "acks": 2}
    found = [operations[index] | success | {"index": index} | changes for index in indices]
    kept = [{name: value for name, value in result.items() if value is not None} for result in found]
    return json.dumps({"results": kept}, separators=(",", ":")).encode() + b"\n"


def chunk(content: bytes) -> bytes:
    return b"%x\r\n%s\r\n" % (len(content), content)


def response(content: bytes) -> bytes:
    return b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(content), content)


class RespTests(unittest.TestCase):
    def test_pipeline_has_one_wait_and_counts_each_command(self) -> None:
        for protocol, what, names, wait, replies in (
            ("resp", "get", [b"GET"] * 3, None, VALUE * 3),
            ("resp", "put", [b"SET"] * 3, None, OK * 3),
            ("resp-waitaof", "put", [b"SET"] * 3, ("WAITAOF", 1, 1, 0), OK * 3 + b"*2\r\n:1\r\n:2\r\n"),
        ):
            with self.subTest(protocol), generating(protocol, what, 2, clients=1, depth=3) as ([peer], result):
                for send in (peer.send, peer.send_bytewise):
                    self.assertEqual([peer.command()[0] for _ in names], names)
                    if wait:
                        self.assertEqual(resp.encode(peer.command()), resp.encode(wait))
                    send(replies)
                self.assertEqual(result()["requests"], 6)

    def test_wrong_reply_or_short_wait_fails_the_run(self) -> None:
        for protocol, what, replies, message in (
            ("resp", "put", OK + b"-ERR no leader\r\n", "ERR no leader"),
            ("resp", "put", OK * 3, "extra reply"),
            ("resp", "get", VALUE + b"$-1\r\n", "length -1"),
            ("resp", "get", VALUE + b"$2\r\nab\r\n", "length 2"),
            ("resp", "get", VALUE + b"$3\r\nabcd\r\n", "unexpected reply"),
            ("resp-waitaof", "put", OK * 2 + b"-ERR unknown command\r\n", "unknown command"),
            ("resp-waitaof", "put", OK * 2 + b"*2\r\n:0\r\n:2\r\n", "without a local sync"),
            ("resp-waitaof", "put", OK * 2 + b"*2\r\n:1\r\n:0\r\n", "without a replica"),
        ):
            with self.subTest(replies), generating(protocol, what, 1, clients=1, depth=2) as ([peer], result):
                peer.command()
                peer.send(replies)
                self.assertRaisesRegex(BenchError, message, result)


class HttpTests(unittest.TestCase):
    def test_only_the_general_protocol_sends_the_header_that_the_fast_path_declines(self) -> None:
        for protocol, what in itertools.product(("http", "http-general"), ("get", "put")):
            with self.subTest((protocol, what)), generating(protocol, what, 1, clients=1) as ([peer], result):
                target, _ = peer.request()
                self.assertEqual("Proxy-Connection: keep-alive" in peer.fields, protocol == "http-general")
                peer.send(response(b'{"key":"%s","acks":2,"value":"abc"}' % target.partition("/kv/")[2].encode()))
                self.assertEqual(result()["requests"], 1)


class BatchTests(unittest.TestCase):
    def test_operations_queue_while_two_requests_are_in_flight(self) -> None:
        with generating("http-batch", "put", 7, clients=4) as ([first, second], result):
            target, body = first.request()
            self.assertEqual((target, len(body["operations"])), ("POST /batch?stream=true&timeout=10000", 4))
            first.send(STREAM + chunk(results(body["operations"], 2)))
            target, _ = second.request()
            self.assertRegex(target, "^PUT /kv/bench/")
            rest = results(body["operations"], 3) + results(body["operations"], 1, 0)
            first.send_bytewise(chunk(rest[:20]) + chunk(rest[20:]) + END)
            _, body = first.request()
            self.assertEqual(len(body["operations"]), 2)
            first.send(response(results(body["operations"], 0, 1)))
            second.send(response(b'{"key":"%s","acks":2}' % target.removeprefix("PUT /kv/").encode()))
            self.assertEqual(result()["requests"], 7)

    def test_wrong_result_fails_the_run(self) -> None:
        for what, indices, changes, message in (
            ("put", (0, 1), {"status": 503}, "unexpected result"),
            ("put", (0, 1), {"acks": None}, "unexpected result"),
            ("get", (0, 1), {"key": "other"}, "unexpected result"),
            ("get", (0, 1), {"value": "ab"}, "unexpected result"),
            ("get", (0, 1), {"index": None}, "invalid index"),
            ("get", (0, 1), {"index": 2}, "invalid index"),
            ("get", (0, 0), {}, "invalid index"),
            ("get", (1,), {}, "only 1 results"),
        ):
            with self.subTest((indices, changes)), generating("http-batch", what, 2, clients=2) as ([peer, _], result):
                _, body = peer.request()
                peer.send(STREAM + chunk(results(body["operations"], *indices, **changes)) + END)
                self.assertRaisesRegex(BenchError, message, result)


@unittest.skipUnless(machine.has_library("openssl"), "needs libssl-dev")
class TlsTests(unittest.TestCase):
    def identity(self, address: str = LOOPBACK) -> tuple[ssl.SSLContext, Credentials]:
        """A server's context with a self-signed certificate, and the credentials of a client that trusts it."""
        folder = self.enterContext(tempfile.TemporaryDirectory())
        command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout key -out crt"
        output([*command.split(), "-subj", "/CN=test", "-addext", f"subjectAltName=IP:{address}"], cwd=folder)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(f"{folder}/crt", f"{folder}/key")
        return context, Credentials(f"{folder}/crt", "Bearer secret")

    def test_each_request_has_the_token_and_a_response_may_span_records(self) -> None:
        with generating("http", "put", 2, self.identity(), clients=1) as ([peer], result):
            for send in (peer.send, peer.send_bytewise):
                target, _ = peer.request()
                self.assertIn("Authorization: Bearer secret", peer.fields)
                send(response(b'{"key":"%s","acks":2}' % target.removeprefix("PUT /kv/").encode()))
            self.assertEqual(result()["requests"], 2)
            self.assertGreater(result()["handshake_server_cpu_seconds"], 0)

    def test_rejected_token_fails_the_run(self) -> None:
        with generating("http", "get", 1, self.identity(), clients=1) as ([peer], result):
            peer.request()
            peer.send(b"HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\n\r\n")
            self.assertRaisesRegex(BenchError, "401 Unauthorized", result)

    def test_untrusted_certificate_or_wrong_address_fails_the_run(self) -> None:
        for tls in ((self.identity()[0], self.identity()[1]), self.identity("127.0.0.2")):
            with generating("http", "get", 1, tls, clients=1) as ([peer], result):
                self.assertRaises(OSError, peer.request)
                self.assertRaisesRegex(BenchError, "certificate verify failed", result)


if __name__ == "__main__":
    unittest.main()
