"""Combines concurrent calls to one server into batches. This is the part that runs in the caller."""

from __future__ import annotations

import time
import weakref
from collections.abc import Awaitable, Callable
from typing import Any, cast

from ._batch_sender import _BatchSender, _Observer
from ._batch_support import _BatchSupport
from ._errors import OutcomeUnknown, Unavailable
from ._lane import _BaseLane
from ._pool import _Pool
from ._protocol import Parsed, _Item
from ._queued_call import _Call
from ._routing import _Address, _Attempts
from ._types import Get, Operation, Result

_FAILED_BATCHES = 2
"""A call goes alone after this many, because a proxy may fail batches and still serve plain requests."""


class _Expired(Exception):
    """A call ran out of time without having an effect. This does not show that the server is unhealthy."""


class _Combiner:
    """Thread-safe."""

    def __init__(self, pool: _Pool, observe: _Observer) -> None:
        """`observe` is a method of the combiner's owner."""
        # A reference cycle would keep the connections of a discarded client open until the next garbage collection.
        self._pool, self._observer = pool, weakref.WeakMethod(observe)
        self._lanes: dict[tuple[_Address, bool, bool, str | None], tuple[_BaseLane, _BatchSupport]] = {}
        self._support: dict[_Address, _BatchSupport] = {}
        pool.runtime.repair_after_fork(self)

    def _after_fork(self) -> None:
        # The queued calls belong to the parent, which sends them. So do the probes in progress.
        self._lanes, self._support = {}, {}

    async def run(
        self,
        operation: Operation,
        address: _Address,
        fields: dict[str, str],
        share: float,
        attempts: _Attempts,
        send_alone: Callable[[], Awaitable[Parsed]],
    ) -> Parsed:
        """Runs the operation in a batch or with `send_alone`, with the same return value and errors."""
        is_write = not isinstance(operation, Get)
        if attempts.failed_batches >= _FAILED_BATCHES:
            return await send_alone()
        lane, support = self._lane(address, fields, is_write, attempts.is_retry)
        now = time.monotonic()
        if now < support.paused_until or (now < support.reads_paused_until and not is_write):
            return await send_alone()
        ticket = object()
        try:
            if lane.start(ticket) or not support.is_expected(fields, now):
                return await send_alone()
            call = lane.new_call(_Item.of(operation), share, attempts.deadline if is_write else share, ticket)
            if (result := await _await_result(lane, call, address)) is not None:
                attempts.failed_batches += call.has_batch_failed
                return cast(Parsed, _returned(call.item, result))
            if time.monotonic() >= share:
                raise _Expired
            return await send_alone()
        finally:
            lane.finish(ticket)

    def _lane(
        self, address: _Address, fields: dict[str, str], is_write: bool, is_retry: bool
    ) -> tuple[_BaseLane, _BatchSupport]:
        # A batch has one timeout, and a retry gets another share of its time than a first attempt.
        # The cluster ID is the only header that can differ between the calls of a client.
        key = (address, is_write, is_retry, fields.get("KV-Cluster-ID"))
        if (found := self._lanes.get(key)) is not None:
            return found
        support = self._support.setdefault(address, _BatchSupport(self._pool, address))
        sender = _BatchSender(self._pool, address, fields, is_write, support, self._observer)
        return self._lanes.setdefault(key, (self._pool.runtime.lane(sender.send, is_write), support))


async def _await_result(lane: _BaseLane, call: _Call, address: _Address) -> Result | None:
    """Returns None if the call has had no effect and will not be sent in a batch."""
    try:
        if not lane.enqueue(call) or await call.settled():
            return call.result
    finally:
        # Also after KeyboardInterrupt or a cancellation, so that a write that is still queued is never sent.
        is_withdrawn = call.leave()
    if is_withdrawn:
        return None
    kind = Unavailable if call.item.operation == "get" else OutcomeUnknown
    raise kind(f"no response from {address}: timed out")


def _returned(item: _Item, result: Result) -> Any:
    """The return value of the client's method for this operation."""
    if result.error is not None:
        raise result.error
    if item.operation == "get":
        return result.entry
    return result.number if item.operation == "increment" else result.version
