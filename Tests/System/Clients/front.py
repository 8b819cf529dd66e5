"""A TLS proxy in front of a node. It counts what a client sends, and can be slow, disturb requests or change its
certificate."""

import asyncio
import contextlib
import json
import re
import socket
import ssl

from harness.ports import free_port
from harness.relay import LOOP, Relay, race

_PROBLEM = {
    "type": "urn:kv:problem:electing",
    "status": 503,
    "detail": "",
    "code": "electing",
    "outcome": "not_applied",
}
_BODY = json.dumps(_PROBLEM | {"title": "Electing"}).encode()
_REJECTION = (
    b"HTTP/1.1 503 Service Unavailable\r\nContent-Type: application/problem+json\r\nKV-Served-By: worker1\r\n"
    b"Content-Length: %d\r\n\r\n%b" % (len(_BODY), _BODY)
)
_TLS_HANDSHAKE = b"\x16"


def _shut_down(connection):
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


class Front(Relay):
    def __init__(self, host, target):
        self.handshake_seconds = self.response_seconds = 0
        self.rejections = 0
        """How many more increments get a response that allows a retry."""
        self.plain_connections = 0
        self.requests = []
        """The first line of each."""
        self.disturb = lambda request: None
        """Returns None to forward the request, a delay in seconds, "hold", "cut" or the bytes of a response."""
        self.held = []
        self._tls = None
        super().__init__(target, (host, free_port()))

    def present(self, directory):
        """New connections get the node certificate from this security directory."""
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(directory / "worker1.crt", directory / "worker1.key")
        self._tls = tls

    def release(self):
        """Delivers the held requests, whose clients may have left, and waits for their responses."""
        while self.held:
            with socket.create_connection(self.target) as connection:
                connection.sendall(self.held.pop())
                connection.recv(1)

    async def serve(self, client):
        await asyncio.sleep(self.handshake_seconds)
        self.plain_connections += await self._first_byte(client) not in (_TLS_HANDSHAKE, b"")
        with contextlib.ExitStack() as stack:
            requests = asyncio.StreamReader()
            # A transport that is cut during its handshake outlives `client`, and would block its descriptor number.
            stack.callback(_shut_down, client)
            to_client, _ = await LOOP.connect_accepted_socket(
                lambda: asyncio.StreamReaderProtocol(requests), client.dup(), ssl=self._tls
            )
            stack.callback(to_client.abort)
            responses, to_node = await asyncio.open_connection(*self.target)
            stack.callback(to_node.transport.abort)
            await race(
                self._forward_requests(requests, to_node, to_client), self._forward_responses(responses, to_client)
            )

    async def _first_byte(self, client):
        while True:
            with contextlib.suppress(BlockingIOError):
                return client.recv(1, socket.MSG_PEEK)
            await asyncio.sleep(0.005)

    async def _forward_requests(self, requests, to_node, to_client):
        with contextlib.suppress(OSError, EOFError):
            while True:
                head = await requests.readuntil(b"\r\n\r\n")
                length = re.search(rb"(?i)\ncontent-length: *(\d+)", head)
                body = await requests.readexactly(int(length[1]) if length else 0)
                self.requests.append(head.partition(b"\r")[0].decode())
                if self.rejections > 0 and (increments := (head + body).count(b"increment")):
                    self.rejections -= increments
                    to_client.write(_REJECTION)
                    continue
                match self.disturb(head + body):
                    case "cut":
                        return
                    case "hold":
                        self.held.append(head + body)
                    case bytes(response):
                        to_client.write(response)
                    case delay:
                        await asyncio.sleep(delay or 0)
                        to_node.write(head + body)

    async def _forward_responses(self, responses, to_client):
        with contextlib.suppress(OSError):
            while data := await responses.read(65_536):
                await asyncio.sleep(self.response_seconds)
                to_client.write(data)
