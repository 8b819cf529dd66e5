"""The runtime of the asyncio client. It tracks every task and socket, so that closing the client leaves none behind."""

from __future__ import annotations

import asyncio
import ipaddress
import socket
import ssl
import time
from collections.abc import Callable

from ._async_lane import _AsyncLane
from ._async_stream import _AsyncStream
from ._async_waiting import _AsyncFlag, _AsyncSignal, _expire
from ._errors import Invalid, _closed
from ._fork import _Forkable
from ._lane import _Send
from ._routing import _Address
from ._runtime import _CONNECT_SECONDS, _Work


class _AsyncRuntime:
    """Implements `_Runtime` on the event loop that uses it first."""

    def __init__(self) -> None:
        self.loop: asyncio.AbstractEventLoop | None = None
        self.is_closed = False
        self._tasks: set[asyncio.Task[None]] = set()
        self._streams: set[_AsyncStream] = set()
        self._connecting: set[asyncio.Timeout] = set()
        self._system_tls: ssl.SSLContext | None = None

    def check(self) -> None:
        if self.is_closed:
            raise _closed()
        loop = asyncio.get_running_loop()
        if self.loop is None:
            self.loop = loop
        elif self.loop is not loop:
            raise Invalid("the client belongs to another event loop; create one AsyncClient for each loop")

    async def connect(self, address: _Address, tls: ssl.SSLContext | None, deadline: float) -> _AsyncStream:
        try:
            async with asyncio.timeout(max(0.001, deadline - time.monotonic())) as scope:
                self._connecting.add(scope)
                try:
                    return await self._connect(address, tls)
                finally:
                    self._connecting.discard(scope)
        except TimeoutError:
            raise TimeoutError("the client is closed" if self.is_closed else "timed out") from None

    async def _connect(self, address: _Address, tls: ssl.SSLContext | None) -> _AsyncStream:
        if not address.is_encrypted:
            tls = None
        elif tls is None:
            # Loading the trust store takes long enough to stall other tasks.
            tls = self._system_tls = self._system_tls or await asyncio.to_thread(ssl.create_default_context)
        *others, last = await _ip_addresses(address)
        for host in others:
            try:
                return await self._open(host, address, tls)
            except ssl.SSLError:
                raise
            except OSError:
                continue
        return await self._open(last, address, tls)

    async def _open(self, host: str, address: _Address, tls: ssl.SSLContext | None) -> _AsyncStream:
        stream = _AsyncStream()
        try:
            # The TLS handshake gets as long as the TCP handshake.
            async with asyncio.timeout(_CONNECT_SECONDS * (1 if tls is None else 2)):
                await asyncio.get_running_loop().create_connection(
                    lambda: stream, host, address.port, ssl=tls, server_hostname=None if tls is None else address.host
                )
            if self.is_closed:
                raise ConnectionAbortedError("the client is closed")
        except BaseException:
            stream.close()
            raise
        # Not earlier, because uvloop never reports the close of a connection whose connect was cancelled.
        stream.register(self._streams)
        return stream

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def spawn(self, work: _Work, name: str) -> asyncio.Task[None]:
        if self.is_closed:
            raise RuntimeError("the client is closed")
        task = asyncio.create_task(work(), name=name)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def call_later(self, seconds: float, callback: Callable[[], None]) -> asyncio.TimerHandle:
        return asyncio.get_running_loop().call_later(seconds, callback)

    def flag(self) -> _AsyncFlag:
        return _AsyncFlag()

    def signal(self) -> _AsyncSignal:
        return _AsyncSignal()

    def lane(self, send: _Send, is_write: bool) -> _AsyncLane:
        return _AsyncLane(send, is_write, self.spawn)

    def repair_after_fork(self, instance: _Forkable) -> None:
        """A child must not touch the transports, because it shares the event loop's selector with its parent."""

    def abort(self) -> None:
        """Rejects further requests, and begins to close every socket and to end every task."""
        self.is_closed = True
        for task in self._tasks:
            task.cancel()
        for scope in self._connecting:
            _expire(scope)
        for stream in list(self._streams):
            stream.close()

    async def wait_closed(self) -> None:
        """Waits until `abort` is complete. That takes a few iterations of the loop, and does not depend on a server."""
        while self._tasks or self._connecting or self._streams:
            await asyncio.sleep(0)
        # The transport of an interrupted connect closes its socket in the next iteration.
        await asyncio.sleep(0)


async def _ip_addresses(address: _Address) -> list[str]:
    try:
        ipaddress.ip_address(address.host)
    except ValueError:
        found = await asyncio.get_running_loop().getaddrinfo(address.host, address.port, type=socket.SOCK_STREAM)
        return [str(entry[4][0]) for entry in found]
    return [address.host]
