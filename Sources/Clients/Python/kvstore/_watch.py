"""The watch of the blocking client."""

from __future__ import annotations

import math
import threading
from collections.abc import Iterator
from datetime import timedelta
from typing import TYPE_CHECKING

from . import _fork
from ._runtime import _run
from ._types import Change, Reset
from ._watcher import _Watcher

if TYPE_CHECKING:
    from ._client import Client


class Watch(_Watcher, Iterator[Change | Reset]):
    """An iterator over changes, returned by `Client.watch`. It ends when it is closed.

    The changes of a key arrive in order. The first item is a Reset, unless the watch resumes from a position. If the
    connection drops, the watch reconnects to any node and resumes. Changes may then repeat; deduplicate by version.

    Iteration blocks until the next change. The client's timeout applies only to the first connection.

    Raises:
        Unavailable: the first connection failed.
        Refused, Invalid, NotThisStore
    """

    def __init__(
        self,
        client: Client,
        prefix: str,
        after: str | None,
        values: bool,
        *,
        is_key: bool = False,
        heartbeat: float | timedelta | None = None,
    ) -> None:
        super().__init__(client, prefix, after, values, is_key, heartbeat)
        self._busy = threading.RLock()
        _fork.register(self)

    def close(self) -> None:
        """Ends the iteration, even if another thread is blocked in it."""
        self._stop()

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __next__(self) -> Change | Reset:
        if (news := _run(self._read())) is None:
            raise StopIteration
        return news

    def _started(self) -> Watch:
        _run(self._start())
        return self

    def _stop(self) -> None:
        _fork.repair()
        self._ending.set()
        if (connection := self._connection) is not None:
            connection.interrupt()
        with self._busy:
            self._disconnect()

    async def _read(self, deadline: float = math.inf) -> Change | Reset | None:
        _fork.repair()
        with self._busy:
            return await self._next(deadline)

    def _after_fork(self) -> None:
        """The child resumes on its own connection. Using the inherited one would break the parent."""
        is_closed = self._ending.is_set()
        self._ending, self._busy = self._client._router.runtime.flag(), threading.RLock()
        if is_closed:
            self._ending.set()
        self._disconnect()
