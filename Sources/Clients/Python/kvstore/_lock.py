"""Validating, holding, renewing and releasing a lock."""

from __future__ import annotations

import contextlib
import logging
import math
import os
import re
import socket
import threading
from collections.abc import Iterator
from datetime import timedelta
from typing import NamedTuple

from ._base_client import _BaseClient
from ._errors import Invalid, StoreError
from ._lock_claim import _Claim, _Lease, _now
from ._lock_waiter import _RETRY_SECONDS, _TRANSIENT, _Waiter
from ._runtime import _run
from ._validation import _key, _seconds

_RENEW_AFTER, _LOST_AFTER = 0.2, 0.75
"""Fractions of the TTL, from the time when the last successful renewal was sent."""
_TAKEN = "its key expired, or was deleted or overwritten"
_NAME = re.compile(r"[^{}]+|[^{]*\{[^}]+\}.*", re.DOTALL)
"""Unmatched or empty braces would put the queue in another slot than the lock."""


class LockLost(StoreError):
    """The lock was lost before it was released, so another client may have held it concurrently."""


class FencingToken(NamedTuple):
    """Compares greater than the tokens of all earlier holders. `str(token)` has the form 2.3.18."""

    ballot: int
    node: int
    sequence: int

    @classmethod
    def parse(cls, text: str) -> FencingToken:
        """Parses `str(token)` or KV_FENCING_TOKEN. Raises ValueError for other text."""
        ballot, node, sequence = map(int, text.split("."))
        return cls(ballot, node, sequence)

    @property
    def fixed_width(self) -> str:
        """The token as 60 digits, which compare as text in the order of the tokens. It fits one text column in SQL."""
        return f"{self.ballot:020}{self.node:020}{self.sequence:020}"

    def __str__(self) -> str:
        return f"{self.ballot}.{self.node}.{self.sequence}"


class _Holder:
    """An acquired lock, which is renewed in the background."""

    def __init__(self, claim: _Claim, lease: _Lease) -> None:
        self.name, self.owner, self.token = claim.name, claim.owner, FencingToken.parse(lease.version)
        self._claim, self._lease, self._process = claim, lease, os.getpid()
        self._mutex, self._ended = threading.RLock(), claim.runtime.flag()
        self._cause = "it was not renewed in time"
        claim.runtime.spawn(self._renew, "kvstore-lock")

    @property
    def held(self) -> bool:
        """Whether at least a quarter of the TTL remains. Sends no request. Once false, it stays false."""
        return self._remaining() > 0

    def check(self) -> None:
        """Raises LockLost unless the lock is held."""
        if not self.held:
            raise self._loss()

    async def _wait_lost(self, timeout: float | timedelta | None) -> bool:
        deadline = math.inf if timeout is None else _now() + _seconds(timeout, "timeout")
        while (remaining := self._remaining()) > 0:
            if _now() >= deadline:
                return False
            # The event's clock stops during system suspend.
            await self._ended.wait(min(remaining, deadline - _now(), 1.0))
        return True

    def _remaining(self) -> float:
        if os.getpid() != self._process:
            return 0.0
        with self._mutex:
            return 0.0 if self._ended.is_set() else self._lease.sent_at + self._claim.ttl * _LOST_AFTER - _now()

    def _loss(self) -> LockLost:
        return LockLost(f"lost the lock {self.name!r}: {self._cause}", code="lock_lost")

    def _end(self, cause: str) -> bool:
        """Returns whether the lock was held until now."""
        with self._mutex:
            if was_held := self.held:
                self._cause = cause
            self._ended.set()
            return was_held

    async def _renew(self) -> None:
        interval = self._claim.ttl * _RENEW_AFTER
        while not await self._wait_lost(max(_RETRY_SECONDS, self._lease.sent_at + interval - _now())):
            try:
                lease = await self._claim.renew(self._lease.version)
                cause = "it was not renewed in time"
            except StoreError as error:
                lease, cause = self._lease, f"it was not renewed in time ({error})"
            with self._mutex:
                if lease is None:
                    self._end(_TAKEN)
                elif self.held:
                    self._lease, self._cause = lease, cause

    async def _finish(self, timeout: float) -> LockLost | None:
        """Stops renewing and releases the lock. Returns the error if the lock had been lost."""
        if not self._end("it was released"):
            loss = self._loss()
            await _release(self._claim, 0)
            return loss
        if await _release(self._claim, min(self._claim.ttl, timeout)) is False:
            return LockLost(f"lost the lock {self.name!r}: {_TAKEN}", code="lock_lost")
        return None


class HeldLock(_Holder):
    """An acquired lock, which a background thread renews. It is thread-safe. A forked child does not hold it.

    `name` is the lock's key, and `owner` is its value during this acquisition. `token` is the fencing token.
    """

    def wait_lost(self, timeout: float | timedelta | None = None) -> bool:
        """Blocks until the lock is lost or released, and returns True. Returns False after `timeout` seconds."""
        return _run(self._wait_lost(timeout))


@contextlib.contextmanager
def _lock(
    client: _BaseClient, name: str, ttl: float | timedelta, wait: float | timedelta | None, label: str | None
) -> Iterator[HeldLock]:
    claim, waiter = _prepare(client, name, ttl, wait, label)
    try:
        lock = HeldLock(claim, _run(waiter.acquire()))
    except BaseException as error:
        # KeyboardInterrupt can arrive in the middle of a write.
        if waiter.may_have_written or not isinstance(error, StoreError):
            _run(_release(claim, 0))
        raise
    loss = None
    try:
        yield lock
    finally:
        if os.getpid() == lock._process:
            loss = _run(lock._finish(client._timeout))
    if loss is not None:
        raise loss


def _prepare(
    client: _BaseClient, name: str, ttl: float | timedelta, wait: float | timedelta | None, label: str | None
) -> tuple[_Claim, _Waiter]:
    """Validates the arguments of `lock`. Sends no request."""
    name, ttl = _key(name), _seconds(ttl, "ttl")
    wait = math.inf if wait is None else _seconds(wait, "wait")
    label = f"{socket.gethostname()}:{os.getpid()}" if label is None else label
    _validate(name, ttl, wait, label)
    # A request to a hung node must leave time for other attempts.
    impatient = client._limited_to(min(client._timeout, max(1.0, ttl / 6)))
    impatient._cancelled_writes = []
    claim = _Claim(impatient, name, ttl, label)
    return claim, _Waiter(claim, wait, client._timeout)


def _validate(name: str, ttl: float, wait: float, label: str) -> None:
    if len(name.encode()) > 200 or not _NAME.fullmatch(name):
        raise Invalid("a lock name must be at most 200 bytes long, with braces only as a hash tag such as {job7}")
    if not 1 <= ttl <= 86_400:
        raise Invalid("the ttl of a lock must be between 1 second and 24 hours")
    if not wait >= 0:
        raise Invalid("wait must be at least 0 seconds")
    if len(label.encode()) > 1024:
        raise Invalid("the label of a lock must be at most 1024 bytes long")


async def _release(claim: _Claim, seconds: float) -> bool | None:
    """Retries for `seconds`. Returns whether the claim still owned the lock, or None if that is unknown."""
    deadline, may_have_deleted = _now() + seconds, False
    while True:
        try:
            was_owner = await claim.release()
            return None if may_have_deleted else was_owner
        except StoreError as error:
            if not isinstance(error, _TRANSIENT) or _now() >= deadline:
                logging.getLogger("kvstore").warning(
                    "cannot release the lock %r, so it will expire: %s", claim.name, error
                )
                return None
            may_have_deleted |= error.outcome == "unknown"
        await claim.runtime.sleep(_RETRY_SECONDS)
