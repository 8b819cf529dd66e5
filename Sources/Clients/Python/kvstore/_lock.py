"""Distributed locks."""

from __future__ import annotations

import contextlib
import logging
import math
import os
import re
import socket
import threading
import time
from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

from ._errors import Invalid, StoreError
from ._lock_claim import _Claim, _Lease, _now
from ._lock_waiter import _RETRY_SECONDS, _TRANSIENT, _Waiter
from ._validation import _key

if TYPE_CHECKING:
    from ._client import Client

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

    def __str__(self) -> str:
        return f"{self.ballot}.{self.node}.{self.sequence}"


class HeldLock:
    """An acquired lock, which a background thread renews. It is thread-safe. A forked child does not hold it.

    `name` is the lock's key, and `owner` is its value during this acquisition. `token` is the fencing token.
    """

    def __init__(self, claim: _Claim, lease: _Lease) -> None:
        self.name, self.owner, self.token = claim.name, claim.owner, FencingToken.parse(lease.version)
        self._claim, self._lease, self._process = claim, lease, os.getpid()
        self._mutex, self._ended = threading.RLock(), threading.Event()
        self._cause = "it was not renewed in time"
        threading.Thread(target=self._renew, name="kvstore-lock", daemon=True).start()

    @property
    def held(self) -> bool:
        """Whether at least a quarter of the TTL remains. Sends no request. Once false, it stays false."""
        return self._remaining() > 0

    def check(self) -> None:
        """Raises LockLost unless the lock is held."""
        if not self.held:
            raise self._loss()

    def wait_lost(self, timeout: float | None = None) -> bool:
        """Blocks until the lock is lost or released, and returns True. Returns False after `timeout` seconds."""
        deadline = math.inf if timeout is None else _now() + timeout
        while (remaining := self._remaining()) > 0:
            if _now() >= deadline:
                return False
            # The event's clock stops during system suspend.
            self._ended.wait(min(remaining, deadline - _now(), 1.0))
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

    def _renew(self) -> None:
        while not self.wait_lost(max(_RETRY_SECONDS, self._lease.sent_at + self._claim.ttl * _RENEW_AFTER - _now())):
            try:
                lease = self._claim.renew(self._lease.version)
                cause = "it was not renewed in time"
            except StoreError as error:
                lease, cause = self._lease, f"it was not renewed in time ({error})"
            with self._mutex:
                if lease is None:
                    self._end(_TAKEN)
                elif self.held:
                    self._lease, self._cause = lease, cause


@contextlib.contextmanager
def _lock(client: Client, name: str, ttl: float, wait: float | None, label: str | None) -> Iterator[HeldLock]:
    name = _key(name)
    label = f"{socket.gethostname()}:{os.getpid()}" if label is None else label
    _validate(name, ttl, wait, label)
    # A request to a hung node must leave time for other attempts. The copy shares connections and routing.
    impatient = object.__new__(type(client))
    vars(impatient).update(vars(client))
    impatient._timeout = min(client._timeout, max(1.0, ttl / 6))
    claim = _Claim(impatient, name, ttl, label)
    waiter = _Waiter(claim, math.inf if wait is None else wait, client._timeout)
    try:
        lock = HeldLock(claim, waiter.acquire())
    except BaseException as error:
        # KeyboardInterrupt can arrive in the middle of a write.
        if waiter.may_have_written or not isinstance(error, StoreError):
            _release(claim, 0)
        raise
    loss = None
    try:
        yield lock
    finally:
        if os.getpid() == lock._process:
            if not lock._end("it was released"):
                loss = lock._loss()
                _release(claim, 0)
            elif _release(claim, min(ttl, client._timeout)) is False:
                loss = LockLost(f"lost the lock {name!r}: {_TAKEN}", code="lock_lost")
    if loss is not None:
        raise loss


def _validate(name: str, ttl: float, wait: float | None, label: str) -> None:
    if len(name.encode()) > 200 or not _NAME.fullmatch(name):
        raise Invalid("a lock name must be at most 200 bytes long, with braces only as a hash tag such as {job7}")
    if not 1 <= ttl <= 86_400:
        raise Invalid("the ttl of a lock must be between 1 second and 24 hours")
    if wait is not None and not wait >= 0:
        raise Invalid("wait must be at least 0 seconds")
    if len(label.encode()) > 1024:
        raise Invalid("the label of a lock must be at most 1024 bytes long")


def _release(claim: _Claim, seconds: float) -> bool | None:
    """Retries for `seconds`. Returns whether the claim still owned the lock, or None if that is unknown."""
    deadline, may_have_deleted = _now() + seconds, False
    while True:
        try:
            was_owner = claim.release()
            return None if may_have_deleted else was_owner
        except StoreError as error:
            if not isinstance(error, _TRANSIENT) or _now() >= deadline:
                logging.getLogger("kvstore").warning(
                    "cannot release the lock %r, so it will expire: %s", claim.name, error
                )
                return None
            may_have_deleted |= error.outcome == "unknown"
        time.sleep(_RETRY_SECONDS)
