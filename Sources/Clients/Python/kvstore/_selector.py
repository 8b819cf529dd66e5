"""Decides which server gets a request and which addresses are probed. The Swift client has the same rules.

A write to a hung server has an unknown outcome and cannot be retried. Requests therefore go only to addresses that have
responded, and probes find out about the others.
"""

from __future__ import annotations

import copy
import math
from collections import defaultdict
from dataclasses import dataclass
from typing import NamedTuple

from ._errors import Invalid, NotApplied, NotThisStore, Refused, StoreError, Unavailable
from ._routing import _Address
from ._topology import _Topology

_RECENT_SECONDS = 1.0
_MAP_SECONDS = 5.0
"""The minimum interval between refreshes of the cluster map."""
_FIRST_BACKOFF, _LONGEST_BACKOFF = 0.25, 30.0
"""Seconds before a failed address is probed, while other addresses work."""


class _Search(NamedTuple):
    """One attempt's search for a server."""

    key: str | None
    is_cautious: bool
    """Whether the server must have responded within _RECENT_SECONDS."""
    began: float
    head_start: float
    """How long to wait for a probe before settling for a less suitable server."""
    spread: int
    """Selects the node if no leader is known."""
    is_retry: bool
    """Whether the server must have responded since `began`, because one fault often affects several addresses."""


class _Probe(NamedTuple):
    address: _Address
    required_id: str | None
    asks_for_map: bool
    checks_health: bool


@dataclass(slots=True)
class _Health:
    responded_at: float | None = None
    """Since the last failure."""
    error: StoreError | None = None
    failed_at: float = -math.inf
    backoff: float = 0.0
    probing_since: float | None = None
    has_cancellation: bool = False
    """Whether a call was cancelled since the last response. Every search then treats the server cautiously."""

    @property
    def is_degraded(self) -> bool:
        """Whether a server of the right cluster reported a temporary problem."""
        return isinstance(self.error, (NotApplied, Unavailable)) and self.error.code not in ("", "wrong_cluster")


class _Selector:
    """Has no clock and does no I/O. Not thread-safe."""

    def __init__(self, topology: _Topology) -> None:
        self.topology = topology
        self._health: defaultdict[_Address, _Health] = defaultdict(_Health)
        self._is_map_stale = True
        self._next_map_request = -math.inf
        self._probes: list[_Probe] = []

    def step(self, search: _Search, now: float) -> tuple[_Address | None, list[_Probe]]:
        """Returns the server, or None to wait, and the probes that the caller must run and report to `probed`.

        Raises StoreError if every address has failed.
        """
        self._probes = []
        if self._is_map_stale and now >= self._next_map_request:
            self._is_map_stale, self._next_map_request = False, now + _MAP_SECONDS
            for address in self._health.keys() - self.topology.all:
                del self._health[address]
            for address in self.topology.map_sources:
                if self.topology.discovers or address not in self.topology.identified:
                    self._probe(address, now, for_map=True)
        return self._decide(search, now), self._probes

    def healthy_leader(self, key: str, is_cautious: bool, now: float) -> _Address | None:
        """A shortcut for a first attempt: the address that `step` would return without a probe, or else None.

        It changes nothing and reads each field once, so it needs no lock.
        """
        if self._is_map_stale and now >= self._next_map_request:
            return None
        address = self.topology.leader(key)
        health = None if address is None else self._health.get(address)
        if health is None or health.probing_since is not None or (responded_at := health.responded_at) is None:
            return None
        is_cautious |= health.has_cancellation
        return address if not is_cautious or responded_at >= now - _RECENT_SECONDS else None

    def _decide(self, search: _Search, now: float) -> _Address | None:
        health, every = self._health, self.topology.all
        preferred = self.topology.preferred(search.key, search.spread)
        for address in preferred:
            if self._is_usable(address, search):
                return address
            if now >= health[address].failed_at + health[address].backoff:
                self._probe(address, now)
        if any(self._is_awaited(address, search, now) for address in preferred):
            return None
        for address in every:
            if self._is_usable(address, search):
                return address
        cutoff = max(search.began, now - _FIRST_BACKOFF)
        for address in every:
            if health[address].failed_at < cutoff:
                self._probe(address, now)
        if any(self._is_awaited(address, search, now) for address in every):
            return None
        # A server that is not ready may still serve this key, or report why it cannot.
        if degraded := [other for other in every if health[other].is_degraded and health[other].failed_at >= cutoff]:
            return degraded[search.spread % len(degraded)]
        if any(health[address].probing_since is not None for address in every):
            return None
        raise self.failure()

    def failure(self) -> StoreError:
        """Why no server is usable. It is permanent only if every given address has a permanent error."""
        errors = [
            self._health[address].error or Unavailable(f"no response from {address}: timed out")
            for address in self.topology.given
        ]
        if all(isinstance(error, (Refused, NotThisStore, Invalid)) for error in errors):
            return type(errors[0])(str(errors[0]), code=errors[0].code)
        return Unavailable("; ".join(map(str, errors)), code=errors[0].code)

    def worked(self, address: _Address, now: float) -> None:
        self._health[address] = _Health(now, probing_since=self._health[address].probing_since)

    def failed(self, address: _Address, error: StoreError, now: float) -> None:
        self._is_map_stale = True
        health = self._health[address]
        # Requests that fail together count once.
        if now >= health.failed_at + health.backoff:
            health.backoff = min(max(_FIRST_BACKOFF, health.backoff * 2), _LONGEST_BACKOFF)
        # A copy has no traceback, which would keep the request's body alive.
        health.responded_at, health.error, health.failed_at = None, copy.copy(error), now

    def cancelled(self, address: _Address) -> None:
        """Callers that cancel before their timeout report no failure, so a probe must detect a hung server."""
        self._health[address].has_cancellation = True

    def probed(self, address: _Address, error: StoreError | None, now: float) -> None:
        """A successful probe keeps the backoff, because a server can pass probes and still fail requests."""
        self._health[address].probing_since = None
        if error is None:
            self._health[address] = _Health(now, backoff=self._health[address].backoff)
        else:
            self.failed(address, error, now)

    def heard(self, key: str, leader: str) -> None:
        self.topology.note_leader(key, leader)
        self._is_map_stale |= leader not in self.topology.nodes

    def _is_usable(self, address: _Address, search: _Search) -> bool:
        health = self._health[address]
        if health.responded_at is None:
            return False
        if len(self.topology.all) == 1:
            return True
        # An unanswered probe outweighs earlier responses.
        if health.probing_since is not None and health.responded_at < health.probing_since:
            return False
        since = search.began - (0 if search.is_retry else _RECENT_SECONDS)
        return not (search.is_cautious or health.has_cancellation) or health.responded_at >= since

    def _is_awaited(self, address: _Address, search: _Search, now: float) -> bool:
        since = self._health[address].probing_since
        return self._health[address].error is None and since is not None and now < since + search.head_start

    def _probe(self, address: _Address, now: float, for_map: bool = False) -> None:
        """At most one probe per address is in flight."""
        health = self._health[address]
        if health.probing_since is not None:
            return
        health.probing_since = now
        required_id, is_only = self.topology.required_id(address), len(self.topology.all) == 1
        is_doubted = address not in self.topology.identified or isinstance(health.error, NotThisStore)
        asks_for_map = required_id is None and (for_map or is_only or is_doubted)
        self._probes.append(_Probe(address, required_id, asks_for_map, not is_only))
