"""The request target of an operation on one key.

Proxies decode a path, merge its slashes and resolve its dot segments, which would select another key or endpoint. They
leave the query alone, so such keys go there. Other keys keep their slashes, because Apache rejects a path with an
escaped slash.
"""

from __future__ import annotations

import re
from urllib.parse import quote

VALUE, INCREMENT, TTL = "/kv/", "/kv/increment", "/ttl/"

_ODD_SEGMENT = re.compile(r"(?:\A|/)\.{0,2}(?:/|\Z)")
_MISREAD_AFTER_DECODING = re.compile(r"[\x00- \x7f%?#;\\]")


def _target(key: str, route: str = VALUE) -> str:
    """The path of the key, which may already have a query."""
    if _ODD_SEGMENT.search(key) or _MISREAD_AFTER_DECODING.search(key):
        return f"{route}?key={quote(key, safe='')}"
    encoded = quote(key, safe="/").replace(".", "%2E")
    return f"/kv/{encoded}/increment" if route == INCREMENT else route + encoded
