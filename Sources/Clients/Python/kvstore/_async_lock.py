"""The locks of the asyncio client, and their release after a cancellation."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Coroutine
from datetime import timedelta
from typing import Any, TypeVar

from ._base_client import _BaseClient
from ._errors import _closed
from ._lock import _Holder, _prepare, _release
from ._lock_claim import _Claim
from ._lock_waiter import _Waiter

_Value = TypeVar("_Value")

_CANCEL_SECONDS = 0.25
"""How long a cancelled task waits for its release, which then continues in the background."""
_CLOSE_SECONDS = 1.0
"""How long a closing client waits for holders to leave their blocks."""


class AsyncHeldLock(_Holder):
    """An acquired lock, which a background task renews. Blocking the event loop stops the renewals.

    `name` is the lock's key, and `owner` is its value during this acquisition. `token` is the fencing token.
    """

    async def wait_lost(self, timeout: float | timedelta | None = None) -> bool:
        """Waits until the lock is lost or released, and returns True. Returns False after `timeout` seconds."""
        return await self._wait_lost(timeout)


class _Locks:
    """The waiters, holders and pending releases of one client. Each `lock` call has at most one of them at a time."""

    def __init__(self) -> None:
        self._is_closed = False
        self._waiters: dict[_Waiter, asyncio.Future[None]] = {}
        self._holders: dict[_Holder, asyncio.Future[None]] = {}
        self._releases: set[asyncio.Task[Any]] = set()

    @contextlib.asynccontextmanager
    async def hold(
        self,
        client: _BaseClient,
        name: str,
        ttl: float | timedelta,
        wait: float | timedelta | None,
        label: str | None,
    ) -> AsyncIterator[AsyncHeldLock]:
        claim, waiter = _prepare(client, name, ttl, wait, label)
        claim.runtime.check()
        if self._is_closed:
            raise _closed()
        lock = await self._acquire(claim, waiter, client._timeout)
        self._holders[lock] = asyncio.get_running_loop().create_future()
        error = None
        try:
            yield lock
        except BaseException as raised:
            error = raised
            raise
        finally:
            self._holders.pop(lock).set_result(None)
            release = self._detach(lock._finish(client._timeout))
            await _await_release(release, error)
        if (loss := release.result()) is not None:
            raise loss

    async def _acquire(self, claim: _Claim, waiter: _Waiter, timeout: float) -> AsyncHeldLock:
        """Runs in the caller's task, so no cancellation can fall between the acquisition and the block."""
        self._waiters[waiter] = asyncio.get_running_loop().create_future()
        try:
            return AsyncHeldLock(claim, await waiter.acquire())
        except (Exception, asyncio.CancelledError) as error:
            if waiter.may_have_written or claim.client._cancelled_writes:
                seconds = min(claim.ttl, timeout) if isinstance(error, asyncio.CancelledError) else 0
                await _await_release(self._detach(_withdraw(claim, seconds)), error)
            raise
        finally:
            self._waiters.pop(waiter).set_result(None)

    def _detach(self, release: Coroutine[Any, Any, _Value]) -> asyncio.Task[_Value]:
        """A release has its own task, so that cancelling the caller does not interrupt it."""
        task = asyncio.create_task(release, name="kvstore-release")
        self._releases.add(task)
        task.add_done_callback(self._releases.discard)
        return task

    def stop(self) -> None:
        """Ends every wait and renewal. A held lock is not released, because its block may still be running."""
        self._is_closed = True
        for waiter in self._waiters:
            waiter.stop()
        for holder in self._holders:
            holder._end("its client was closed")

    async def wait_released(self) -> None:
        """Waits for the releases that follow `stop`. Their timeouts limit the wait."""
        if self._holders:
            await asyncio.wait(self._holders.values(), timeout=_CLOSE_SECONDS)
        while pending := [*self._waiters.values(), *self._releases]:
            await asyncio.wait(pending)


async def _await_release(release: asyncio.Task[Any], error: BaseException | None) -> None:
    await asyncio.wait([release], timeout=_CANCEL_SECONDS if isinstance(error, asyncio.CancelledError) else None)


async def _withdraw(claim: _Claim, seconds: float) -> None:
    """Undoes an abandoned acquisition."""
    # The release could overtake a write that is still in flight, which would then take the lock.
    while claim.client._cancelled_writes:
        await claim.client._cancelled_writes.pop().settle()
    await _release(claim, seconds)
