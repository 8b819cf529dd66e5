"""Limits the concurrent requests of an asyncio client, which has no thread count to limit its sockets."""

from __future__ import annotations

import asyncio
import time

from ._errors import NotApplied, Unavailable

_RUNNING_CALLS = 512
"""Each may need a connection. This leaves half of the usual limit of 1024 descriptors to the application."""
_WAITING_CALLS = 65_536


class _Admission:
    """Calls that exceed the limit wait in arrival order."""

    def __init__(self) -> None:
        self._slots, self._waiting = asyncio.Semaphore(_RUNNING_CALLS), 0

    async def enter(self, is_write: bool, last_start: float) -> None:
        """Raises NotApplied or Unavailable if the call cannot start by `last_start`. Otherwise, it must `leave`."""
        if not self._slots.locked():
            await self._slots.acquire()
            return
        kind = NotApplied if is_write else Unavailable
        if self._waiting >= _WAITING_CALLS:
            message = f"{_WAITING_CALLS} calls are already waiting in this client; start fewer at a time"
            raise kind(message, code="client_overloaded")
        self._waiting += 1
        try:
            async with asyncio.timeout(last_start - time.monotonic()):
                await self._slots.acquire()
        except TimeoutError:
            message = f"timed out behind {_RUNNING_CALLS} running calls of this client; start fewer at a time"
            raise kind(message, code="client_overloaded") from None
        finally:
            self._waiting -= 1

    def leave(self) -> None:
        self._slots.release()
