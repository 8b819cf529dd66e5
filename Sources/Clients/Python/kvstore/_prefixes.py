"""Counting and deleting the keys with a prefix."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from ._errors import Invalid, NotThisStore, OutcomeUnknown, StoreError
from ._protocol import _Answer, _Request
from ._validation import _text

if TYPE_CHECKING:
    from ._client import Client


def _count(client: Client, prefix: str) -> int:
    return sum(_counts(client, "GET", "/count", {"prefix": prefix}))


def _delete_prefix(client: Client, prefix: str, allows_all: bool) -> int:
    if not prefix and not allows_all:
        raise Invalid("the prefix is empty; to delete every key, pass all=True")
    total = 0
    try:
        for count in _counts(client, "DELETE", "/keys", {"prefix": prefix} if prefix else {"all": "true"}):
            total += count
    except StoreError as error:
        if not total:
            raise
        message = f"the delete is incomplete (keys deleted: at least {total}): {error}"
        raise OutcomeUnknown(message, code=error.code) from error
    return total


def _counts(client: Client, method: str, path: str, query: dict[str, str]) -> Iterator[int]:
    """Yields the count of each request until there is no cursor."""
    is_write = method == "DELETE"
    cursor: str | None = ""
    while cursor is not None:
        before = cursor
        request = _Request(method, path, query=query | {"cursor": cursor}, is_write=is_write)
        count, cursor = client._call(request, _parse)
        yield count
        # Only a delete can make progress without moving the cursor.
        if cursor == before and not (is_write and count):
            raise NotThisStore("cannot continue: the server repeated its cursor", outcome=request.outcome)


def _parse(answer: _Answer) -> tuple[int, str | None]:
    document = answer.document()
    return int(document["count"]), None if document["next_cursor"] is None else _text(document, "next_cursor")
