"""The watch of the asyncio client."""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections.abc import AsyncIterator
from datetime import timedelta
from typing import TYPE_CHECKING

from ._async_waiting import _expire
from ._errors import Invalid
from ._types import Change, Reset
from ._watcher import _Watcher

if TYPE_CHECKING:
    from ._async_client import AsyncClient


class AsyncWatch(_Watcher, AsyncIterator[Change | Reset]):
    """An async iterator over changes, returned by `AsyncClient.watch`. Its items and errors are those of `Watch`.

    `async with` waits until the watch has started, and closes it on exit. Without it, the first iteration starts the
    watch. Iteration ends when the watch or its client is closed.

    A cancelled iteration loses no change, so `asyncio.wait_for(anext(watch), seconds)` can be repeated. The watch stops
    reading from the server while 256 KiB are unread.

    Raises:
        Invalid: another task is already waiting for this watch.
    """

    _connection = None  # For `__del__`, if `__init__` has failed.

    def __init__(
        self,
        client: AsyncClient,
        prefix: str,
        after: str | None,
        values: bool,
        is_key: bool,
        heartbeat: float | timedelta | None = None,
    ) -> None:
        """Not for applications; use `AsyncClient.watch`."""
        super().__init__(client, prefix, after, values, is_key, heartbeat)
        self._runtime = client._runtime
        self._reading: asyncio.Timeout | None = None

    async def aclose(self) -> None:
        """Ends the iteration, even if another task is waiting in it, and closes the connection."""
        self._stop()

    async def __aenter__(self) -> AsyncWatch:
        try:
            await self._start()
        except BaseException:
            self._stop()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        self._stop()

    async def __anext__(self) -> Change | Reset:
        if (news := await self._read()) is None:
            raise StopAsyncIteration
        return news

    def __del__(self) -> None:
        # The loop keeps the transport alive, so a discarded watch would keep one of the server's streams.
        if self._connection is not None and self._runtime.loop is not None:
            with contextlib.suppress(RuntimeError):  # The loop is closed.
                self._runtime.loop.call_soon_threadsafe(self._connection.close)

    def _stop(self) -> None:
        self._ending.set()
        if self._reading is not None:
            _expire(self._reading)
        self._disconnect()

    async def _read(self, deadline: float = math.inf) -> Change | Reset | None:
        if self._ending.is_set():
            return None
        self._runtime.check()
        if self._reading is not None:
            raise Invalid("another task is already waiting for this watch; use one watch for each task")
        try:
            async with asyncio.timeout(None) as self._reading:
                return await self._next(deadline)
        except TimeoutError:
            return None
        except Invalid:
            # The client can close before the interruption arrives.
            if self._ending.is_set():
                return None
            raise
        finally:
            self._reading = None
            if self._ending.is_set():
                self._disconnect()
