"""Timed and interruptible waits for tasks."""

from __future__ import annotations

import asyncio
import contextlib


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


def _expire(scope: asyncio.Timeout) -> None:
    """Interrupts another task's `async with scope` block with a TimeoutError, without cancelling the rest of it."""
    if not scope.expired():
        scope.reschedule(0)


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
