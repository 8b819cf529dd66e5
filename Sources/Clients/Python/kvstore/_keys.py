"""Reading and writing one key."""

from __future__ import annotations

import json
from datetime import timedelta

from ._base_client import _BaseClient
from ._batch_sender import SMALL_VALUE
from ._errors import Invalid, _Missing
from ._key_target import INCREMENT, _target
from ._protocol import _Answer, _Request
from ._types import Delete, Entry, Get, Increment, Put
from ._validation import _condition, _key, _number, _text, _ttl, _value


async def _get(client: _BaseClient, key: str | bytes) -> Entry | None:
    name = _key(key)

    def parse(answer: _Answer) -> Entry:
        answer.expect(200, "application/octet-stream")
        expires_at = answer.fields.get("kv-expires-at")
        return Entry(name, answer.body, answer.version(), None if expires_at is None else int(expires_at))

    request = _Request("GET", _target(name), key=name, fields={"Accept": "application/octet-stream"})
    try:
        return await client._call(request, parse, operation=Get(name))
    except _Missing:
        return None


async def _put(
    client: _BaseClient,
    key: str | bytes,
    value: bytes,
    ttl: float | timedelta | None,
    if_version: str | None,
    if_absent: bool,
    keep_ttl: bool,
) -> str:
    name = _key(key)
    if if_absent and if_version is not None:
        raise Invalid("if_version and if_absent are mutually exclusive")
    fields = {"Content-Type": "application/octet-stream"} | _condition(if_version)
    if if_absent:
        fields["If-None-Match"] = "*"
    query = {} if ttl is None else {"ttl": repr(_ttl(ttl))}
    body = _value(value)
    if keep_ttl:
        if ttl is not None:
            raise Invalid("ttl and keep_ttl are mutually exclusive")
        query["keep_ttl"] = "true"
    request = _Request("PUT", _target(name), key=name, query=query, fields=fields, body=body, is_write=True)
    is_combinable = if_version is None and not if_absent and not keep_ttl and len(body) <= SMALL_VALUE
    operation = Put(name, body, ttl) if is_combinable else None
    return await client._call(request, lambda answer: answer.written(name)[0], operation=operation)


async def _delete(client: _BaseClient, key: str | bytes, if_version: str | None) -> None:
    name = _key(key)
    request = _Request("DELETE", _target(name), key=name, fields=_condition(if_version), is_write=True)
    await client._call(
        request, lambda answer: answer.expect(204), operation=Delete(name) if if_version is None else None
    )


async def _increment(client: _BaseClient, key: str | bytes, by: int, ttl: float | timedelta | None) -> int:
    name = _key(key)
    body = json.dumps({"by": _number(by)} | ({} if ttl is None else {"ttl": _ttl(ttl)})).encode()
    fields = {"Content-Type": "application/json"}
    request = _Request("POST", _target(name, INCREMENT), key=name, fields=fields, body=body, is_write=True)
    operation = Increment(name, by, ttl)
    return await client._call(request, lambda answer: int(_text(answer.written(name)[1], "value")), operation=operation)
