"""Validation of callers' arguments and of the JSON fields in responses."""

from __future__ import annotations

import base64
import math
import re
from datetime import timedelta
from typing import Any

from ._errors import Invalid
from ._types import Entry

LONGEST_KEY = 480
"""The maximum length of a key, in bytes of UTF-8."""
LONGEST_VALUE = 64 << 20
"""The largest value size, in bytes, that a cluster can be configured to accept."""
LONGEST_TTL = 3_153_600_000.0
"""The maximum TTL in seconds (100 years)."""
LONGEST_TIMEOUT = 86_400.0
"""The maximum client timeout in seconds (one day)."""

_VERSION = re.compile(r"\d{1,20}\.\d{1,20}\.\d{1,20}")
_TOKEN = re.compile(r"[A-Za-z0-9._~+/-]+=*")


def _utf8(text: str | bytes) -> str:
    try:
        if isinstance(text, bytes):
            return text.decode()
        text.encode()
    except UnicodeError:
        raise Invalid("a key must be valid UTF-8", code="bad_key") from None
    return text


def _key(key: str | bytes) -> str:
    text = _utf8(key)
    if not 1 <= len(text.encode()) <= LONGEST_KEY or "\0" in text:
        raise Invalid(f"a key must be 1 to {LONGEST_KEY} bytes of UTF-8 without NUL", code="bad_key")
    return text


def _value(value: bytes) -> bytes:
    if not isinstance(value, (bytes, bytearray, memoryview)):
        raise Invalid("a value must be bytes; use str.encode() for text")
    if memoryview(value).nbytes > LONGEST_VALUE:
        raise Invalid("the value exceeds the maximum size of 64 MiB", code="value_too_large")
    return bytes(value)


def _number(by: int) -> int:
    try:
        is_valid = -(1 << 63) <= by < 1 << 63 and by == int(by)
    except ArithmeticError:  # Decimal("NaN") cannot be compared.
        is_valid = False
    if not is_valid:
        raise Invalid("an increment must be a whole number that fits in a signed 64-bit integer")
    return int(by)


def _seconds(duration: float | timedelta, name: str) -> float:
    if isinstance(duration, timedelta):
        return duration.total_seconds()
    # float() alone would also accept text.
    if not hasattr(duration, "__float__"):
        raise Invalid(f"{name} must be a number of seconds or a timedelta, not {type(duration).__name__}")
    try:
        return float(duration)
    except OverflowError:
        return math.inf if duration > 0 else -math.inf


def _ttl(ttl: float | timedelta) -> float:
    if not 0 < (seconds := _seconds(ttl, "ttl")) <= LONGEST_TTL:
        raise Invalid("ttl must be greater than 0 seconds and at most 100 years")
    return seconds


def _timeout(timeout: float | timedelta) -> float:
    if not 0 < (seconds := _seconds(timeout, "timeout")) <= LONGEST_TIMEOUT:
        raise Invalid("timeout must be greater than 0 and at most 86400 seconds")
    return seconds


def version_key(version: str) -> tuple[int, int, int]:
    """Returns a sort key that orders the versions of one key from oldest to newest: `max(versions, key=version_key)`.

    Versions are strings, so `<` alone would put 2.3.13 before 2.3.9. The order of versions from different keys has no
    meaning.

    Raises:
        Invalid: `version` is not a version.
    """
    ballot, node, sequence = map(int, _given(version).split("."))
    return ballot, node, sequence


def _condition(version: str | None) -> dict[str, str]:
    if version is None:
        return {}
    return {"If-Match": f'"{_given(version)}"'}


def _given(version: str) -> str:
    if not isinstance(version, str) or not _VERSION.fullmatch(version):
        raise Invalid("invalid version; use one returned by a read or a write, such as 2.3.18")
    return version


def _object(value: Any) -> dict[str, Any]:
    if not isinstance(value, dict):
        raise TypeError("an object was expected")
    return value


def _text(document: dict[str, Any], name: str) -> str:
    value = document[name]
    if not isinstance(value, str):
        raise TypeError(f"{name} is not a string")
    value.encode()  # JSON can escape halves of characters, which are no text.
    return value


def _texts(document: dict[str, Any], name: str) -> list[str]:
    return [_text({name: value}, name) for value in document[name]]


def _documents(document: dict[str, Any], name: str) -> list[dict[str, Any]]:
    return [_object(value) for value in document[name]]


def _version(document: dict[str, Any]) -> str:
    version = _text(document, "version")
    if not _VERSION.fullmatch(version):
        raise ValueError("the version is malformed")
    return version


def _expiry(document: dict[str, Any]) -> int | None:
    expires_at = document.get("expires_at")
    return None if expires_at is None else int(expires_at)


def _decoded(document: dict[str, Any]) -> bytes:
    text = _text(document, "value")
    return base64.b64decode(text, validate=True) if document.get("encoding") == "base64" else text.encode()


def _entry(document: dict[str, Any]) -> Entry:
    return Entry(_text(document, "key"), _decoded(document), _version(document), _expiry(document))
