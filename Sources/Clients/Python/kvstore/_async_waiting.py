"""The waits of tasks.

They avoid `asyncio.timeout`, because before Python 3.11.3 it cancels a task that is cleaning up after a cancellation.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import threading
from collections.abc import Callable
from typing import TypeVar

_Value = TypeVar("_Value")


def _resolve(future: asyncio.Future[None]) -> None:
    if not future.done():
        future.set_result(None)


async def _wait(future: asyncio.Future[None], seconds: float) -> None:
    """Resolves the future after `seconds` at the latest. Cancelling the task cancels the future immediately."""
    timer = future.get_loop().call_later(seconds, _resolve, future)
    try:
        await future
    finally:
        timer.cancel()


async def _in_own_thread(work: Callable[[], _Value]) -> _Value:
    """Runs blocking work. The loop's executor may be busy with the application's work, and would delay its exit."""
    loop = asyncio.get_running_loop()
    finished: asyncio.Future[None] = loop.create_future()
    outcome: concurrent.futures.Future[_Value] = concurrent.futures.Future()

    def run() -> None:
        try:
            outcome.set_result(work())
        except Exception as error:
            outcome.set_exception(error)
        with contextlib.suppress(RuntimeError):  # The loop is closed.
            loop.call_soon_threadsafe(_resolve, finished)

    try:
        threading.Thread(target=run, name="kvstore-connector", daemon=True).start()
    except RuntimeError:  # The process is at its thread limit, or the interpreter is exiting.
        return work()
    await finished
    return outcome.result()


class _AsyncSignal:
    """Needs no lock, because tasks switch only at an `await`."""

    lock = contextlib.nullcontext()

    def __init__(self) -> None:
        self._waiting: dict[asyncio.Future[None], None] = {}
        """In arrival order."""

    async def wait(self, seconds: float) -> None:
        future = asyncio.get_running_loop().create_future()
        self._waiting[future] = None
        try:
            await _wait(future, seconds)
        finally:
            del self._waiting[future]

    def notify_all(self) -> None:
        for future in self._waiting:
            _resolve(future)


class _AsyncFlag:
    def __init__(self) -> None:
        self._is_set, self._signal = False, _AsyncSignal()

    def set(self) -> None:
        self._is_set = True
        self._signal.notify_all()

    def is_set(self) -> bool:
        return self._is_set

    async def wait(self, seconds: float) -> None:
        if not self._is_set:
            await self._signal.wait(seconds)
