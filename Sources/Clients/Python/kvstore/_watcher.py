"""Connects a watch, tracks its position, and resumes it after a failure."""

from __future__ import annotations

import asyncio
import math
from abc import ABC, abstractmethod
from collections.abc import Iterator
from datetime import timedelta
from time import monotonic

from ._base_client import _BaseClient
from ._connection import _Connection
from ._errors import Invalid, NotThisStore, StoreError, Unavailable, _Garbled, _reason
from ._events import _KINDS, _Event, _EventParser
from ._protocol import _Request
from ._routing import _Address, _Attempts
from ._types import Change, Reset
from ._validation import _TOKEN, _seconds

_SILENCE_SECONDS = 10.0
"""The read timeout of a watch. Servers send a heartbeat every second by default."""


class _Watcher(ABC):
    """A subclass ensures that there is one reader at a time, and that another thread or task can stop it."""

    def __init__(
        self,
        client: _BaseClient,
        prefix: str,
        after: str | None,
        values: bool,
        is_key: bool,
        heartbeat: float | timedelta | None = None,
    ) -> None:
        self._client = client
        self._query = {"key" if is_key else "prefix": prefix} | ({} if values else {"values": "false"})
        self._position = self._reached = after
        self._fields: dict[str, str] = {}
        self._has_begun = False
        self._first: Change | Reset | StoreError | None = None
        self._connection: _Connection | None = None
        self._parser: _EventParser | None = None
        """Set once the server has accepted the watch on this connection."""
        self._events: Iterator[_Event] = iter(())
        self._ending = client._router.runtime.flag()
        if after is not None and not _TOKEN.fullmatch(after):
            raise Invalid("`after` must be the position of an earlier watch")
        self._silence = _SILENCE_SECONDS
        if heartbeat is not None:
            if (seconds := _seconds(heartbeat, "heartbeat")) not in range(1, 61):
                raise Invalid("heartbeat must be a whole number of seconds from 1 to 60")
            self._query["heartbeat"] = str(int(seconds))
            self._silence += 2 * (seconds - 1)

    @property
    def position(self) -> str | None:
        """The position to pass to `watch(after=...)`, or None if none has been received.

        The current change is considered processed only when the next one is requested.
        """
        return self._position

    @abstractmethod
    def _stop(self) -> None:
        """Ends the watch and closes its connection, even during a `_read`."""

    @abstractmethod
    async def _read(self, deadline: float = math.inf) -> Change | Reset | None:
        """Runs `_next` as the only reader."""

    def _note_failure(self, error: Exception) -> None:  # noqa: B027
        """Called for each error after which the watch reconnects."""

    def _report(self, address: _Address, error: StoreError) -> None:
        """Called if a server rejects the watch."""
        self._client._router.report(address, error)

    async def _start(self) -> None:
        """Waits for the first Reset, so that the caller's next write is delivered. Only iteration raises errors."""
        if self._position is None:
            try:
                self._first = await self._read(deadline=monotonic() + self._client._timeout)
            except Unavailable:
                pass  # Iteration tries again, and raises this error if the cluster is still unreachable.
            except StoreError as error:
                self._first = error

    async def _next(self, deadline: float) -> Change | Reset | None:
        """Returns None if the watch has ended. A cancelled call loses no change."""
        first, self._first = self._first, None
        if first is not None and not self._ending.is_set():
            if isinstance(first, StoreError):
                raise first
            return first
        self._position = self._reached
        attempts = _Attempts(self._client._timeout)
        failure: Exception | None = None
        try:
            while not self._ending.is_set():
                await self._ensure_stream(attempts, failure, deadline)
                try:
                    if (news := await self._follow(attempts, deadline)) is not None:
                        return news
                    failure = None
                except (OSError, Unavailable) as error:
                    failure = error
                self._disconnect()
        except _Garbled as error:
            self._disconnect()
            raise NotThisStore(f"cannot parse the event stream: {error}") from error
        except BaseException as error:
            # A cancellation arrives between reads, so a stream can continue. KeyboardInterrupt can arrive anywhere.
            if not isinstance(error, asyncio.CancelledError):
                self._disconnect()
            raise
        finally:
            failure = None  # Its traceback would keep a discarded watch alive.
        return None

    async def _ensure_stream(self, attempts: _Attempts, failure: Exception | None, deadline: float) -> None:
        """Returns when a server has accepted the watch, or the watch has ended. Backs off after a `failure`."""
        while self._parser is None and not self._ending.is_set():
            if failure is not None:
                self._note_failure(failure)
                has_time = await attempts.pause(self._client._router.runtime, self._ending)
                if self._ending.is_set():
                    return
                if not has_time and not self._has_begun:
                    raise Unavailable(f"cannot start the watch: {_reason(failure)}") from failure
            if monotonic() >= deadline:
                raise Unavailable("cannot start the watch: no partition has a leader")
            try:
                await self._connect(attempts)
                failure = None
            except (OSError, Unavailable) as error:
                self._disconnect()
                failure = error

    async def _follow(self, attempts: _Attempts, deadline: float) -> Change | Reset | None:
        """Reads from one connection. Returns None if the stream or the watch has ended, or at the deadline."""
        while (connection := self._connection) is not None and (parser := self._parser) is not None:
            for event in self._events:
                if self._ending.is_set() or monotonic() >= deadline:
                    return None
                attempts.succeeded()
                if (news := self._take(event)) is not None:
                    return news
            if not (piece := await connection.piece()):
                break
            self._events = parser.feed(piece)
        return None

    def _take(self, event: _Event) -> Change | Reset | None:
        """Returns the item to deliver, or None if the event only advances the position."""
        if event.name == "reset":
            # Without an id it is where the last one was.
            self._reached = event.id or self._position
            return Reset()
        if event.name in _KINDS:
            return event.change()
        if event.id is not None:
            self._position = self._reached = event.id
        return None

    async def _connect(self, attempts: _Attempts) -> None:
        if self._has_begun:
            attempts = _Attempts(_SILENCE_SECONDS)
        router = self._client._router
        server = await router.select(None, True, attempts)
        deadline = attempts.share(False, server.leaves_time)
        fields = self._fields | ({} if self._position is None else {"Last-Event-ID": self._position})
        request = _Request("GET", "/watch", query=self._query, fields=fields, is_timed=False)
        try:
            self._connection = connection = await router.pool.take(server.address, deadline)
            answer = await connection.begin(request, server.fields, deadline, deadline)
        except OSError as error:
            router.report(server.address, Unavailable(f"no response from {server.address}: {_reason(error)}"))
            raise
        if answer.status != 200:
            answer.body = await connection.body(request.limit)
        try:
            answer.read(lambda answer: answer.expect(200, "text/event-stream"))
        except StoreError as error:
            if error.code != "bad_event_id" or self._position is None:
                self._report(server.address, error)
                raise
            # Nobody knows this position any more; without one, a Reset comes first.
            self._position = self._reached = None
            raise Unavailable("the watch position is no longer valid") from error
        connection.deadline, connection.patience = math.inf, self._silence
        self._parser = _EventParser()
        self._has_begun = True

    def _disconnect(self) -> None:
        if self._connection is not None:
            self._connection.close()
        self._connection, self._parser, self._events = None, None, iter(())
