"""Limits the concurrent requests of an asyncio client, which has no thread count to limit its sockets."""

from __future__ import annotations

import time
from collections import OrderedDict

from ._async_waiting import _AsyncFlag
from ._errors import NotApplied, Unavailable

_RUNNING_CALLS = 512
"""Each may need a connection. This leaves half of the usual limit of 1024 descriptors to the application."""
_WAITING_CALLS = 65_536


class _Admission:
    """Calls that exceed the limit wait in arrival order."""

    def __init__(self) -> None:
        self._free = _RUNNING_CALLS
        self._waiting: OrderedDict[_AsyncFlag, None] = OrderedDict()

    async def enter(self, is_write: bool, last_start: float) -> None:
        """Raises NotApplied or Unavailable if the call cannot start by `last_start`. Otherwise, it must `leave`."""
        if self._free:
            self._free -= 1
            return
        kind = NotApplied if is_write else Unavailable
        if len(self._waiting) >= _WAITING_CALLS:
            message = f"{_WAITING_CALLS} calls are already waiting in this client; start fewer at a time"
            raise kind(message, code="client_overloaded")
        turn = _AsyncFlag()
        self._waiting[turn] = None
        try:
            await turn.wait(last_start - time.monotonic())
        except BaseException:
            if turn.is_set():
                self.leave()
            raise
        finally:
            self._waiting.pop(turn, None)
        if not turn.is_set():
            message = f"timed out behind {_RUNNING_CALLS} running calls of this client; start fewer at a time"
            raise kind(message, code="client_overloaded")

    def leave(self) -> None:
        if self._waiting:
            self._waiting.popitem(last=False)[0].set()
        else:
            self._free += 1
