"""The request target of an operation on one key.

Proxies decode a path, merge its slashes and resolve its dot segments, which would select another key or endpoint. They
leave the query alone, so such keys go there.
"""

from __future__ import annotations

import dataclasses
import re
from urllib.parse import quote

from ._errors import Invalid
from ._protocol import _Answer, _Request

VALUE, INCREMENT, TTL = "/kv/", "/kv/increment", "/ttl/"

_ODD_SEGMENT = re.compile(r"(?:\A|/)\.{0,2}(?:/|\Z)")
_MISREAD_AFTER_DECODING = re.compile(r"[\x00- \x7f%?#;\\]")


def _target(key: str, route: str = VALUE) -> str:
    """The path of the key, which may already have a query."""
    if _ODD_SEGMENT.search(key) or _MISREAD_AFTER_DECODING.search(key):
        return f"{route}?key={quote(key, safe='')}"
    return _path(key, route)


def _path(key: str, route: str) -> str:
    """Escapes dots too, so that the keys "." and ".." are not treated as dot segments."""
    encoded = quote(key, safe="").replace(".", "%2E")
    return f"/kv/{encoded}/increment" if route == INCREMENT else route + encoded


def _fallback(answer: _Answer) -> _Request | None:
    """The request to send instead if a node older than 0.6.0 has rejected a key in the query, without any effect."""
    request = answer.request
    if answer.status not in (400, 405) or request.key is None or "?" not in request.path:
        return None
    if b'"the key is empty' not in answer.body and b'"method_not_allowed"' not in answer.body:
        return None
    # Nodes send neither header.
    if not answer.fields.keys().isdisjoint(("server", "via")) and _ODD_SEGMENT.search(request.key):
        raise Invalid("a proxy could change this key on its way to a node older than 0.6.0; connect directly")
    return dataclasses.replace(request, path=_path(request.key, request.path.partition("?")[0]))
