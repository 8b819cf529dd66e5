"""Decides when the calls to one server are sent, and runs the threads that send them.

Callers never send a batch. A stalled operation or a KeyboardInterrupt in that thread would affect the other calls.
"""

from __future__ import annotations

import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Coroutine
from typing import Any

from ._protocol import _Item
from ._queued_call import _Call, _QueuedCall, _release
from ._runtime import _run

_READS_IN_FLIGHT, _WRITES_IN_FLIGHT = 6, 4
"""Further calls queue. With fewer concurrent calls, the thread switches of a batch cost more than it saves."""
_STALL_SECONDS = 0.01
"""The age at which a request in flight no longer holds back the queue."""
_BATCH_CALLS = 64
"""A node runs only this many operations of a batch concurrently. In a larger one, stalled ones could delay others."""
_BATCH_BYTES = 40 << 10
"""A batch is full at this size. With a last value in base64, it still fits the 64 KiB of a node's fast path."""
_IDLE_SENDERS = 3
_IDLE_SECONDS = 1.0

_Send = Callable[[list[_Call]], Coroutine[Any, Any, None]]
"""Sends a batch, and settles every call in it."""


class _BaseLane(ABC):
    """The reads, or the writes, for one server. It has the rules, and a subclass runs the senders."""

    def __init__(self, send: _Send, is_write: bool) -> None:
        self._send = send
        self._capacity = _WRITES_IN_FLIGHT if is_write else _READS_IN_FLIGHT
        self._in_flight: dict[object, tuple[float, int]] = {}
        """When each request stops holding back the queue, and its number of calls. The oldest is first."""
        self._queue: list[_Call] = []
        self._queued_bytes = 0

    def start(self, ticket: object) -> bool:
        """Returns whether a call may be sent immediately. Its request is then in flight until `finish`."""
        now = time.monotonic()
        if self._queue or self._delay(now):
            return False
        self._in_flight[ticket] = (now + _STALL_SECONDS, 1)
        return True

    @abstractmethod
    def finish(self, ticket: object) -> None:
        """Ends the request with this ticket, if there is one."""

    @abstractmethod
    def new_call(self, item: _Item, share: float, limit: float, ticket: object) -> _Call:
        """Creates a call that this lane can queue."""

    @abstractmethod
    def enqueue(self, call: _Call) -> bool:
        """Returns False if the queue cannot be sent."""

    def _append(self, call: _Call) -> bool:
        """Returns whether the queue is full."""
        self._queue.append(call)
        self._queued_bytes += len(call.item.text)
        return _is_full(len(self._queue), self._queued_bytes)

    def _queue_delay(self) -> float:
        """The seconds until the queue may leave, unless a request finishes earlier."""
        return 0.0 if _is_full(len(self._queue), self._queued_bytes) else self._delay(time.monotonic())

    def _delay(self, now: float) -> float:
        """The seconds until another request may start, unless one finishes earlier."""
        while self._in_flight and sum([count for _, count in self._in_flight.values()]) >= self._capacity:
            ticket, (stalls_at, _) = next(iter(self._in_flight.items()))
            if now < stalls_at:
                return stalls_at - now
            del self._in_flight[ticket]
        return 0.0

    def _take_batch(self) -> list[_Call]:
        """More calls may have arrived since the queue became full. They stay queued."""
        count = size = 0
        while count < len(self._queue) and not _is_full(count, size):
            size += len(self._queue[count].item.text)
            count += 1
        calls, self._queue = self._queue[:count], self._queue[count:]
        self._queued_bytes = sum(len(call.item.text) for call in self._queue)
        # A batch stays in flight until its last caller resumes. The earlier callers have often queued their next calls
        # by then, which makes batches larger without a timer.
        self._in_flight[calls[-1].ticket] = (time.monotonic() + _STALL_SECONDS, len(calls))
        return calls


class _Lane(_BaseLane):
    """A lane whose senders are threads. Thread-safe."""

    def __init__(self, send: _Send, is_write: bool) -> None:
        super().__init__(send, is_write)
        # `with` on a Condition runs Python code, in which KeyboardInterrupt could leave the lock held.
        self._lock = threading.Lock()
        self._changed = threading.Condition(self._lock)
        self._idle: set[threading.Thread] = set()
        """The senders without a batch. There is at least one while calls are queued."""

    def start(self, ticket: object) -> bool:
        # Under load, most calls return here. Contention for a lock would cost each of them two thread switches.
        if self._queue:
            return False
        with self._lock:
            return super().start(ticket)

    def finish(self, ticket: object) -> None:
        if ticket not in self._in_flight:
            return
        with self._lock:
            if self._in_flight.pop(ticket, None) is not None and self._queue:
                self._changed.notify()

    def new_call(self, item: _Item, share: float, limit: float, ticket: object) -> _Call:
        return _QueuedCall(item, share, limit, ticket)

    def enqueue(self, call: _Call) -> bool:
        with self._lock:
            # The sender is alerted first, so that an interrupt cannot leave a queue without one.
            if not self._queue and not self._alert_sender():
                return False
            if self._append(call):
                self._changed.notify()
            return True

    def _alert_sender(self) -> bool:
        if self._idle:
            self._changed.notify()
            return True
        sender = threading.Thread(target=self._run_sender, name="kvstore-sender", daemon=True)
        try:
            sender.start()
        except RuntimeError:  # The process is at its thread limit, or the interpreter is exiting.
            return False
        self._idle.add(sender)
        return True

    def _run_sender(self) -> None:
        sender = threading.current_thread()
        while calls := self._next_batch(sender):
            _run(self._send(calls))

    def _next_batch(self, sender: threading.Thread) -> list[_Call]:
        """Waits until the queue may leave. Returns no calls if the sender is no longer needed."""
        with self._lock:
            self._idle.add(sender)
            try:
                while self._await_turn():
                    calls = self._take_batch()
                    if len(calls) > 1:
                        self._hand_over(sender)
                        return calls
                    _release(calls)
                return []
            finally:
                self._idle.discard(sender)

    def _hand_over(self, sender: threading.Thread) -> None:
        """The remaining calls need another sender, because this one's batch may stall."""
        self._idle.discard(sender)
        if self._queue and not self._alert_sender():
            calls, self._queue, self._queued_bytes = self._queue, [], 0
            _release(calls)

    def _await_turn(self) -> bool:
        while True:
            if self._queue:
                if not (delay := self._queue_delay()):
                    return True
                self._changed.wait(delay)
            elif len(self._idle) > _IDLE_SENDERS or not (self._changed.wait(_IDLE_SECONDS) or self._queue):
                return False


def _is_full(calls: int, size: int) -> bool:
    return calls >= _BATCH_CALLS or size >= _BATCH_BYTES
