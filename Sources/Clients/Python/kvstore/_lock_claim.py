"""The transactions of the lock protocol, as in docs/writing-a-client.md. LockClaim.swift is the Swift equivalent."""

from __future__ import annotations

import contextlib
import secrets
import time
from typing import NamedTuple

from ._base_client import _BaseClient
from ._errors import StoreError
from ._transactions import _transaction
from ._types import Comparison, Delete, Entry, Get, Operation, Put

_MAX_PLACE_TTL = 6.0
"""Limits how long a crashed waiter delays the queue, in seconds."""


def _now() -> float:
    """Monotonic seconds. On Linux they include system suspend, during which a lock can expire."""
    return time.clock_gettime(time.CLOCK_BOOTTIME) if hasattr(time, "CLOCK_BOOTTIME") else time.monotonic()


class _Lease(NamedTuple):
    """An acknowledged write of the lock's key. Its TTL began no earlier than `sent_at`."""

    version: str
    sent_at: float


class _Busy(NamedTuple):
    holder: Entry | None
    queue: Entry | None
    """The tail of the queue or, after joining, the preceding place."""


class _Claim:
    """One acquisition. Every write is conditional or affects only the queue, so a delayed one is safe."""

    def __init__(self, client: _BaseClient, name: str, ttl: float, label: str) -> None:
        self.client, self.runtime, self.name, self.ttl = client, client._router.runtime, name, ttl
        self.owner = f"{secrets.token_hex(16)} {label}".encode()
        self.place_ttl = min(ttl, _MAX_PLACE_TTL)
        self.is_queued = False
        self.ahead: str | None = None
        """The key of the preceding place."""
        self._tail = f"{name}/.queue{{{name}}}"
        self._ticket: bytes | None = None

    async def take(self, skip_queue: bool) -> _Lease | _Busy:
        queue = self.ahead if self.is_queued else self._tail
        keys = [self.name] if skip_queue or queue is None else [self.name, queue]
        while True:
            sent_at = _now()
            done = await _transaction(
                self.client, [Comparison(key, exists=False) for key in keys], [self._put()], [Get(key) for key in keys]
            )
            if version := done.results[0].version:
                return _Lease(version, sent_at)
            holder = done.results[0].entry
            if holder is None or holder.value != self.owner:
                return _Busy(holder, done.results[1].entry if len(keys) > 1 else None)
            # An earlier attempt took effect, but it is not known when.
            if lease := await self.renew(holder.version):
                return lease

    async def renew(self, version: str) -> _Lease | None:
        """Returns None if the key no longer has the owner's value.

        The value decides ownership, because a failover can change the version. The write still requires the latest
        version, so that a delayed renewal cannot replace a newer expiry time with its older one.
        """
        while True:
            sent_at = _now()
            done = await _transaction(
                self.client, [Comparison(self.name, version=version)], [self._put()], [Get(self.name)]
            )
            if written := done.results[0].version:
                return _Lease(written, sent_at)
            holder = done.results[0].entry
            if holder is None or holder.value != self.owner:
                return None
            version = holder.version

    async def join(self) -> None:
        # After an unknown outcome, others may be waiting for the old place. Reusing it could form a cycle.
        stale = self._leave()
        self._ticket = ticket = secrets.token_hex(16).encode()
        # The get returns the previous tail. With compare-and-swap, each arrival would make all others retry.
        done = await _transaction(self.client, [], [Get(self._tail), *self._entries(ticket), *stale], [])
        tail = done.results[0].entry
        self.is_queued, self.ahead = True, self._place(tail.value) if tail else None

    async def keep_place(self) -> None:
        if self._ticket is not None:
            entries = self._entries(self._ticket)
            await _transaction(self.client, [Comparison(self._tail, value=self._ticket)], entries, entries[:1])

    async def release(self) -> bool:
        """Frees the lock and the place. Returns whether the key had the owner's value."""
        rest: list[Operation] = [*self._leave(), Get(self._tail)]
        done = await _transaction(
            self.client, [Comparison(self.name, value=self.owner)], [Delete(self.name), *rest], rest
        )
        tail = done.results[-1].entry
        if tail is not None and tail.value == self._ticket:
            # The release is complete. A leftover tail blocks nobody and expires.
            with contextlib.suppress(StoreError):
                await _transaction(self.client, [Comparison(self._tail, value=tail.value)], [Delete(self._tail)])
        return done.committed

    def _put(self) -> Put:
        return Put(self.name, self.owner, self.ttl)

    def _place(self, ticket: bytes) -> str:
        return f"{self._tail}/{ticket.decode(errors='replace')}"

    def _entries(self, ticket: bytes) -> list[Operation]:
        return [Put(self._place(ticket), self.owner, self.place_ttl), Put(self._tail, ticket, self.place_ttl)]

    def _leave(self) -> list[Operation]:
        return [] if self._ticket is None else [Delete(self._place(self._ticket))]
