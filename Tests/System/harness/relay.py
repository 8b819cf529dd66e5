"""The TCP proxy. A test that disturbs or records connections overrides one of its coroutines."""

import asyncio
import contextlib
import socket
import threading

from .ports import free_address

CHUNK_BYTES = 64 << 10
LOOP = asyncio.new_event_loop()
_thread, _starting = threading.Thread(target=LOOP.run_forever, daemon=True), threading.Lock()


def call(coroutine):
    """Runs a coroutine on the thread that all relays share, and waits for its result."""
    # The thread starts late, because a process with threads cannot enter namespaces.
    with _starting:
        if not _thread.is_alive():
            _thread.start()
    return asyncio.run_coroutine_threadsafe(coroutine, LOOP).result()


async def receive(source):
    return await LOOP.sock_recv(source, CHUNK_BYTES)


async def send(sink, data):
    await LOOP.sock_sendall(sink, data)


async def cancel(*tasks):
    for task in tasks:
        task.cancel()
    if tasks:
        await asyncio.wait(tasks)


async def race(*coroutines):
    """Runs until the first coroutine ends, cancels the others, and raises the error of any."""
    tasks = [asyncio.create_task(coroutine) for coroutine in coroutines]
    try:
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        await cancel(*tasks)
        errors = [task.exception() for task in tasks if not task.cancelled() and task.exception()]
    if errors:
        raise errors[0]


class Relay:
    """Forwards connections from `address` to `target`. When either side closes, it closes the other."""

    def __init__(self, target=None, address=None):
        self.address, self.target, self.connections = address or free_address(), target, 0
        self.listener, self._accepting, self._sessions = None, [], set()
        self.listen()

    def listen(self):
        self.listener = socket.create_server(self.address, backlog=512)
        self.listener.setblocking(False)

        async def start():
            return [asyncio.create_task(self._accept())]

        self._accepting = call(start())

    def stop_listening(self):
        call(cancel(*self._accepting))
        self.listener.close()

    def cut(self):
        """Closes every connection."""

        async def end():
            await cancel(*self._sessions)
            await asyncio.sleep(0)  # An aborted transport closes its socket in the next iteration.

        call(end())

    def close(self):
        self.stop_listening()
        self.cut()

    async def serve(self, client):
        with socket.socket() as server:
            server.setblocking(False)
            await LOOP.sock_connect(server, self.destination())
            for end in (client, server):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            await self.forward(client, server)

    def destination(self):
        return self.target

    async def forward(self, client, server):
        await race(self.copy(client, server), self.copy(server, client))

    async def copy(self, source, sink):
        while data := await receive(source):
            await send(sink, data)

    async def _accept(self):
        while True:
            client, _ = await LOOP.sock_accept(self.listener)
            self.connections += 1
            task = asyncio.create_task(self._session(client))
            self._sessions.add(task)
            task.add_done_callback(self._sessions.discard)
            task.add_done_callback(lambda _, client=client: client.close())

    async def _session(self, client):
        with contextlib.suppress(OSError):
            await self.serve(client)


class FaultyRelay(Relay):
    """Stands in for a tunnel, a port mapping or a broken network. `fault` is None, an address to forward to instead
    of `target`, or one of:

    refuse  nothing listens
    drop    connection attempts time out, and open connections are silent
    hang    connections are accepted but silent
    close   connections are closed after their first bytes
    lose    a POST is forwarded, and its connection is closed instead of the response"""

    def __init__(self, target=None):
        self.fault, self.writes, self.responses = None, 0, 0
        self.replacements = {}
        """Bytes to replace in transit, with others of the same length."""
        super().__init__(target)

    def set(self, fault):
        if fault == self.fault:
            return
        self.stop_listening()
        self.fault = fault
        if fault not in ("drop", "hang", "lose"):
            self.cut()
        if fault == "drop":
            # The kernel drops connection attempts while the accept queue is full.
            self.listener = socket.create_server(self.address, backlog=0)
            with socket.socket() as filler:
                filler.setblocking(False)
                filler.connect_ex(self.address)
        elif fault != "refuse":
            self.listen()

    def destination(self):
        return self.fault if isinstance(self.fault, tuple) else self.target

    async def forward(self, client, server):
        is_doomed = False

        async def copy(source, sink):
            nonlocal is_doomed
            while (data := await receive(source)) and self.fault != "close" and not (source is server and is_doomed):
                if data.startswith(b"POST /kv/"):
                    self.writes += 1
                    is_doomed |= self.fault == "lose"
                self.responses += source is server
                for old, new in self.replacements.items():
                    data = data.replace(old, new)
                if self.fault not in ("drop", "hang"):
                    await send(sink, data)

        await race(copy(client, server), copy(server, client))
