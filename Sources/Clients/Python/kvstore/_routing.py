"""Server addresses, and the timing of retries."""

from __future__ import annotations

import ipaddress
import random
import re
import time
from typing import NamedTuple

from ._errors import Invalid
from ._runtime import _Flag, _Runtime

_FIRST_PAUSE, _LONGEST_PAUSE = 0.02, 1.0
"""Seconds between attempts."""
_LEAST_SECONDS = 0.5
"""The time needed for another attempt, capped at a quarter of the timeout."""
_ADDRESS = re.compile(
    r"(?:(https?)://)?(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9_.-]+)(?::(\d{1,5}))?((?:/[A-Za-z0-9_.~%@:+=-]+)*)/*"
)


class _Attempts:
    """The deadline and exponential backoff of one call."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self.failed_batches = 0
        """How many attempts were part of a batch that got no response from the store."""
        self.succeeded()

    def succeeded(self) -> None:
        self.deadline = time.monotonic() + self._seconds
        self._next = _FIRST_PAUSE

    @property
    def is_retry(self) -> bool:
        return self._next != _FIRST_PAUSE

    @property
    def head_start(self) -> float:
        """How many seconds the preferred server may take to respond to a probe before another is used."""
        return min(0.1, self._seconds / 8)

    def share(self, is_write: bool, leaves_time: bool) -> float:
        """The deadline for one server. A node without a quorum holds a request for as long as it is allowed to."""
        if leaves_time:
            return min(self.deadline, time.monotonic() + self._seconds / (2 if is_write else 3))
        return self.deadline if is_write else min(self.deadline, time.monotonic() + max(1.0, self._seconds / 3))

    @property
    def last_start(self) -> float:
        """After this time, the response to a write could arrive too late to show that it was not applied."""
        return self.deadline - min(_LEAST_SECONDS, self._seconds / 4)

    def has_time(self, pause: float) -> bool:
        return time.monotonic() + pause < self.last_start

    async def pause(self, runtime: _Runtime, ending: _Flag | None = None) -> bool:
        """Backs off and returns whether there is time for another attempt.

        With `ending`, it waits even after the deadline, and stops waiting when the flag is set.
        """
        seconds = self._next * random.uniform(0.5, 1)
        self._next = min(self._next * 2, _LONGEST_PAUSE)
        has_time = self.has_time(seconds)
        if ending is not None:
            await ending.wait(seconds)
        elif has_time:
            await runtime.sleep(seconds)
        return has_time


class _Address(NamedTuple):
    is_encrypted: bool
    host: str
    port: int
    path: str = ""
    """The path under which a proxy serves the store, without a trailing slash."""

    @staticmethod
    def parse(text: str, is_encrypted: bool) -> _Address:
        """`is_encrypted` applies if the text has no scheme."""
        found = _ADDRESS.fullmatch(text)
        if found is None or (found[1] is None and found[3] is None):
            raise Invalid(f"{text[:200]!r} is not a valid address; use host:port or https://host:port[/path]")
        is_encrypted = found[1] == "https" if found[1] else is_encrypted
        port = int(found[3] or (443 if is_encrypted else 80))
        if not 1 <= port <= 65_535:
            raise Invalid(f"{text[:200]!r} has an invalid port; use 1 to 65535")
        return _Address(is_encrypted, found[2].strip("[]"), port, found[4])

    @property
    def is_private(self) -> bool:
        """Whether requests use TLS or stay on this machine."""
        if self.is_encrypted or self.host.lower() in ("localhost", "::1"):
            return True
        try:
            return ipaddress.IPv4Address(self.host).is_loopback
        except ValueError:
            return False

    @property
    def authority(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    def __str__(self) -> str:
        return f"{'https' if self.is_encrypted else 'http'}://{self.authority}{self.path}"
