"""Runs a session's requests and renewals, for both clients."""

from __future__ import annotations

import functools
import logging
import math
from collections.abc import Mapping
from datetime import timedelta
from time import monotonic
from typing import TypeVar

from . import _fork
from ._base_client import _BaseClient
from ._errors import Invalid, NotApplied, OutcomeUnknown, StoreError
from ._lock_claim import _now
from ._routing import _Attempts
from ._runtime import _Signal
from ._session_request import _send
from ._session_state import LossReason, _Reply, _SessionState, _Step
from ._stray_puts import _LATE_MARGIN, _delete_record
from ._validation import _key, _seconds, _value

_Key = TypeVar("_Key", bound=str | bytes)

_MAX_VALUE_BYTES = 64 << 10
_LONGEST_WAIT = 1.0
"""In seconds. The clock of a wait stops during system suspend, whereas keys continue to expire."""


class _Keeper:
    def __init__(self, client: _BaseClient, ttl: float | timedelta) -> None:
        """Not for applications; use the client's `session`."""
        self._ttl = _seconds(ttl, "ttl")
        if not 1 <= self._ttl <= 86_400:
            raise Invalid("the ttl of a session must be between 1 second and 24 hours")
        self._router, self._runtime, self._timeout = client._router, client._router.runtime, client._timeout
        self._state, self._signal = _SessionState(self._ttl, self._timeout / 2), self._runtime.signal()
        self._client = client
        self._renewal_error: StoreError | None = None
        self._is_inherited = False
        self._runtime.check()
        self._runtime.repair_after_fork(self)
        self._runtime.spawn(self._renew, "kvstore-session")

    @property
    def _changed(self) -> _Signal:
        """Guards the state, which a forked child must repair first."""
        _fork.repair()
        return self._signal

    @property
    def held(self) -> frozenset[str]:
        """The keys that are being renewed. Sends no request: another writer is noticed at the next renewal."""
        with self._changed.lock:
            return frozenset(self._state.held(_now()))

    @property
    def lost(self) -> dict[str, LossReason]:
        """The lost keys, until they are put again or deleted. They are not renewed. Sends no request.

        A key is "gone" if it expired or was deleted, "replaced" if it was overwritten, and "unconfirmed" as soon as
        the TTL has passed since its last confirmed write was sent.
        """
        with self._changed.lock:
            return self._state.lost(_now())

    @property
    def renewal_error(self) -> StoreError | None:
        """The most recent failure of a renewal, which explains an "unconfirmed" loss. None if none has failed."""
        return self._renewal_error

    async def _wait_lost(self, timeout: float | timedelta | None) -> dict[str, LossReason]:
        deadline = math.inf if timeout is None else _now() + _seconds(timeout, "timeout")
        with self._changed.lock:
            while not (lost := self.lost) and not self._state.is_closed and _now() < deadline:
                await self._wait(min(deadline, self._state.next_loss()) - _now())
            return lost

    async def _put(self, values: Mapping[_Key, bytes]) -> None:
        pending = {_key(key): _value(value) for key, value in values.items()}
        if any(len(value) > _MAX_VALUE_BYTES for value in pending.values()):
            raise Invalid("a session's value must be at most 64 KiB; use another key for more", code="value_too_large")
        attempts, conflicts = _Attempts(self._timeout), dict[str, str]()
        while pending:
            with self._changed.lock:
                if not attempts.has_time(0):
                    cause = "another writer keeps changing them" if conflicts.keys() & pending else "put them again"
                    raise NotApplied(f"timed out with {len(pending)} keys unwritten; {cause}", code="timeout")
                if not (steps := self._state.puts(pending, _now(), conflicts)):
                    await self._wait(attempts.last_start - monotonic())
                    continue
            # One slow key delays the response, and the other keys must still be renewed in time.
            replies = await self._exchange(steps, min(self._ttl / 2, attempts.deadline - monotonic()))
            for key, reply in replies.items():
                if isinstance(reply, _Reply) and reply.kind == "conflict":
                    conflicts[key] = reply.version
                elif isinstance(reply, _Reply):
                    del pending[key]
            if any(error.outcome == "unknown" for error in _errors(replies)):
                await self._runtime.sleep(2 * _LATE_MARGIN)
            await self._back_off(_errors(replies), (NotApplied,), attempts)

    async def _delete(self, key: str | bytes) -> None:
        name = _key(key)
        try:
            await self._delete_all([name], self._timeout)
        finally:
            with self._changed.lock:
                self._state.forget(name)
            self._report_stray_puts([name])

    async def _delete_all(self, keys: list[str], seconds: float) -> None:
        _fork.repair()
        await self._delete_by_receipt(keys, seconds)
        for key in () if self._is_inherited else keys:
            with self._changed.lock:
                puts = self._state.stray_puts(key, _now())
            if puts and await _delete_record(self._client._limited_to(seconds), key, puts, self._ttl):
                with self._changed.lock:
                    self._state.resolve_stray(key)

    async def _delete_by_receipt(self, keys: list[str], seconds: float) -> None:
        attempts, may_have_deleted = _Attempts(seconds), False
        try:
            while not self._is_inherited:
                with self._changed.lock:
                    if not (keys := self._state.remaining(keys)):
                        return
                    if not attempts.has_time(0):
                        raise NotApplied(f"timed out with {len(keys)} keys left, which will expire", code="timeout")
                    if not (steps := self._state.deletes(keys, _now())):
                        await self._wait(attempts.last_start - monotonic())
                        continue
                errors = _errors(await self._exchange(steps, min(seconds / 3, attempts.deadline - monotonic())))
                may_have_deleted |= any(error.outcome == "unknown" for error in errors)
                # The receipt makes it safe to repeat a delete.
                await self._back_off(errors, (NotApplied, OutcomeUnknown), attempts)
        except StoreError as error:
            if may_have_deleted and error.outcome != "unknown":
                raise OutcomeUnknown(str(error), code=error.code) from error
            raise

    async def _leave(self) -> None:
        try:
            await self._delete_all(self._close(_now()), min(self._ttl, self._timeout))
        except StoreError as error:
            logging.getLogger("kvstore").warning("cannot delete a session's keys, so they will expire: %s", error)
        self._report_stray_puts(None)

    def _report_stray_puts(self, deleted: list[str] | None) -> None:
        with self._changed.lock:
            keys = self._state.take_stray(deleted)
        if keys and not self._is_inherited:
            others = f" and {len(keys) - 1} more" if keys[1:] else ""
            message = "the session's key %r%s may still appear for one TTL, because a put had an unknown outcome"
            logging.getLogger("kvstore").warning(message, keys[0], others)

    def _close(self, now: float) -> list[str]:
        with self._changed.lock:
            self._changed.notify_all()
            return self._state.close(now)

    def _after_fork(self) -> None:
        """The keys belong to the parent, so the child sees them as lost and must not delete them."""
        self._signal, self._is_inherited = self._runtime.signal(), True
        self._state.close(math.inf)

    async def _renew(self) -> None:
        try:
            while not self._state.is_closed:
                with self._changed.lock:
                    if not (steps := self._state.renewals(_now())):
                        await self._wait(self._state.next_renewal(_now()) - _now())
                        continue
                    if self._state.is_repeating(steps):
                        self._renewal_error = self._renewal_error or OutcomeUnknown("a renewal has had no response")
                try:
                    self._runtime.spawn(functools.partial(self._send_renewals, steps), "kvstore-renewal")
                except RuntimeError:  # No thread can start.
                    await self._send_renewals(steps)
        finally:
            # If the client was closed first, the keys that are still held are lost.
            self._close(math.inf)

    async def _send_renewals(self, steps: list[_Step]) -> None:
        errors = _errors(await self._exchange(steps, self._state.renewal_seconds))
        self._renewal_error = next(iter(errors), self._renewal_error)

    async def _exchange(self, steps: list[_Step], seconds: float) -> dict[str, _Reply | StoreError]:
        replies: list[_Reply | StoreError] = [OutcomeUnknown("the request was interrupted")] * len(steps)
        try:
            replies = await _send(self._router, self._ttl, steps, seconds)
        finally:
            with self._changed.lock:
                for step, reply in zip(steps, replies, strict=True):
                    self._state.finish(step, reply, _now())
                self._changed.notify_all()
        return {step.key: reply for step, reply in zip(steps, replies, strict=True)}

    async def _back_off(self, errors: list[StoreError], retried: tuple[type, ...], attempts: _Attempts) -> None:
        """Raises the most serious error, unless all of them may be retried in time."""
        if errors:
            worst = max(errors, key=lambda error: (not isinstance(error, retried), error.outcome == "unknown"))
            if not (isinstance(worst, retried) and await attempts.pause(self._runtime) and attempts.has_time(0)):
                raise worst

    async def _wait(self, seconds: float) -> None:
        await self._changed.wait(min(seconds, _LONGEST_WAIT))


def _errors(replies: dict[str, _Reply | StoreError]) -> list[StoreError]:
    return [reply for reply in replies.values() if isinstance(reply, StoreError)]
