"""Runs the senders of a lane as tasks."""

from __future__ import annotations

import asyncio
import functools
import time
from collections.abc import Callable
from typing import cast

from ._async_waiting import _resolve, _wait
from ._errors import OutcomeUnknown
from ._lane import _BaseLane, _Send
from ._protocol import _Item
from ._queued_call import _Call, _release, _settle
from ._runtime import _Work
from ._types import Result


class _AwaitedCall(_Call):
    """The call of a task."""

    def __init__(self, item: _Item, share: float, limit: float, ticket: object) -> None:
        super().__init__(item, share, limit, ticket)
        self.is_claimed = self.has_left = False
        self.on_abandon: Callable[[], None] | None = None
        """Runs if the caller leaves without a result."""
        self._future: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    def claim(self) -> bool:
        # A cancelled task leaves only in a later iteration of the loop, but its future is cancelled immediately.
        if self.is_claimed or self._future.done():
            return False
        self.is_claimed = True
        return True

    async def settled(self) -> bool:
        await _wait(self._future, self.limit - time.monotonic())
        return self.is_settled

    def wake(self) -> bool:
        _resolve(self._future)
        return not self.has_left

    def leave(self) -> bool:
        self.has_left = True
        on_abandon, self.on_abandon = self.on_abandon, None
        if on_abandon is not None and not self.is_settled:
            on_abandon()
        return not self.is_claimed


class _AsyncLane(_BaseLane):
    def __init__(self, send: _Send, is_write: bool, spawn: Callable[[_Work, str], asyncio.Task[None]]) -> None:
        super().__init__(send, is_write)
        self._is_write, self._spawn = is_write, spawn
        self._is_due = False
        self._timer: asyncio.TimerHandle | None = None

    def finish(self, ticket: object) -> None:
        if self._in_flight.pop(ticket, None) is not None and self._queue:
            self._flush_soon()

    def new_call(self, item: _Item, share: float, limit: float, ticket: object) -> _Call:
        return _AwaitedCall(item, share, limit, ticket)

    def enqueue(self, call: _Call) -> bool:
        if self._append(call) or self._timer is None:
            self._flush_soon()
        return True

    def _flush_soon(self) -> None:
        """The tasks that are ready now run first, so their calls join the batch."""
        if not self._is_due:
            self._is_due = True
            asyncio.get_running_loop().call_soon(self._flush)

    def _flush(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._is_due, self._timer = False, None
        while self._queue:
            if delay := self._queue_delay():
                self._timer = asyncio.get_running_loop().call_later(delay, self._flush)
                return
            self._start_batch([call for call in cast(list[_AwaitedCall], self._take_batch()) if not call.has_left])

    def _start_batch(self, calls: list[_AwaitedCall]) -> None:
        if len(calls) < 2:
            _release(calls)
            return
        try:
            task = self._spawn(functools.partial(self._send, list(calls)), "kvstore-sender")
        except RuntimeError:  # The client is closed, which each caller finds out on its own.
            _release(calls)
            return

        def cancel_if_unwanted() -> None:
            # Otherwise, callers that keep cancelling would pile up connections to a hung server.
            if all(call.has_left for call in calls):
                task.cancel()

        for call in calls:
            call.on_abandon = cancel_if_unwanted
        task.add_done_callback(lambda _: self._settle_rest(calls))

    def _settle_rest(self, calls: list[_AwaitedCall]) -> None:
        """Closing the client cancels a sender before it has settled its calls."""
        for call in calls:
            if not call.is_settled:
                error = OutcomeUnknown("the client was closed before the response arrived")
                _settle([call], [Result(error=error) if self._is_write and call.is_claimed else None])
