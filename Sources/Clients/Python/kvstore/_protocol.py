"""The requests and responses of the HTTP API."""

from __future__ import annotations

import base64
import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, TypeVar
from urllib.parse import quote, urlencode

from ._errors import (
    Conflict,
    Invalid,
    NotApplied,
    NotThisStore,
    Outcome,
    OutcomeUnknown,
    Refused,
    StoreError,
    Unavailable,
    _Missing,
)
from ._routing import _Address
from ._types import Comparison, Increment, Operation, Put, Result
from ._validation import _VERSION, _entry, _given, _key, _number, _object, _text, _ttl, _value, _version

Parsed = TypeVar("Parsed")

_LENGTHS = {"content-length", "transfer-encoding"}
_MALFORMED = (ArithmeticError, AttributeError, LookupError, RecursionError, TypeError, ValueError)
"""The errors that parsing raises for a response with an unexpected shape."""
_SHORT_BODY = 1 << 20
"""The size limit of a response without values, in bytes."""
_LONG_BODY = 100 << 20
"""The size limit of other responses and of a watch event. It fits the largest value in base64."""


@dataclass(frozen=True, slots=True)
class _Request:
    method: str
    path: str
    key: str | None = None
    """The key by which the request is routed."""
    query: dict[str, str] = field(default_factory=dict)
    fields: dict[str, str] = field(default_factory=dict)
    body: bytes | None = None
    is_write: bool = False
    is_timed: bool = True
    """Whether the request has a `timeout` parameter."""

    @property
    def outcome(self) -> Outcome:
        """The outcome if the request was sent but its response is unusable."""
        return "unknown" if self.is_write else "not_applied"

    @property
    def limit(self) -> int:
        """The response size limit in bytes. Batches and transactions may contain gets."""
        return _SHORT_BODY if self.is_write and self.path.startswith("/kv/") else _LONG_BODY

    def head(self, address: _Address, common: dict[str, str], seconds: float) -> bytes:
        """The request line and headers. `seconds` is the time left for the response."""
        query = [urlencode(self.query, quote_via=quote)] if self.query else []
        if self.is_timed:
            # The server has a little less time, so that its word arrives before the client gives up.
            query.append(f"timeout={max(1, min(60_000, int(seconds * 900)))}")
        target = ("&" if "?" in self.path else "?").join([self.path, "&".join(query)]) if query else self.path
        fields = {"Host": address.authority} | common | self.fields
        if self.body is not None:
            fields["Content-Length"] = str(len(self.body))
        lines = [
            f"{self.method} {address.path}{target} HTTP/1.1",
            *(f"{name}: {value}" for name, value in fields.items()),
        ]
        return "\r\n".join(lines).encode() + b"\r\n\r\n"


@dataclass(slots=True)
class _Answer:
    """A response. Its contents are validated before use."""

    request: _Request
    address: _Address
    status: int
    fields: dict[str, str]
    """The headers, with lowercase names."""
    body: bytes = b""
    is_persistent: bool = True
    """Whether the connection can be reused."""

    @property
    def is_delimited(self) -> bool:
        """Whether the body has explicit framing. Without it, truncation cannot be detected."""
        return self.status in (204, 304) or not self.fields.keys().isdisjoint(_LENGTHS)

    def read(self, parse: Callable[[_Answer], Parsed]) -> Parsed:
        """Parses the response. Raises NotThisStore if it has an unexpected shape."""
        try:
            if self.status >= 400:
                raise self._problem()
            return parse(self)
        except StoreError:
            raise
        except _MALFORMED as error:
            raise self.unexpected() from error

    def unexpected(self) -> NotThisStore:
        """The error for a response with an unexpected shape."""
        kind = self.fields.get("content-type", "no content type")[:100]
        message = f"{self.address} did not return a kvstore response: status {self.status} with {kind}"
        return NotThisStore(message, outcome=self.request.outcome)

    def expect(self, status: int, media_type: str | None = None) -> None:
        """Raises ValueError if the status, media type or encoding is unexpected."""
        if self.status != status or "content-encoding" in self.fields or not self.is_delimited:
            raise ValueError("unexpected status or encoding")
        if media_type is not None and self.media_type != media_type:
            raise ValueError("unexpected content type")
        if status == 204 and "kv-served-by" not in self.fields:
            raise ValueError("the KV-Served-By header is missing")

    @property
    def media_type(self) -> str:
        return self.fields.get("content-type", "").partition(";")[0].strip().lower()

    def version(self) -> str:
        """The version in the ETag. Raises ValueError if the ETag is weak or is not a version."""
        tag = self.fields.get("etag", "")
        if len(tag) < 2 or tag[0] != '"' or tag[-1] != '"' or not _VERSION.fullmatch(tag[1:-1]):
            raise ValueError("the ETag is not a version")
        return tag[1:-1]

    def document(self) -> dict[str, Any]:
        self.expect(200, "application/json")
        return _object(json.loads(self.body))

    def written(self, key: str) -> tuple[str, dict[str, Any]]:
        """The written version and the response document."""
        self.expect(201 if self.status == 201 else 200, "application/json")
        document = _object(json.loads(self.body))
        if document["key"] != key or document["version"] != self.version():
            raise ValueError("the response names a different key or version")
        return self.version(), document

    def _problem(self) -> StoreError:
        if self.media_type != "application/problem+json":
            return self._foreign()
        document = _object(json.loads(self.body))
        if document["status"] != self.status:
            raise ValueError("the problem document does not match the HTTP status")
        return _problem(document, self.request.is_write, self.version() if "etag" in self.fields else None)

    def _foreign(self) -> StoreError:
        """Converts an error response from another server, such as a proxy."""
        message = f"a proxy or another service at {self.address} returned status {self.status}"
        if self.status < 500:
            return NotThisStore(message, outcome=self.request.outcome)
        return OutcomeUnknown(message) if self.request.is_write else Unavailable(message)


def _problem(document: dict[str, Any], is_write: bool, version: str | None) -> StoreError:
    """Converts a problem document to an exception. Raises ValueError or LookupError if it is malformed."""
    status, code = document["status"], _text(document, "code")
    if document["type"] != f"urn:kv:problem:{code}" or not isinstance(status, int):
        raise ValueError("the problem document has an invalid type or status")
    outcome = document.get("outcome")
    message = _text(document, "detail")[:1_000]
    if document.get("request_id"):
        message += f" (request {_text(document, 'request_id')[:64]})"
    if code == "not_found":
        return _Missing(message, code=code)
    if code == "condition_failed":
        return Conflict(message, version)
    if status in (401, 403, 429) or code == "encryption_required":
        return Refused(message, code=code)
    if is_write and (outcome == "unknown" or (status >= 500 and outcome != "not_applied")):
        return OutcomeUnknown(message, code=code)
    if status >= 500 or code in ("body_too_slow", "body_cut_off", "batch_answer_full", "wrong_cluster"):
        return (NotApplied if is_write else Unavailable)(message, code=code)
    return Invalid(message, code=code)


@dataclass(frozen=True, slots=True)
class _Item:
    """One operation of a batch, as it is sent."""

    operation: str
    key: str
    text: bytes

    @staticmethod
    def of(operation: Operation) -> _Item:
        name, key = type(operation).__name__.lower(), _key(operation.key)
        document: dict[str, Any] = {"op": name, "key": key}
        if isinstance(operation, Put):
            document |= _put_fields(operation)
        if isinstance(operation, (Put, Increment)) and operation.ttl is not None:
            document["ttl"] = _ttl(operation.ttl)
        if isinstance(operation, Increment):
            document["by"] = _number(operation.by)
        return _Item(name, key, json.dumps(document).encode())

    def failed(self, error: StoreError) -> Result:
        """The result of this operation when the whole request failed."""
        if self.operation == "get" and isinstance(error, (NotApplied, OutcomeUnknown)):
            return Result(error=Unavailable(str(error), code=error.code))
        return Result(error=error)

    def result(self, document: dict[str, Any]) -> Result:
        if document["op"] != self.operation or document["key"] != self.key:
            raise ValueError("the result belongs to a different operation")
        if document["status"] in (200, 204):
            if self.operation == "get":
                return Result(entry=_entry(document))
            if self.operation == "increment":
                return Result(version=_version(document), number=int(_text(document, "value")))
            return Result(version=_version(document) if self.operation == "put" else None)
        error = _problem(document, self.operation != "get", None)
        return Result() if isinstance(error, _Missing) else Result(error=error)


def _put_fields(put: Put) -> dict[str, Any]:
    """The value and `keep_ttl` as they are sent."""
    if put.keep_ttl and put.ttl is not None:
        raise Invalid("ttl and keep_ttl are mutually exclusive")
    fields = {"value": base64.b64encode(_value(put.value)).decode(), "encoding": "base64"}
    return fields | {"keep_ttl": True} if put.keep_ttl else fields


def _comparison(comparison: Comparison) -> dict[str, Any]:
    """A comparison as it is sent."""
    document: dict[str, Any] = {"key": _key(comparison.key)}
    if comparison.version is not None:
        document["version"] = _given(comparison.version)
    if comparison.value is not None:
        document |= {"value": base64.b64encode(_value(comparison.value)).decode(), "encoding": "base64"}
    if comparison.exists is not None:
        document["exists" if comparison.exists else "absent"] = True
    if sum(name in document for name in ("version", "value", "exists", "absent")) != 1:
        raise Invalid("a comparison requires exactly one of version, value and exists")
    return document


def _is_cut(result: Result) -> bool:
    return result.error is not None and result.error.code == "batch_answer_full"


def _repeatable(items: Sequence[_Item], part: list[int], results: list[Result]) -> list[int]:
    """The unapplied operations that can be retried without reordering the operations on a key."""
    again: list[int] = []
    settled: set[str] = set()
    for index in reversed(part):
        key = items[index].key
        if isinstance(results[index].error, (NotApplied, Unavailable)) and key not in settled:
            again.append(index)
        else:
            settled.add(key)
    return again[::-1]
