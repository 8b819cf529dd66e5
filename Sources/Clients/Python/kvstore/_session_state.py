"""The rules of a session: which operations to send, and when a key is lost."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Literal, NamedTuple

from ._errors import Invalid, StoreError

LossReason = Literal["gone", "replaced", "unconfirmed"]

_MAX_KEYS = 1_000
_PUT_BYTES = 1 << 20
"""The keys and values in one request. Even in JSON, they fit the 3 MiB that nodes accept by default."""


class _Step(NamedTuple):
    """One operation of a request."""

    operation: Literal["put", "renew", "delete"]
    key: str
    sent_at: float
    receipt: str = ""
    value: bytes = b""


class _Reply(NamedTuple):
    """The server's definite result of a step."""

    kind: Literal["done", "gone", "replaced", "outdated"]
    receipt: str = ""


@dataclass(slots=True)
class _Written:
    receipt: str
    sent_at: float
    """When the last confirmed write was sent. Its TTL began no earlier."""
    is_renewed: bool = True
    retry_at: float | None = None
    is_in_doubt: bool = False
    """Whether a renewal with this receipt has an unknown outcome."""


class _SessionState:
    """Has no clock and does no I/O. Not thread-safe. Every step that it returns must be passed to `finish`."""

    def __init__(self, ttl: float) -> None:
        self.ttl, self.is_closed = ttl, False
        self._written: dict[str, _Written] = {}
        """Includes unconfirmed keys, which may still exist and can then be deleted."""
        self._lost: dict[str, LossReason] = {}
        self._in_flight: set[str] = set()

    def held(self, now: float) -> list[str]:
        for key in self._written:
            self._expire(key, now)
        return [key for key, written in self._written.items() if written.is_renewed]

    def lost(self, now: float) -> dict[str, LossReason]:
        self.held(now)
        return dict(self._lost)

    def next_loss(self) -> float:
        return min((one.sent_at for one in self._written.values() if one.is_renewed), default=math.inf) + self.ttl

    def next_renewal(self, now: float) -> float:
        return min(map(self._due, self._renewable(now).values()), default=math.inf)

    def renewals(self, now: float) -> list[_Step]:
        idle = self._renewable(now)
        keys = [key for key, written in idle.items() if self._due(written) <= now]
        if any(idle[key].retry_at is None for key in keys):
            # Failed keys go last, so that they cannot use up the time of the request.
            keys = sorted(idle, key=lambda key: idle[key].retry_at is not None)
        self._in_flight.update(keys)
        return [_Step("renew", key, now, idle[key].receipt) for key in keys]

    def puts(self, values: Mapping[str, bytes], now: float) -> list[_Step]:
        """The puts that can be sent now, in one request."""
        if self.is_closed:
            raise Invalid("the session has ended; open a new one", code="session_closed")
        if len(self._in_flight.union(self._written, self._lost, values)) > _MAX_KEYS:
            raise Invalid(f"a session has at most {_MAX_KEYS} keys, including lost ones; delete some or open another")
        steps, size = [], 0
        for key, value in values.items():
            if key not in self._in_flight and size < _PUT_BYTES:
                steps.append(_Step("put", key, now, value=value))
                size += len(key.encode()) + len(value)
                self._in_flight.add(key)
        return steps

    def deletes(self, keys: Collection[str], now: float) -> list[_Step]:
        """Stops renewing the keys, and returns the deletes that can be sent now."""
        steps = []
        for key in keys:
            if (written := self._written.get(key)) is not None:
                written.is_renewed = False
                if key not in self._in_flight:
                    steps.append(_Step("delete", key, now, written.receipt))
                    self._in_flight.add(key)
        return steps

    def remaining(self, keys: Iterable[str]) -> list[str]:
        """The keys that still need a delete."""
        return [key for key in keys if key in self._written or key in self._in_flight]

    def forget(self, key: str) -> None:
        """Ends a delete. If it has failed, the key expires."""
        self._lost.pop(key, None)
        if key in self._written and not self._written[key].is_renewed:
            del self._written[key]

    def close(self, now: float) -> list[str]:
        """Stops all renewals and puts. Returns the keys to delete."""
        self.is_closed = True
        for key in self.held(now):
            self._written[key].is_renewed = False
        return sorted(self._in_flight.union(self._written))

    def finish(self, step: _Step, reply: _Reply | StoreError, now: float) -> None:
        self._in_flight.remove(step.key)
        if step.operation == "put":
            if isinstance(reply, _Reply):
                self._written[step.key] = _Written(reply.receipt, step.sent_at, is_renewed=not self.is_closed)
                self._lost.pop(step.key, None)
            return
        if (written := self._written.get(step.key)) is None:
            return
        # A late confirmation must not hide a loss, whether or not the program has polled.
        self._expire(step.key, now)
        if isinstance(reply, StoreError):
            written.is_in_doubt |= step.operation == "renew" and reply.outcome == "unknown"
            written.retry_at = now + min(self.ttl / 30, 1.0)
        elif reply.kind == "outdated" and written.is_in_doubt:
            written.receipt, written.is_in_doubt, written.retry_at = reply.receipt, False, now
        elif reply.kind == "done" and step.operation == "renew":
            written.is_in_doubt &= reply.receipt == written.receipt
            written.receipt, written.sent_at, written.retry_at = reply.receipt, step.sent_at, None
        else:
            del self._written[step.key]
            if written.is_renewed:
                self._lost[step.key] = "gone" if reply.kind == "gone" else "replaced"

    def _renewable(self, now: float) -> dict[str, _Written]:
        return {key: self._written[key] for key in self.held(now) if key not in self._in_flight}

    def _due(self, written: _Written) -> float:
        return written.sent_at + self.ttl / 3 if written.retry_at is None else written.retry_at

    def _expire(self, key: str, now: float) -> None:
        written = self._written[key]
        if written.is_renewed and now >= written.sent_at + self.ttl:
            written.is_renewed, self._lost[key] = False, "unconfirmed"
