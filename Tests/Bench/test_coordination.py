"""Tests of the coordination client's checks, against scripted servers on the loopback interface."""

import concurrent.futures
import contextlib
import pathlib
import socket
import sys
import unittest

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "System"))

import coordination_client as client
from generator import Result
from harness.ports import LOOPBACK
from test_generator import END, PATIENCE, STREAM, Peer, chunk

RECORD = b'{"key":"w/000000","value":"%0100d"}' % 1
RESET = chunk(b"id: first\nevent: reset\ndata: {}\n\n")
HEARTBEAT = chunk(b"event: heartbeat\ndata: {}\n\n")
PUT = chunk(b"event: put\ndata: %s\n\n" % RECORD)
RESPONSE = STREAM + chunk(RECORD) + END


class CoordinationTests(unittest.TestCase):
    def setUp(self) -> None:
        client.binary(False)
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))
        self.listeners = [self.enterContext(socket.create_server((LOOPBACK, 0))) for _ in range(2)]
        self.ports = [listener.getsockname()[1] for listener in self.listeners]

    def accept(self, server: int, target: str) -> Peer:
        self.listeners[server].settimeout(PATIENCE)
        peer = Peer(self.enterContext(self.listeners[server].accept()[0]))
        self.enterContext(contextlib.closing(peer.input))
        self.assertIn(target, peer.request()[0])
        return peer

    def watch(self, *commands: bytes, patience: float = PATIENCE) -> Peer:
        def run() -> Result:
            with client.watching("http", "prefix", "w/", 1, self.ports, patience) as watchers:
                return [watchers(command) for command in commands][-1]

        self.result = self.pool.submit(run).result
        stream = self.accept(0, "GET /watch?prefix=w/")
        stream.send_bytewise(STREAM + RESET)
        return stream

    def test_a_repeat_does_not_hide_a_lost_event(self) -> None:
        stream = self.watch(client.WAVE, client.WAVE, patience=3)
        writer = self.accept(0, "PUT")
        stream.send(PUT)
        writer.send(RESPONSE)
        writer.request()
        stream.send(PUT)
        writer.send(RESPONSE)
        self.assertRaisesRegex(OSError, "1 watchers lack event 2", self.result)

    def test_a_watcher_resumes_from_its_last_id_and_lists_after_a_reset(self) -> None:
        stream = self.watch(client.EXPECT_KILL, client.WAVE)
        writer = self.accept(1, "PUT")
        stream.send(HEARTBEAT + END)
        resumed = self.accept(1, "GET /watch")
        self.assertIn("Last-Event-ID: first", resumed.fields)
        resumed.send(STREAM + RESET)
        self.accept(1, "GET /keys?prefix=w/").send(RESPONSE)
        writer.send(RESPONSE)
        self.assertEqual((self.result()["resets"], self.result()["events"]), (1, 0))

    def test_a_short_listing_fails(self) -> None:
        result = self.pool.submit(client.rate, "http", "list", "w/", 2, 1, self.ports[:1]).result
        self.accept(0, "GET /keys").send(RESPONSE)
        self.assertRaisesRegex(OSError, "1 valid keys instead of 2", result)


if __name__ == "__main__":
    unittest.main()
