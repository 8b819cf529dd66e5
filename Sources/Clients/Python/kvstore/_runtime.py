"""The operations that differ between threads and asyncio.

The protocol logic is written once, as coroutines that wait only through a runtime. The asyncio runtime suspends them.
The blocking runtime blocks the thread instead, so `_run` completes a coroutine without an event loop.

Shared code must not use async generators: an event loop in the calling thread would adopt and finalize them.
"""

from __future__ import annotations

import ssl
from collections.abc import Callable, Coroutine
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Any, Protocol, TypeVar, cast

if TYPE_CHECKING:
    from ._fork import _Forkable
    from ._lane import _BaseLane, _Send
    from ._routing import _Address

_Value = TypeVar("_Value")
_Work = Callable[[], Coroutine[Any, Any, None]]
_TLS = Callable[[], ssl.SSLContext]
"""Provides the context for a new connection. It may block."""

_CONNECT_SECONDS = 2.0
"""The time limit for connecting to one IP address. A TLS handshake gets as long again."""


def _run(coroutine: Coroutine[Any, Any, _Value]) -> _Value:
    """Completes a coroutine that uses the blocking runtime."""
    try:
        coroutine.send(None)
    except StopIteration as done:
        return cast(_Value, done.value)
    coroutine.close()
    raise RuntimeError("a blocking call tried to suspend")


class _Stream(Protocol):
    """A TCP or TLS connection. `send` and `receive` raise OSError, which is a TimeoutError after `seconds`."""

    async def send(self, data: memoryview, seconds: float) -> int:
        """Returns the number of bytes that were accepted."""

    async def receive(self, seconds: float) -> bytes:
        """Returns no bytes if the peer has closed the connection. A cancelled call loses no data."""

    def is_quiet(self) -> bool:
        """Whether the connection is open and has nothing to read."""

    def interrupt(self) -> None:
        """Ends a `receive` in another thread or task."""

    def close(self) -> None: ...


class _Flag(Protocol):
    """Like threading.Event."""

    def set(self) -> None: ...

    def is_set(self) -> bool: ...

    async def wait(self, seconds: float) -> None: ...


class _Signal(Protocol):
    """Like threading.Condition. `wait` and `notify_all` require `lock`, which is reentrant."""

    @property
    def lock(self) -> AbstractContextManager[Any]: ...

    async def wait(self, seconds: float) -> None: ...

    def notify_all(self) -> None: ...


class _Timer(Protocol):
    def cancel(self) -> None: ...


class _Runtime(Protocol):
    def check(self) -> None:
        """Raises Invalid if the caller may not send requests."""

    async def connect(self, address: _Address, tls: _TLS) -> _Stream:
        """Raises OSError, or ValueError for an invalid host name. The system's resolver limits the name lookup."""

    async def sleep(self, seconds: float) -> None: ...

    def spawn(self, work: _Work, name: str) -> object:
        """Runs `work` in the background. Raises RuntimeError if it cannot start."""

    def call_later(self, seconds: float, callback: Callable[[], None]) -> _Timer: ...

    def flag(self) -> _Flag: ...

    def signal(self) -> _Signal: ...

    def lane(self, send: _Send, is_write: bool) -> _BaseLane: ...

    def repair_after_fork(self, instance: _Forkable) -> None: ...
