"""A call that one thread or task waits for and another one sends."""

from __future__ import annotations

import threading
import time
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Sequence

from ._protocol import _Item
from ._types import Result

_RELAY_CALLS = 16
"""The average length of a relay is limited, because a CPU-bound thread can delay each step by a GIL time slice."""


class _Call(ABC):
    """The server gets until `share`, and the caller waits until `limit`."""

    def __init__(self, item: _Item, share: float, limit: float, ticket: object) -> None:
        self.item, self.share, self.limit = item, share, limit
        self.ticket = ticket
        """Identifies a request in the lane. The caller finishes it when it resumes."""
        self.is_settled = False
        self.result: Result | None = None
        """None means that the call has had no effect, and that the caller must send it alone."""
        self.has_batch_failed = False
        """Whether the whole request failed without a response from the store."""
        self.is_interruptible = True
        """Whether the caller can be stopped at any point, so that it must not be relied on to wake others."""
        self.relay: deque[_Call] | None = None
        """The settled calls whose threads have yet to be woken."""

    @abstractmethod
    def claim(self) -> bool:
        """Succeeds once: for the sender, which may then send the call, or for the caller, which withdraws it."""

    @abstractmethod
    async def settled(self) -> bool:
        """Returns whether the call was settled in time. The caller must then `leave`, even after an exception."""

    @abstractmethod
    def wake(self) -> bool:
        """Returns False if the caller has left."""

    @abstractmethod
    def leave(self) -> bool:
        """Returns whether the call was withdrawn before it was sent."""


class _QueuedCall(_Call):
    """The call of a thread."""

    def __init__(self, item: _Item, share: float, limit: float, ticket: object) -> None:
        super().__init__(item, share, limit, ticket)
        self.is_interruptible = threading.get_ident() == threading.main_thread().ident
        # Bare locks cost a fraction of an Event, and KeyboardInterrupt cannot leave one half updated.
        self._claimed, self._resumed, self._pending = threading.Lock(), threading.Lock(), threading.Lock()
        self._pending.acquire()

    def claim(self) -> bool:
        return self._claimed.acquire(False)

    async def settled(self) -> bool:
        return self.wait()

    def wait(self) -> bool:
        return self._pending.acquire(True, max(0.0, self.limit - time.monotonic())) or self.is_settled

    def wake(self) -> bool:
        if not self._resumed.acquire(False):
            return False
        self._pending.release()
        return True

    def leave(self) -> bool:
        is_withdrawn = self.claim()
        if not self._resumed.acquire(False) and self.relay:
            _wake_next(self.relay)
        return is_withdrawn


def _settle(calls: Sequence[_Call], results: Sequence[Result | None]) -> None:
    """Gives the calls their results, unless they have one.

    Each caller wakes the next. If all were woken together, all but one would go back to sleep to wait for the GIL.
    """
    settled: list[_Call] = []
    for call, result in zip(calls, results, strict=True):
        if not call.is_settled:
            call.result = result
            call.is_settled = True
            # KeyboardInterrupt could stop the main thread before it has woken the next caller.
            if call.is_interruptible:
                call.wake()
            else:
                settled.append(call)
    relay = deque(settled)
    for call in settled:
        call.relay = relay
    for _ in range(0, len(settled), _RELAY_CALLS):
        _wake_next(relay)


def _release(calls: Sequence[_Call]) -> None:
    """Lets the callers send their calls alone."""
    _settle(calls, [None] * len(calls))


def _wake_next(relay: deque[_Call]) -> None:
    try:
        while not relay.popleft().wake():
            pass
    except IndexError:
        pass  # Every caller is awake.
