"""Tracks whether an address accepts streamed batches.

A batch of writes that a proxy rejects has an unknown outcome, so an empty batch tests the address first.
"""

from __future__ import annotations

import functools
import json
import math
import time

from ._errors import StoreError, _Garbled
from ._pool import _Pool
from ._protocol import _Answer, _Request
from ._routing import _Address

_UNSUPPORTED_PAUSE, _OUTAGE_PAUSE = 60.0, 1.0
_PROBE_SECONDS = 10.0
_WAIT_SECONDS = 1.0
"""How long a batch that has a connection waits for the probe, before its calls go alone."""


def _batch_request(operations: list[bytes], is_write: bool) -> _Request:
    body = b'{"operations":[%b]}' % b",".join(operations)
    return _Request("POST", "/batch", None, {"stream": "true"}, {"Content-Type": "application/json"}, body, is_write)


class _BatchSupport:
    """Shared by the lanes of one address. Thread-safe."""

    def __init__(self, pool: _Pool, address: _Address) -> None:
        self._pool, self._address, self._changed = pool, address, pool.runtime.signal()
        self.is_confirmed = False
        self.paused_until = self.reads_paused_until = -math.inf
        self._probing_until = -math.inf
        """Unlike a flag, it expires if the probe never runs."""

    def pause(self, seconds: float = _UNSUPPORTED_PAUSE) -> None:
        """Stops combining until a probe succeeds after the pause."""
        with self._changed.lock:
            self.is_confirmed, self.paused_until, self._probing_until = False, time.monotonic() + seconds, -math.inf
            self._changed.notify_all()

    def is_expected(self, fields: dict[str, str], now: float) -> bool:
        """Returns whether calls may queue for a batch. Starts a probe if one is due, and does not wait for it."""
        if self.is_confirmed:
            return True
        with self._changed.lock:
            if is_due := not self.is_confirmed and now >= max(self.paused_until, self._probing_until):
                self._probing_until = now + _PROBE_SECONDS
        if is_due:
            self._start_probe(fields)
        return now >= self.paused_until

    async def confirmed(self, deadline: float) -> bool:
        """Returns whether a batch may be sent. A wait for the probe leaves time for plain requests by `deadline`."""
        if self.is_confirmed:
            return True
        now = time.monotonic()
        limit = now + min(_WAIT_SECONDS, (deadline - now) / 2)
        with self._changed.lock:
            while not self.is_confirmed and (seconds := min(limit, self._probing_until) - time.monotonic()) > 0:
                await self._changed.wait(seconds)
            return self.is_confirmed

    def _start_probe(self, fields: dict[str, str]) -> None:
        try:
            self._pool.runtime.spawn(functools.partial(self._probe, fields), "kvstore-batch-probe")
        except RuntimeError:  # The process is at its thread limit, or the interpreter is exiting.
            self.pause()

    async def _probe(self, fields: dict[str, str]) -> None:
        deadline = time.monotonic() + _PROBE_SECONDS
        try:
            connection = await self._pool.take(self._address, deadline)
            try:
                answer = await connection.ask(_batch_request([], is_write=False), fields, deadline, deadline)
            finally:
                self._pool.give_back(connection)
            if answer.status >= 500:
                self.pause(_OUTAGE_PAUSE)
                return
            answer.read(_expect_no_results)
        except (StoreError, _Garbled):
            self.pause()
        except OSError:
            self.pause(_OUTAGE_PAUSE)
        else:
            with self._changed.lock:
                self.is_confirmed, self.paused_until = True, -math.inf
                self._changed.notify_all()


def _expect_no_results(answer: _Answer) -> None:
    answer.expect(200, "application/x-ndjson")
    if not answer.body.endswith(b"\n") or json.loads(answer.body)["results"] != []:
        raise ValueError("unexpected response to an empty batch")
