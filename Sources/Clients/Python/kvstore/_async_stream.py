"""A connection on an asyncio transport."""

from __future__ import annotations

import asyncio
import select
import time
from collections.abc import Callable
from typing import cast

from ._async_waiting import _AsyncSignal

_BUFFER_BYTES = 1 << 18
"""Reading pauses when this much is unread, so that a slow consumer holds back the server instead of using memory."""


class _AsyncStream(asyncio.Protocol):
    """Implements `_Stream`."""

    def __init__(self) -> None:
        self._streams: set[_AsyncStream] = set()
        self._transport: asyncio.Transport | None = None
        self._buffer, self._changed = bytearray(), _AsyncSignal()
        self._is_reading = self._is_writable = True
        self._has_ended = False
        self._error: Exception | None = None

    def register(self, streams: set[_AsyncStream]) -> None:
        """Makes the stream a member of `streams` until its socket is closed."""
        if self._transport is not None:
            self._streams = streams
            streams.add(self)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        if self._has_ended:  # The connect was cancelled just before it completed.
            self._transport.abort()

    def data_received(self, data: bytes) -> None:
        self._buffer += data
        if len(self._buffer) >= _BUFFER_BYTES and self._is_reading and self._transport is not None:
            self._is_reading = False
            self._transport.pause_reading()
        self._changed.notify_all()

    def eof_received(self) -> None:
        self._end(None)

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None
        self._streams.discard(self)
        self._end(exc)

    def pause_writing(self) -> None:
        self._is_writable = False

    def resume_writing(self) -> None:
        self._is_writable = True
        self._changed.notify_all()

    async def send(self, data: memoryview, seconds: float) -> int:
        if not self._is_writable:
            await self._until(lambda: self._is_writable, seconds)
        if self._has_ended or self._transport is None:
            raise self._error or ConnectionResetError("the connection was closed")
        self._transport.write(data)
        return len(data)

    async def receive(self, seconds: float) -> bytes:
        await self._until(lambda: bool(self._buffer), seconds)
        if not self._buffer and self._error is not None:
            raise self._error
        data = bytes(self._buffer)
        self._buffer.clear()
        if not self._is_reading and not self._has_ended and self._transport is not None:
            self._is_reading = True
            self._transport.resume_reading()
        return data

    def is_quiet(self) -> bool:
        if self._has_ended or self._buffer or self._transport is None:
            return False
        # A busy loop may not have seen the server's close yet, and a write would then have an unknown outcome.
        socket = self._transport.get_extra_info("socket")
        if socket is None or socket.fileno() < 0:
            return False
        if not hasattr(select, "poll"):  # Windows. Elsewhere, select() rejects high descriptors.
            return not select.select([socket], [], [], 0)[0]
        poll = select.poll()
        poll.register(socket, select.POLLIN)
        return not poll.poll(0)

    def interrupt(self) -> None:
        self.close()

    def close(self) -> None:
        self._end(ConnectionAbortedError("the client closed the connection"))
        # A graceful close would wait for a hung server, and would send the rest of a cancelled request.
        if (transport := self._transport) is not None:
            self._transport = None
            transport.abort()

    def _end(self, error: Exception | None) -> None:
        if not self._has_ended:
            self._has_ended = True
            self._error = error if error is None or isinstance(error, OSError) else ConnectionError(str(error))
        self._changed.notify_all()

    async def _until(self, is_ready: Callable[[], bool], seconds: float) -> None:
        deadline = time.monotonic() + seconds
        while not (is_ready() or self._has_ended):
            if seconds <= 0:
                raise TimeoutError("timed out")
            await self._changed.wait(seconds)
            seconds = deadline - time.monotonic()
