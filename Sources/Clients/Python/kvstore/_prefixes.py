"""Counting and deleting the keys with a prefix."""

from __future__ import annotations

from ._base_client import _BaseClient
from ._errors import Invalid, NotThisStore, OutcomeUnknown, StoreError
from ._protocol import _Answer, _Request
from ._validation import _text


async def _count(client: _BaseClient, selection: dict[str, str]) -> int:
    counts: list[int] = []
    await _collect(client, "GET", "/count", selection, counts)
    return sum(counts)


async def _delete_prefix(client: _BaseClient, prefix: str, allows_all: bool) -> int:
    if not prefix and not allows_all:
        raise Invalid("the prefix is empty; to delete every key, pass all=True")
    counts: list[int] = []
    try:
        await _collect(client, "DELETE", "/keys", {"prefix": prefix} if prefix else {"all": "true"}, counts)
    except StoreError as error:
        if not (total := sum(counts)):
            raise
        message = f"the delete is incomplete (keys deleted: at least {total}): {error}"
        raise OutcomeUnknown(message, code=error.code) from error
    return sum(counts)


async def _collect(client: _BaseClient, method: str, path: str, query: dict[str, str], counts: list[int]) -> None:
    """Appends the count of each request until there is no cursor, so that an error keeps the earlier counts."""
    is_write = method == "DELETE"
    cursor: str | None = ""
    while cursor is not None:
        before = cursor
        request = _Request(method, path, query=query | {"cursor": cursor}, is_write=is_write)
        count, cursor = await client._call(request, _parse)
        counts.append(count)
        # Only a delete can make progress without moving the cursor.
        if cursor == before and not (is_write and count):
            raise NotThisStore("cannot continue: the server repeated its cursor", outcome=request.outcome)


def _parse(answer: _Answer) -> tuple[int, str | None]:
    document = answer.document()
    return int(document["count"]), None if document["next_cursor"] is None else _text(document, "next_cursor")
