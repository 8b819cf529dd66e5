"""The watch of the asyncio client."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import math
from collections.abc import AsyncIterator
from datetime import timedelta
from typing import TYPE_CHECKING

from ._errors import Invalid
from ._routing import _Attempts
from ._types import Change, Reset
from ._watcher import _Watcher

if TYPE_CHECKING:
    from ._async_client import AsyncClient


class AsyncWatch(_Watcher, AsyncIterator[Change | Reset]):
    """An async iterator over changes, returned by `AsyncClient.watch`. Its items and errors are those of `Watch`.

    `async with` waits until the watch has started, and closes it on exit. Without it, the first iteration starts the
    watch. Iteration ends when the watch or its client is closed.

    A cancelled iteration loses no change, so `asyncio.wait_for(anext(watch), seconds)` can be repeated. A reconnect
    continues between such calls. The watch stops reading from the server while 256 KiB are unread.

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
        self._is_reading = False
        self._connecting: asyncio.Task[None] | None = None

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
        if self._connecting is not None:
            self._connecting.cancel()
        self._disconnect()

    async def _ensure_stream(self, attempts: _Attempts, failure: Exception | None, deadline: float) -> None:
        """Connects in a task of the client, because the reader may be cancelled more often than a round trip takes."""
        if self._connecting is None:
            if self._parser is not None:
                return
            work = functools.partial(super()._ensure_stream, attempts, failure, deadline)
            self._connecting = self._runtime.spawn(work, "kvstore-watch")
            # The error is for the next reader. If there is none, asyncio need not log it.
            self._connecting.add_done_callback(lambda task: task.cancelled() or task.exception())
        if not self._connecting.done():
            await asyncio.wait([self._connecting])
        task, self._connecting = self._connecting, None
        if not self._ending.is_set():
            task.result()

    async def _read(self, deadline: float = math.inf) -> Change | Reset | None:
        if self._ending.is_set():
            return None
        self._runtime.check()
        if self._is_reading:
            raise Invalid("another task is already waiting for this watch; use one watch for each task")
        self._is_reading = True
        try:
            return await self._next(deadline)
        finally:
            self._is_reading = False
