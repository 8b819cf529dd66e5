"""Transactions."""

from __future__ import annotations

import json
from collections.abc import Iterable

from ._base_client import _BaseClient
from ._protocol import _Answer, _comparison, _Item, _Request
from ._types import Comparison, Operation, Transacted
from ._validation import _documents


async def _transaction(
    client: _BaseClient,
    comparisons: Iterable[Comparison],
    then: Iterable[Operation],
    otherwise: Iterable[Operation] = (),
) -> Transacted:
    tests = [_comparison(comparison) for comparison in comparisons]
    branches = [[_Item.of(operation) for operation in operations] for operations in (then, otherwise)]
    lists = [b",".join(item.text for item in items) for items in branches]
    body = b'{"if":%b,"then":[%b],"else":[%b]}' % (json.dumps(tests).encode(), *lists)
    items = branches[0] + branches[1]
    keys = [test["key"] for test in tests] + [item.key for item in items]
    request = _Request(
        "POST",
        "/txn",
        key=keys[0] if keys else None,
        fields={"Content-Type": "application/json"},
        body=body,
        is_write=any(item.operation != "get" for item in items),
    )

    def parse(answer: _Answer) -> Transacted:
        document = answer.document()
        committed = document["committed"]
        if not isinstance(committed, bool):
            raise TypeError("committed is not a boolean")
        found = _documents(document, "results")
        ran = branches[0 if committed else 1]
        return Transacted(committed, [item.result(result) for item, result in zip(ran, found, strict=True)])

    return await client._call(request, parse)
