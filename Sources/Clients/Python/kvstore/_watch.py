"""Watches and their server-sent events."""

from __future__ import annotations

import json
import math
import threading
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from time import monotonic
from typing import TYPE_CHECKING

from . import _fork
from ._connection import _Connection
from ._errors import Invalid, NotThisStore, StoreError, Unavailable, _Garbled, _reason
from ._protocol import _LONG_BODY, _Request
from ._routing import _Attempts
from ._types import Change, Kind, Reset
from ._validation import _TOKEN, _decoded, _expiry, _object, _text, _version

if TYPE_CHECKING:
    from ._client import Client

_SILENCE_SECONDS = 10.0
"""The read timeout of a watch. Servers send a heartbeat every second."""
_KINDS: dict[str, Kind] = {"put": "put", "delete": "delete", "expire": "expire"}


class Watch(Iterator[Change | Reset]):
    """An iterator over changes, returned by `Client.watch`. It ends when it is closed.

    The changes of a key arrive in order. The first item is a Reset, unless the watch resumes from a position. If the
    connection drops, the watch reconnects to any node and resumes. Changes may then repeat; deduplicate by version.

    Iteration blocks until the next change. The client's timeout applies only to the first connection.

    Raises:
        Unavailable: the first connection failed.
        Refused, Invalid, NotThisStore
    """

    def __init__(self, client: Client, prefix: str, after: str | None, values: bool, *, is_key: bool = False) -> None:
        self._client = client
        self._query = {"key" if is_key else "prefix": prefix} | ({} if values else {"values": "false"})
        self._position = self._reached = after
        self._has_begun = False
        self._first: Change | Reset | StoreError | None = None
        self._connection: _Connection | None = None
        self._events: Iterator[_Event] = iter(())
        self._ending = threading.Event()
        self._busy = threading.RLock()
        _fork.register(self)
        if after is not None and not _TOKEN.fullmatch(after):
            raise Invalid("`after` must be the position of an earlier watch")

    @property
    def position(self) -> str | None:
        """The position to pass to `Client.watch(after=...)`, or None if none has been received.

        The current change is considered processed only when the next one is requested.
        """
        return self._position

    def close(self) -> None:
        """Ends the iteration, even if another thread is blocked in it."""
        self._ending.set()
        if (connection := self._connection) is not None:
            connection.interrupt()
        with self._busy:
            self._disconnect()

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __next__(self) -> Change | Reset:
        with self._busy:
            first, self._first = self._first, None
            if first is None or self._ending.is_set():
                return self._next()
            if isinstance(first, StoreError):
                raise first
            return first

    def _start(self) -> Watch:
        """Waits for the first Reset, so that the caller's next write is delivered. Only iteration raises errors."""
        if self._position is None:
            try:
                self._first = self._next(deadline=monotonic() + self._client._timeout)
            except Unavailable:
                pass  # Iteration tries again, and raises this error if the cluster is still unreachable.
            except StoreError as error:
                self._first = error
        return self

    def _next(self, deadline: float = math.inf) -> Change | Reset:
        with self._busy:
            self._position = self._reached
            attempts = _Attempts(self._client._timeout)
            while not self._ending.is_set():
                if monotonic() >= deadline:
                    raise Unavailable("cannot start the watch: no partition has a leader")
                try:
                    if self._connection is None:
                        self._connect(attempts)
                    for event in self._events:
                        if self._ending.is_set() or monotonic() >= deadline:
                            break
                        attempts.succeeded()
                        if (news := self._take(event)) is not None:
                            return news
                    self._disconnect()  # The server stops.
                except (OSError, Unavailable) as error:
                    self._disconnect()
                    if not attempts.pause(self._ending) and not self._has_begun and not self._ending.is_set():
                        raise Unavailable(f"cannot start the watch: {_reason(error)}") from error
                except _Garbled as error:
                    self._disconnect()
                    raise NotThisStore(f"cannot parse the event stream: {error}") from error
                except StoreError:
                    self._disconnect()
                    raise
            raise StopIteration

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

    def _connect(self, attempts: _Attempts) -> None:
        if self._has_begun:
            attempts = _Attempts(_SILENCE_SECONDS)
        router = self._client._router
        server = router.select(None, True, attempts)
        deadline = attempts.share(False, server.leaves_time)
        fields = {} if self._position is None else {"Last-Event-ID": self._position}
        request = _Request("GET", "/watch", query=self._query, fields=fields, is_timed=False)
        try:
            self._connection = connection = router.pool.open(server.address, deadline)
            answer = connection.begin(request, server.fields, deadline, deadline)
        except OSError as error:
            router.report(server.address, Unavailable(f"no response from {server.address}: {_reason(error)}"))
            raise
        if answer.status != 200:
            answer.body = connection.body(answer)
            try:
                answer.read(lambda answer: answer.expect(200))
            except StoreError as error:
                router.report(server.address, error)
                if error.code != "bad_event_id" or self._position is None:
                    raise
                # Nobody knows this position any more; without one, a Reset comes first.
                self._position = self._reached = None
                raise Unavailable("the watch position is no longer valid") from error
        answer.read(lambda answer: answer.expect(200, "text/event-stream"))
        connection.deadline, connection.patience = math.inf, _SILENCE_SECONDS
        self._events = _events(connection.pieces(answer))
        self._has_begun = True

    def _after_fork(self) -> None:
        """The child resumes on its own connection. Using the inherited one would break the parent."""
        is_closed = self._ending.is_set()
        self._ending, self._busy = threading.Event(), threading.RLock()
        if is_closed:
            self._ending.set()
        self._disconnect()

    def _disconnect(self) -> None:
        if self._connection is not None:
            self._connection.close()
        self._connection, self._events = None, iter(())


@dataclass(frozen=True, slots=True)
class _Event:
    """A server-sent event."""

    name: str
    id: str | None
    data: bytes

    def change(self) -> Change:
        try:
            document = _object(json.loads(self.data))
            value = _decoded(document) if "value" in document else None
            return Change(
                _KINDS[self.name],
                _text(document, "key"),
                value,
                _version(document),
                _expiry(document),
                document.get("transaction"),
                bool(document.get("last", "transaction" not in document)),
            )
        except (LookupError, RecursionError, TypeError, ValueError) as error:
            raise _Garbled("a change event is malformed") from error


def _events(pieces: Iterable[bytes]) -> Iterator[_Event]:
    """The events of a stream, each at most _LONG_BODY long."""
    rest, name, identity, data, size = bytearray(), "", None, bytearray(), 0
    for piece in pieces:
        if len(rest) + size + len(piece) > _LONG_BODY:
            raise _Garbled(f"an event is longer than {_LONG_BODY} bytes")
        rest += piece
        if b"\n" not in piece:
            continue
        *lines, rest = rest.split(b"\n")
        for line in lines:
            line = line.removesuffix(b"\r")
            size += len(line)
            if not line:
                if name:
                    yield _Event(name, identity, bytes(data))
                name, identity, data, size = "", None, bytearray(), 0
                continue
            start, _, value = line.partition(b":")
            value = value.removeprefix(b" ")
            if start == b"event":
                name = value.decode("latin-1")
            elif start == b"id" and _TOKEN.fullmatch(value.decode("latin-1")):
                identity = value.decode("latin-1")
            elif start == b"data":
                data = value
