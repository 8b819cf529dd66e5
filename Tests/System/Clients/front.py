"""A TLS proxy in front of a node. It counts what a client sends, and can be slow, disturb requests or change its
certificate."""

import asyncio
import contextlib
import json
import re
import socket
import ssl
import threading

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


class Front:
    def __init__(self, host, target):
        self.handshake_seconds = self.response_seconds = 0
        self.rejections = 0
        """How many more increments get a response that allows a retry."""
        self.connections = self.plain_connections = 0
        self.requests = []
        """The first line of each."""
        self.disturb = lambda request: None
        """Returns None to forward the request, a delay in seconds, "hold", "cut" or the bytes of a response."""
        self.held = []
        self._target, self._tls, self._sessions = target, None, set()
        self._listener = socket.create_server((host, 0), backlog=512)
        self._listener.setblocking(False)
        self.port = self._listener.getsockname()[1]
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._accepting = self._loop.create_task(self._accept())
        self._thread.start()

    def present(self, directory):
        """New connections get the node certificate from this security directory."""
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(directory / "worker1.crt", directory / "worker1.key")
        self._tls = tls

    def cut(self):
        """Closes every connection."""
        self._end()

    def release(self):
        """Delivers the held requests, whose clients may have left, and waits for their responses."""
        while self.held:
            with socket.create_connection(self._target) as connection:
                connection.sendall(self.held.pop())
                connection.recv(1)

    def close(self):
        self._end(self._accepting)
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()
        self._listener.close()

    def _end(self, *others):
        async def end():
            tasks = [*others, *self._sessions]
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
            await asyncio.sleep(0)  # An aborted transport closes its socket in the next iteration.

        asyncio.run_coroutine_threadsafe(end(), self._loop).result()

    async def _accept(self):
        while True:
            client, _ = await self._loop.sock_accept(self._listener)
            self.connections += 1
            task = asyncio.create_task(self._serve(client))
            self._sessions.add(task)
            task.add_done_callback(self._sessions.discard)

    async def _serve(self, client):
        with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
            with contextlib.ExitStack() as until_handshake:
                until_handshake.enter_context(client)
                await asyncio.sleep(self.handshake_seconds)
                self.plain_connections += await self._first_byte(client) not in (_TLS_HANDSHAKE, b"")
                until_handshake.pop_all()
            requests = asyncio.StreamReader()
            to_client, _ = await self._loop.connect_accepted_socket(
                lambda: asyncio.StreamReaderProtocol(requests), client, ssl=self._tls
            )
            stack.callback(to_client.abort)
            responses, to_node = await asyncio.open_connection(*self._target)
            stack.callback(to_node.transport.abort)
            pumps = self._forward_requests(requests, to_node, to_client), self._forward_responses(responses, to_client)
            tasks = [asyncio.create_task(pump) for pump in pumps]
            for task in tasks:
                stack.callback(task.cancel)
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)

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
