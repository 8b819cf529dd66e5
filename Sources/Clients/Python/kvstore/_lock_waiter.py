"""Waiting for a lock."""

from __future__ import annotations

import time

from ._errors import NotApplied, OutcomeUnknown, StoreError, Unavailable, _closed
from ._keys import _get
from ._lock_claim import _Busy, _Claim, _Lease, _now
from ._types import Reset
from ._watcher import _Watcher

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
        self._is_stopped = False
        self._watch: _Watcher | None = None

    def stop(self) -> None:
        """Makes `acquire` fail after its current request, because the client is closing."""
        self._is_stopped = True
        if self._watch is not None:
            self._watch._stop()

    async def acquire(self) -> _Lease:
        progress_at = _now()
        while not self._is_stopped:
            is_last = _now() >= self._deadline
            try:
                if (lease := await self._step(is_last)) and not self._is_stopped:
                    return lease
                progress_at = _now()
            except _TRANSIENT as error:
                self.may_have_written |= error.outcome == "unknown"
                # A queued waiter outlasts outages, but a wrong address must be reported.
                if (is_last or not self._claim.is_queued) and _now() - progress_at >= self._timeout:
                    raise
                await self._claim.runtime.sleep(_RETRY_SECONDS)
        raise _closed()

    async def _step(self, is_last: bool) -> _Lease | None:
        claim = self._claim
        found = await claim.take(skip_queue=is_last)
        if isinstance(found, _Busy) and is_last:
            holder = found.holder.value[:300].decode(errors="replace") if found.holder else ""
            raise LockTimeout(f"the lock {claim.name!r} is held by {holder!r}", code="lock_held")
        self.may_have_written = True
        if isinstance(found, _Lease):
            if _now() - found.sent_at > claim.ttl / 2:
                raise Unavailable("acquiring the lock took more than half of its TTL; use a longer TTL")
            return found
        if not claim.is_queued:
            await claim.join()
            self._refresh_at = _now() + claim.place_ttl / 3
        elif found.queue is None:
            claim.ahead = None
        if _now() >= self._refresh_at:
            await claim.keep_place()
            self._refresh_at = _now() + claim.place_ttl / 3
        seconds = min(self._refresh_at, self._deadline) - _now()
        if (blocker := found.queue or found.holder) and blocker.expires_at is not None:
            # Expiry events can be late after a failover. The minimum limits polling if the local clock is ahead.
            seconds = min(seconds, max(_POLL_SECONDS, blocker.expires_at / 1000 - time.time()))
        await self._await_removal(claim.ahead or claim.name, seconds)
        return None

    async def _await_removal(self, key: str, seconds: float) -> None:
        if self._is_stopped:
            return
        client, runtime = self._claim.client, self._claim.runtime
        # `watch_key` would wait for the connection before the timer starts.
        self._watch = watch = client._new_lock_watch(key)
        timer = runtime.call_later(seconds, watch._stop)
        try:
            while (event := await watch._read()) is not None:
                if isinstance(event, Reset):
                    if await _get(client, key) is None:
                        return
                elif event.kind != "put":
                    return
        except StoreError:
            # A proxy may not support watches, so poll. The next attempt reports any wider problem.
            await runtime.sleep(_POLL_SECONDS)
        finally:
            timer.cancel()
            watch._stop()
