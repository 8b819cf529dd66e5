"""Tracks whether an address accepts streamed batches.

A batch of writes that a proxy rejects has an unknown outcome, so an empty batch tests the address first.
"""

from __future__ import annotations

import functools
import json
import math
import threading
import time

from ._connection import _Pool
from ._errors import StoreError, _Garbled
from ._protocol import _Answer, _Request
from ._routing import _Address

_UNSUPPORTED_PAUSE, _OUTAGE_PAUSE = 60.0, 1.0
_PROBE_SECONDS = 10.0


def _batch_request(operations: list[bytes], is_write: bool) -> _Request:
    body = b'{"operations":[%b]}' % b",".join(operations)
    return _Request("POST", "/batch", None, {"stream": "true"}, {"Content-Type": "application/json"}, body, is_write)


class _BatchSupport:
    """Shared by the lanes of one address. Thread-safe."""

    def __init__(self, pool: _Pool, address: _Address) -> None:
        self._pool, self._address, self._lock = pool, address, threading.Lock()
        self.is_confirmed = False
        self.paused_until = self.reads_paused_until = -math.inf

    def pause(self, seconds: float = _UNSUPPORTED_PAUSE) -> None:
        """Stops combining until a probe succeeds after the pause."""
        self.paused_until = time.monotonic() + seconds
        self.is_confirmed = False

    def confirm(self, fields: dict[str, str], now: float) -> bool:
        """Returns whether batches may be sent. Starts a probe if one is due, and does not wait for it."""
        if self.is_confirmed:
            return True
        with self._lock:
            if self.is_confirmed or now < self.paused_until:
                return self.is_confirmed
            # A pause prevents a second probe. Unlike a flag, it expires if this probe never runs.
            self.paused_until = now + _UNSUPPORTED_PAUSE
        self._start_probe(fields)
        return self.is_confirmed

    def _start_probe(self, fields: dict[str, str]) -> None:
        try:
            self._pool.runtime.spawn(functools.partial(self._probe, fields), "kvstore-batch-probe")
        except RuntimeError:  # The process is at its thread limit, or the interpreter is exiting.
            self.pause()

    async def _probe(self, fields: dict[str, str]) -> None:
        deadline = time.monotonic() + _PROBE_SECONDS
        try:
            # The connection is not pooled, because the client may have been closed by now.
            connection = await self._pool.open(self._address, deadline)
            try:
                answer = await connection.ask(_batch_request([], is_write=False), fields, deadline, deadline)
            finally:
                connection.close()
            if answer.status >= 500:
                self.pause(_OUTAGE_PAUSE)
                return
            answer.read(_expect_no_results)
        except (StoreError, _Garbled):
            self.pause()
        except OSError:
            self.pause(_OUTAGE_PAUSE)
        else:
            with self._lock:
                self.is_confirmed, self.paused_until = True, -math.inf


def _expect_no_results(answer: _Answer) -> None:
    answer.expect(200, "application/x-ndjson")
    if not answer.body.endswith(b"\n") or json.loads(answer.body)["results"] != []:
        raise ValueError("unexpected response to an empty batch")
