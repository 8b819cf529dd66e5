"""Listings of keys and entries."""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Any, Generic

from ._base_client import _BaseClient
from ._errors import Invalid, NotThisStore, Unavailable
from ._protocol import Parsed, _Answer, _Request
from ._types import Entry
from ._validation import _documents, _entry, _text, _texts, _utf8


class _Listing(Generic[Parsed]):
    """Fetches pages on demand. `parse` extracts the items of a page."""

    def __init__(
        self,
        client: _BaseClient,
        query: dict[str, str],
        limit: int | None,
        parse: Callable[[dict[str, Any]], list[Parsed]],
    ) -> None:
        self._client, self._parse = client, parse
        if limit is not None and (not isinstance(limit, int) or limit < 0):
            raise Invalid(f"the limit must be an integer from 0, or None, not {limit!r}")
        self._query, self._left = query, sys.maxsize if limit is None else limit
        self._cursor: str | None = ""
        self._previous: str | None = None

    async def next_page(self) -> list[Parsed] | None:
        """Returns None after the last page."""
        if self._cursor is None or self._left <= 0:
            return None
        if self._cursor == self._previous:
            raise NotThisStore("the listing cannot continue: the server repeated its cursor")
        query = self._query | {"limit": str(min(self._left, 1000))} | ({"cursor": self._cursor} if self._cursor else {})
        found, cursor = await self._client._call(_Request("GET", "/keys", query=query, is_timed=False), self._read)
        self._previous, self._cursor = self._cursor, cursor
        self._left -= len(found)
        return found

    def _read(self, answer: _Answer) -> tuple[list[Parsed], str | None]:
        document = answer.document()
        if missing := document["incomplete"]:
            raise Unavailable(f"incomplete listing (unavailable partitions: {len(missing)})", code="no_partition")
        return self._parse(document), None if document["next_cursor"] is None else _text(document, "next_cursor")


def _selection(prefix: str | bytes, start: str | bytes, end: str | bytes) -> dict[str, str]:
    """The query for these keys. Unused bounds are left out."""
    bounds = {"start": _utf8(start), "end": _utf8(end)}
    return {"prefix": _utf8(prefix)} | {name: bound for name, bound in bounds.items() if bound}


def _list_keys(client: _BaseClient, selection: dict[str, str], delimiter: str, limit: int | None) -> _Listing[str]:
    def parse(document: dict[str, Any]) -> list[str]:
        names = [_text(entry, "key") for entry in _documents(document, "keys")]
        return sorted(names + _texts(document, "prefixes"), key=str.encode)

    return _Listing(client, selection | ({"delimiter": delimiter} if delimiter else {}), limit, parse)


def _list_entries(client: _BaseClient, selection: dict[str, str], limit: int | None) -> _Listing[Entry]:
    def parse(document: dict[str, Any]) -> list[Entry]:
        return [_entry(entry) for entry in _documents(document, "keys")]

    return _Listing(client, selection | {"values": "true"}, limit, parse)
