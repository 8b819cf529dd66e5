"""The batches that an application requests."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from ._base_client import _BaseClient
from ._errors import BatchError, NotApplied, Outcome, StoreError
from ._protocol import _Answer, _is_cut, _Item, _repeatable, _Request
from ._routing import _Attempts
from ._types import Operation, Result
from ._validation import _documents

_BATCH_OPERATIONS, _BATCH_BYTES = 1_000, 2 << 20
"""Larger batches are split into several requests. By default, nodes accept at least 3 MiB."""


async def _batch(client: _BaseClient, operations: Iterable[Operation]) -> list[Result]:
    items = [_Item.of(operation) for operation in operations]
    results = [Result(error=NotApplied("the operation was not attempted"))] * len(items)
    part: list[int] = []
    size = 0
    for index, item in enumerate(items):
        if part and (len(part) == _BATCH_OPERATIONS or size + len(item.text) > _BATCH_BYTES):
            await _run_part(client, items, part, results)
            part, size = [], 0
        part.append(index)
        size += len(item.text)
    if part:
        await _run_part(client, items, part, results)
    _require_success(items, results)
    return results


def _require_success(items: Sequence[_Item], results: list[Result]) -> None:
    failures = [(index, result.error) for index, result in enumerate(results) if result.error is not None]
    if not failures:
        return
    may_have_written = any(
        item.operation != "get" and (result.error is None or result.error.outcome == "unknown")
        for item, result in zip(items, results, strict=True)
    )
    index, cause = failures[0]
    message = f"{len(failures)} of {len(results)} operations of the batch failed, first at index {index}: {cause}"
    outcome: Outcome = "unknown" if may_have_written else "not_applied"
    raise BatchError(message, results, code=cause.code, outcome=outcome) from cause


async def _run_part(client: _BaseClient, items: Sequence[_Item], part: list[int], results: list[Result]) -> None:
    """Runs the items indexed by `part`, and retries those that were not applied until the timeout."""
    attempts = _Attempts(client._timeout)
    while part:
        body = b'{"operations":[' + b",".join(items[index].text for index in part) + b"]}"
        chosen = [items[index] for index in part]
        is_write = any(item.operation != "get" for item in chosen)
        fields = {"Content-Type": "application/json"}
        request = _Request("POST", "/batch", fields=fields, body=body, is_write=is_write)

        def parse(answer: _Answer, chosen: list[_Item] = chosen) -> list[Result]:
            found = _documents(answer.document(), "results")
            parsed = [item.result(document) for item, document in zip(chosen, found, strict=True)]
            for result in parsed:
                if result.error is not None:
                    client._router.report(answer.address, result.error)
            return parsed

        try:
            found = await client._call(request, parse, attempts)
        except StoreError as error:
            found = [item.failed(error) for item in chosen]
        for index, result in zip(part, found, strict=True):
            results[index] = result
        part = _repeatable(items, part, results)
        if any(_is_cut(result) for result in found):
            attempts.succeeded()  # The response was full, so the next request continues it.
        elif part and not await attempts.pause(client._router.runtime):
            return
