"""The runtime of the asyncio client. It tracks every task and socket, so that closing the client leaves none behind."""

from __future__ import annotations

import asyncio
import ipaddress
import socket
import ssl
from collections.abc import Callable

from ._async_lane import _AsyncLane
from ._async_stream import _AsyncStream
from ._async_waiting import _AsyncFlag, _AsyncSignal, _in_own_thread
from ._errors import Invalid, _closed
from ._fork import _Forkable
from ._lane import _Send
from ._routing import _Address
from ._runtime import _CONNECT_SECONDS, _TLS, _Work


class _AsyncRuntime:
    """Implements `_Runtime` on the event loop that uses it first."""

    def __init__(self) -> None:
        self.loop: asyncio.AbstractEventLoop | None = None
        self.is_closed = False
        self._tasks: set[asyncio.Task[None]] = set()
        self._streams: set[_AsyncStream] = set()

    def check(self) -> None:
        if self.is_closed:
            raise _closed()
        loop = asyncio.get_running_loop()
        if self.loop is None:
            self.loop = loop
        elif self.loop is not loop:
            raise Invalid("the client belongs to another event loop; create one AsyncClient for each loop")

    async def connect(self, address: _Address, tls: _TLS) -> _AsyncStream:
        *others, last = await _ip_addresses(address)
        context = await _in_own_thread(tls) if address.is_encrypted else None
        for host in others:
            try:
                return await self._open(host, address, context)
            except ssl.SSLError:
                raise
            except OSError:
                continue
        return await self._open(last, address, context)

    async def _open(self, host: str, address: _Address, tls: ssl.SSLContext | None) -> _AsyncStream:
        stream = _AsyncStream()
        try:
            # Only the client's own tasks connect. Before Python 3.11.3, `timeout` fails in a task that was cancelled.
            async with asyncio.timeout(_CONNECT_SECONDS * (1 if tls is None else 2)):
                await asyncio.get_running_loop().create_connection(
                    lambda: stream, host, address.port, ssl=tls, server_hostname=None if tls is None else address.host
                )
            if self.is_closed:
                raise ConnectionAbortedError("the client is closed")
        except BaseException as error:
            stream.close()
            if isinstance(error, TimeoutError):
                raise TimeoutError("timed out") from None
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
        for stream in list(self._streams):
            stream.close()

    async def wait_closed(self) -> None:
        """Waits until `abort` is complete. That takes a few iterations of the loop, and does not depend on a server."""
        while self._tasks or self._streams:
            await asyncio.sleep(0)
        # The transport of an interrupted connect closes its socket in the next iteration.
        await asyncio.sleep(0)


async def _ip_addresses(address: _Address) -> list[str]:
    try:
        ipaddress.ip_address(address.host)
    except ValueError:
        found = await _in_own_thread(lambda: socket.getaddrinfo(address.host, address.port, type=socket.SOCK_STREAM))
        return [str(entry[4][0]) for entry in found]
    return [address.host]
