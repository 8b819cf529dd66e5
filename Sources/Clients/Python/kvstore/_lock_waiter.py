"""Waiting for a lock."""

from __future__ import annotations

import threading
import time

from ._errors import NotApplied, OutcomeUnknown, StoreError, Unavailable
from ._lock_claim import _Busy, _Claim, _Lease, _now
from ._types import Reset
from ._watch import Watch

_TRANSIENT = (NotApplied, OutcomeUnknown, Unavailable)
_RETRY_SECONDS = 0.1
_POLL_SECONDS = 0.25


class LockTimeout(StoreError):
    """Another client still held the lock at the end of `wait`."""


class _Waiter:
    """Queues for a lock. It watches only its predecessor, so a release wakes a single waiter."""

    def __init__(self, claim: _Claim, wait: float, timeout: float) -> None:
        self._claim, self._timeout = claim, timeout
        self._deadline = _now() + wait
        self._refresh_at = 0.0
        self.may_have_written = False

    def acquire(self) -> _Lease:
        progress_at = _now()
        while True:
            is_last = _now() >= self._deadline
            try:
                if lease := self._step(is_last):
                    return lease
                progress_at = _now()
            except _TRANSIENT as error:
                self.may_have_written |= error.outcome == "unknown"
                # A queued waiter outlasts outages, but a wrong address must be reported.
                if (is_last or not self._claim.is_queued) and _now() - progress_at >= self._timeout:
                    raise
                time.sleep(_RETRY_SECONDS)

    def _step(self, is_last: bool) -> _Lease | None:
        claim = self._claim
        found = claim.take(skip_queue=is_last)
        if isinstance(found, _Busy) and is_last:
            holder = found.holder.value[:300].decode(errors="replace") if found.holder else ""
            raise LockTimeout(f"the lock {claim.name!r} is held by {holder!r}", code="lock_held")
        self.may_have_written = True
        if isinstance(found, _Lease):
            if _now() - found.sent_at > claim.ttl / 2:
                raise Unavailable("acquiring the lock took more than half of its TTL; use a longer TTL")
            return found
        if not claim.is_queued:
            claim.join(found.queue)
            self._refresh_at = _now() + claim.place_ttl / 3
        elif found.queue is None:
            claim.ahead = None
        if _now() >= self._refresh_at:
            claim.keep_place()
            self._refresh_at = _now() + claim.place_ttl / 3
        seconds = min(self._refresh_at, self._deadline) - _now()
        if (blocker := found.queue or found.holder) and blocker.expires_at is not None:
            # Expiry events can be late after a failover. The minimum limits polling if the local clock is ahead.
            seconds = min(seconds, max(_POLL_SECONDS, blocker.expires_at / 1000 - time.time()))
        self._await_removal(claim.ahead or claim.name, seconds)
        return None

    def _await_removal(self, key: str, seconds: float) -> None:
        client = self._claim.client
        # `watch_key` would wait for the connection before the timer starts.
        with Watch(client, key, None, values=False, is_key=True) as watch:
            timer = threading.Timer(seconds, watch.close)
            timer.daemon = True
            timer.start()
            try:
                for event in watch:
                    if isinstance(event, Reset):
                        if client.get(key) is None:
                            return
                    elif event.kind != "put":
                        return
            except StoreError:
                # A proxy may not support watches, so poll. The next attempt reports any wider problem.
                time.sleep(_POLL_SECONDS)
            finally:
                timer.cancel()
