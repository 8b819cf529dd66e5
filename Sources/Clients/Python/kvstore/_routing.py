"""Where to send a request, and when to retry it."""

from __future__ import annotations

import binascii
import contextlib
import ipaddress
import random
import re
import threading
import time
from typing import Any, NamedTuple

from ._errors import Invalid
from ._validation import _documents, _text

_LEARN_SECONDS = 5.0
"""The minimum interval between requests for the cluster map."""
_FIRST_PAUSE, _LONGEST_PAUSE = 0.02, 1.0
"""Seconds between attempts."""
_LEAST_SECONDS = 0.5
"""The time needed for another attempt, capped at a quarter of the timeout."""
_FIRST_REST, _LONGEST_REST = 0.25, 300.0
"""The backoff range, in seconds, during which an unreachable server is avoided."""
_SLOTS = 16_384
_ADDRESS = re.compile(r"(?:(https?)://)?(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9_.-]+)(?::(\d{1,5}))?/?")


class _Attempts:
    """The deadline and exponential backoff of one call."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self.succeeded()

    def succeeded(self) -> None:
        self.deadline = time.monotonic() + self._seconds
        self._next = _FIRST_PAUSE

    def pause(self, ending: threading.Event | None = None) -> bool:
        """Backs off and returns whether there is time for another attempt.

        With `ending`, it waits even after the deadline, and stops waiting when the event is set.
        """
        seconds = self._next * random.uniform(0.5, 1)
        self._next = min(self._next * 2, _LONGEST_PAUSE)
        # With less time than that, the answer to a write could come too late to say that it was not applied.
        least = min(_LEAST_SECONDS, self._seconds / 4)
        has_time = time.monotonic() + seconds + least < self.deadline
        if ending is not None:
            ending.wait(seconds)
        elif has_time:
            time.sleep(seconds)
        return has_time


class _Address(NamedTuple):
    is_encrypted: bool
    host: str
    port: int

    @staticmethod
    def parse(text: str, is_encrypted: bool) -> _Address:
        """`is_encrypted` applies if the text has no scheme."""
        found = _ADDRESS.fullmatch(text)
        if found is None or (found[1] is None and found[3] is None):
            raise Invalid(f"{text[:200]!r} is not a valid address; use host:port or https://host:port")
        is_encrypted = found[1] == "https" if found[1] else is_encrypted
        port = int(found[3] or (443 if is_encrypted else 80))
        if not 1 <= port <= 65_535:
            raise Invalid(f"{text[:200]!r} has an invalid port; use 1 to 65535")
        return _Address(is_encrypted, found[2].strip("[]"), port)

    @property
    def is_private(self) -> bool:
        """Whether requests use TLS or stay on this machine."""
        if self.is_encrypted or self.host.lower() == "localhost":
            return True
        try:
            return ipaddress.ip_address(self.host).is_loopback
        except ValueError:
            return False

    @property
    def authority(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    def __str__(self) -> str:
        return f"{'https' if self.is_encrypted else 'http'}://{self.authority}"


class _Directory:
    """The last known leader of each partition, and the servers that were recently unreachable."""

    def __init__(self, given: list[_Address], has_token: bool = False) -> None:
        self._has_token = has_token
        self._lock = threading.Lock()
        self._given = given
        self._controller: _Address | None = None
        self._nodes: dict[str, _Address] = {}
        self._leaders: list[str | None] = [None] * _SLOTS
        """One entry per partition, or per slot until the number of partitions is known."""
        self._rests: dict[_Address, tuple[float, float]] = {}
        """The end and the length of each server's backoff."""
        self._next_look = 0.0
        self._is_stale = True
        self.is_known = False
        """Whether any server has been identified."""

    @property
    def is_due(self) -> bool:
        return not self.is_known or (self._is_stale and time.monotonic() >= self._next_look)

    def looked(self) -> None:
        with self._lock:
            self._is_stale, self._next_look = False, time.monotonic() + _LEARN_SECONDS

    def sources(self) -> list[_Address]:
        """The servers to query for the map, controller first. Backoff is ignored until a server is known."""
        with self._lock:
            ordered = sorted(self._given, key=lambda address: address != self._controller)
            awake = [address for address in ordered if self._is_awake(address)]
            return awake if self.is_known else awake + [address for address in ordered if address not in awake]

    def choose(self, key: str | None) -> _Address:
        """The key's leader if it is known and reachable, or else any server."""
        with self._lock:
            leader = None if key is None else self._leaders[self._index(key)]
            if leader in self._nodes and self._is_awake(self._nodes[leader]):
                return self._nodes[leader]
            nodes = list(self._nodes.values())
            others = [address for address in self._given if address not in nodes]
            # The controller would only pass it on.
            for candidates in (nodes, others):
                if awake := [address for address in candidates if self._is_awake(address)]:
                    return random.choice(awake)
            return random.choice(nodes + others)

    def failed(self, address: _Address) -> None:
        with self._lock:
            self._is_stale = True
            # Requests that fail together count once.
            if self._is_awake(address):
                rest = min(max(_FIRST_REST, self._rests.get(address, (0.0, 0.0))[1] * 2), _LONGEST_REST)
                self._rests[address] = (time.monotonic() + rest, rest)

    def worked(self, address: _Address) -> None:
        with self._lock:
            self._rests.pop(address, None)

    def heard(self, key: str, leader: str) -> None:
        """Records the leader that a response named."""
        with self._lock:
            self._leaders[self._index(key)] = leader if leader in self._nodes else None
            if leader not in self._nodes:
                self._is_stale = True

    def take_map(self, document: dict[str, Any], address: _Address) -> None:
        """Adopts the cluster map from the controller at `address`."""
        nodes: dict[str, _Address] = {}
        for node in _documents(document, "nodes"):
            # Others pass on what such a node leads.
            with contextlib.suppress(Invalid):
                found = _Address.parse(_text(node, "address"), address.is_encrypted)
                if found.is_private or not self._has_token:
                    nodes[_text(node, "name")] = found
        partitions = _documents(document, "partitions")
        if len(partitions) not in (1 << power for power in range(15)):
            raise ValueError("the number of partitions must be a power of two up to 16384")
        leaders = [None if entry["leader"] is None else _text(entry, "leader") for entry in partitions]
        with self._lock:
            self._controller, self._nodes, self._leaders, self.is_known = address, nodes, leaders, True
            known = {*nodes.values(), *self._given}
            self._rests = {other: rest for other, rest in self._rests.items() if other in known}

    def take_node(self, name: str, address: _Address) -> None:
        """Records a node's address."""
        with self._lock:
            others = {other: where for other, where in self._nodes.items() if where != address}
            self._nodes, self.is_known = others | {name: address}, True

    def _is_awake(self, address: _Address) -> bool:
        return time.monotonic() >= self._rests.get(address, (0.0, 0.0))[0]

    def _index(self, key: str) -> int:
        return _slot(key.encode()) // (_SLOTS // len(self._leaders))


def _slot(key: bytes) -> int:
    """The slot of the key's hash tag, or of the whole key if it has none, as in Redis Cluster."""
    start = key.find(b"{")
    end = key.find(b"}", start + 1) if start >= 0 else -1
    tag = key[start + 1 : end] if end > start + 1 else key
    return binascii.crc_hqx(tag, 0) % _SLOTS
