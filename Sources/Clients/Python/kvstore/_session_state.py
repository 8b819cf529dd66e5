"""The rules of a session: which operations to send, and when a key is lost."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Literal, NamedTuple

from ._errors import Invalid, StoreError
from ._stray_puts import _StrayPut

LossReason = Literal["gone", "replaced", "unconfirmed"]

_ABSENT = "absent"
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
    if_version: str = _ABSENT
    """A put applies only to this version, so a delayed put cannot replace a later one."""


class _Reply(NamedTuple):
    """The server's definite result of a step."""

    kind: Literal["done", "gone", "replaced", "outdated", "conflict"]
    receipt: str = ""
    version: str = _ABSENT


@dataclass(slots=True)
class _Written:
    receipt: str
    sent_at: float
    """When the last confirmed write was sent. Its TTL began no earlier."""
    version: str
    is_renewed: bool = True
    retry_at: float | None = None
    open_renewals: int = 0
    """How many renewals with this receipt may have been applied."""
    open_since: float = 0.0
    """When the first of them was sent."""


class _Strays(NamedTuple):
    unresolved: int
    """How many of a key's puts with an unknown outcome have not been found, and so may still arrive."""
    puts: list[_StrayPut]
    """Those that may have written the key's current record."""


class _SessionState:
    """Has no clock and does no I/O. Not thread-safe. Every step that it returns must be passed to `finish`.

    A key's put or delete holds up its other steps. A renewal does not, and can still succeed while it is repeated.
    """

    def __init__(self, ttl: float, longest_renewal: float = 5.0) -> None:
        self.ttl, self.is_closed = ttl, False
        self.renewal_seconds = min(ttl / 4, longest_renewal)
        """How long a renewal may take before it is repeated. A request to a hung node leaves time for two more."""
        self._stray: dict[str, _Strays] = {}
        """Keys with a put that had an unknown outcome, the latest last. Such a put can arrive after a delete."""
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
        for written in (idle[key] for key in keys):
            written.open_since = written.open_since if written.open_renewals else now
            written.open_renewals += 1
            written.retry_at = now + self.renewal_seconds
        return [_Step("renew", key, now, idle[key].receipt) for key in keys]

    def is_repeating(self, renewals: list[_Step]) -> bool:
        """Whether an earlier renewal of one of these keys is still open."""
        return any(self._written[step.key].open_renewals > 1 for step in renewals)

    def puts(self, values: Mapping[str, bytes], now: float, conflicts: Mapping[str, str] | None = None) -> list[_Step]:
        """The puts that can be sent now, in one request. `conflicts` has the versions that earlier attempts found."""
        if self.is_closed:
            raise Invalid("the session has ended; open a new one", code="session_closed")
        if len(self._in_flight.union(self._written, self._lost, values)) > _MAX_KEYS:
            raise Invalid(f"a session has at most {_MAX_KEYS} keys, including lost ones; delete some or open another")
        steps, size = [], 0
        for key, value in values.items():
            if key not in self._in_flight and size < _PUT_BYTES:
                known = self._written[key].version if key in self._written else _ABSENT
                steps.append(_Step("put", key, now, value=value, if_version=(conflicts or {}).get(key, known)))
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

    def take_stray(self, keys: Iterable[str] | None) -> list[str]:
        """Returns and forgets those of `keys`, or of all keys, that a delayed put could create again."""
        found = self._stray.keys() & (self._stray if keys is None else keys)
        return sorted(key for key in found if self._stray.pop(key).unresolved > 0)

    def stray_puts(self, key: str, now: float) -> list[_StrayPut]:
        """The puts with an unknown outcome whose record may exist."""
        return [put for put in self._stray[key].puts if now < put.failed_at + self.ttl] if key in self._stray else []

    def resolve_stray(self, key: str) -> None:
        """Records that the record of one of these puts was found and deleted."""
        if (strays := self._stray.get(key)) is not None:
            self._stray[key] = strays._replace(unresolved=strays.unresolved - 1)

    def close(self, now: float) -> list[str]:
        """Stops all renewals and puts. Returns the keys to delete."""
        self.is_closed = True
        for key in self.held(now):
            self._written[key].is_renewed = False
        return sorted(self._in_flight.union(self._written, self._stray))

    def finish(self, step: _Step, reply: _Reply | StoreError, now: float) -> None:
        if step.operation != "renew":
            self._in_flight.remove(step.key)
        if step.operation == "put":
            self._finish_put(step, reply, now)
        elif (written := self._written.get(step.key)) is not None:
            # A late confirmation must not hide a loss, whether or not the program has polled.
            self._expire(step.key, now)
            if step.operation == "renew" and isinstance(reply, _Reply) and reply.kind == "done":
                written.sent_at = max(written.sent_at, step.sent_at)
            # If the receipt has changed, the reply describes a record that the session itself has replaced since.
            if step.receipt == written.receipt:
                self._finish_with_receipt(step, reply, written, now)

    def _finish_put(self, step: _Step, reply: _Reply | StoreError, now: float) -> None:
        if isinstance(reply, StoreError):
            if reply.outcome == "unknown":
                puts = [
                    *self.stray_puts(step.key, now),
                    _StrayPut(hash(step.value), step.if_version, step.sent_at, now),
                ]
                self._stray[step.key] = _Strays(self._stray.pop(step.key, _Strays(0, [])).unresolved + 1, puts)
                if len(self._stray) > _MAX_KEYS:
                    del self._stray[next(iter(self._stray))]
        elif reply.kind == "done":
            if step.key in self._stray:
                self._stray[step.key].puts.clear()
            self._written[step.key] = _Written(reply.receipt, step.sent_at, reply.version, not self.is_closed)
            self._lost.pop(step.key, None)

    def _finish_with_receipt(self, step: _Step, reply: _Reply | StoreError, written: _Written, now: float) -> None:
        if step.operation == "renew" and not (isinstance(reply, StoreError) and reply.outcome == "unknown"):
            written.open_renewals = max(0, written.open_renewals - 1)
        if isinstance(reply, StoreError):
            written.retry_at = min(self._due(written), now + min(self.ttl / 30, 1.0))
        elif reply.kind == "done" and step.operation == "renew":
            written.open_renewals = written.open_renewals if reply.receipt == written.receipt else 0
            written.receipt, written.version, written.retry_at = reply.receipt, reply.version, None
        elif step.key in self._in_flight:
            pass  # The renewal may have found the effect of the session's own put or delete.
        elif reply.kind == "outdated" and written.open_renewals:
            # This confirms one of the open renewals, even if each takes longer than its timeout.
            written.sent_at = max(written.sent_at, written.open_since)
            written.receipt, written.open_renewals, written.retry_at = reply.receipt, 0, now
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
