"""Reading and changing a key's time to live."""

from __future__ import annotations

import json
from dataclasses import dataclass
from datetime import timedelta

from ._base_client import _BaseClient
from ._errors import _Missing
from ._key_target import TTL, _target
from ._protocol import _Answer, _Request
from ._validation import _condition, _expiry, _ttl, _version


@dataclass(frozen=True, slots=True)
class Expiry:
    """When a key expires.

    `ttl` is the remaining time in seconds by the server's clock, and `expires_at` is Unix time in milliseconds. Both
    are None if the key does not expire.
    """

    version: str
    ttl: float | None
    expires_at: int | None


async def _get_ttl(client: _BaseClient, key: str) -> Expiry | None:
    return await _send(client, _Request("GET", _target(key, TTL), key=key))


async def _set_ttl(
    client: _BaseClient, key: str, ttl: float | timedelta | None, if_version: str | None
) -> Expiry | None:
    fields = _condition(if_version)
    if ttl is None:
        return await _send(client, _Request("DELETE", _target(key, TTL), key=key, fields=fields, is_write=True))
    fields["Content-Type"] = "application/json"
    body = json.dumps({"ttl": _ttl(ttl)}).encode()
    return await _send(client, _Request("PUT", _target(key, TTL), key=key, fields=fields, body=body, is_write=True))


async def _send(client: _BaseClient, request: _Request) -> Expiry | None:
    def parse(answer: _Answer) -> Expiry:
        document = answer.document()
        ttl = document["ttl"]
        return Expiry(_version(document), None if ttl is None else float(ttl), _expiry(document))

    try:
        return await client._call(request, parse)
    except _Missing:
        return None
