"""Parses the server-sent events of a watch."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass

from ._errors import _Garbled
from ._protocol import _LONG_BODY
from ._types import Change, Kind
from ._validation import _TOKEN, _decoded, _expiry, _object, _text, _version

_KINDS: dict[str, Kind] = {"put": "put", "delete": "delete", "expire": "expire"}


@dataclass(frozen=True, slots=True)
class _Event:
    """A server-sent event."""

    name: str
    id: str | None
    data: bytes

    def is_behind(self) -> bool:
        try:
            return _object(json.loads(self.data)).get("behind") is True
        except (RecursionError, TypeError, ValueError) as error:
            raise _Garbled("a heartbeat is malformed") from error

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


class _EventParser:
    """The events of one stream, each at most _LONG_BODY long."""

    def __init__(self) -> None:
        self._rest = bytearray()
        self._begin_event()

    def _begin_event(self) -> None:
        self._name, self._data, self._size = "", bytearray(), 0
        self._id: str | None = None

    def feed(self, piece: bytes) -> Iterator[_Event]:
        """Yields the events that `piece` completes. Consume all of them before the next call."""
        if len(self._rest) + self._size + len(piece) > _LONG_BODY:
            raise _Garbled(f"an event is longer than {_LONG_BODY} bytes")
        self._rest += piece
        if b"\n" not in piece:
            return
        *lines, self._rest = self._rest.split(b"\n")
        for line in lines:
            line = line.removesuffix(b"\r")
            self._size += len(line)
            if not line:
                if self._name:
                    yield _Event(self._name, self._id, bytes(self._data))
                self._begin_event()
                continue
            start, _, value = line.partition(b":")
            value = value.removeprefix(b" ")
            if start == b"event":
                self._name = value.decode("latin-1")
            elif start == b"id" and _TOKEN.fullmatch(value.decode("latin-1")):
                self._id = value.decode("latin-1")
            elif start == b"data":
                self._data = value
