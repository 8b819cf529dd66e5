"""Sends queued calls as one streamed batch, and settles each call when its result arrives."""

from __future__ import annotations

import copy
import json
import time
from collections.abc import Callable
from typing import Any

from ._batch_support import _batch_request, _BatchSupport
from ._connection import _Connection
from ._errors import NotThisStore, OutcomeUnknown, StoreError, Unavailable, _Garbled, _reason
from ._http_parser import _CutOff
from ._pool import _Pool
from ._protocol import _MALFORMED, _Answer, _is_cut, _Item
from ._queued_call import _Call, _release, _settle
from ._routing import _Address
from ._types import Result
from ._validation import _documents, _text

SMALL_VALUE = 16 << 10
"""Larger values gain little from a batch, and encoding them as JSON costs CPU time."""
_RESPONSE_BYTES = 32 << 20
"""Fits the server's limit of 4 MiB of values, even if every byte is escaped."""
_LARGE_PAUSE = 5.0
_UNSUPPORTED = ("bad_parameter", "unknown_parameter", "unknown_path", "body_too_large")
"""Rejections that later batches would get too."""

_Observer = Callable[[_Address, bool, list[tuple[str, str]]], None]
"""Receives whether a server has worked, and pairs of a key and its leader."""


class _TooLong(_Garbled):
    """The response exceeds _RESPONSE_BYTES."""


class _BatchSender:
    """Sends the batches of one lane. Thread-safe."""

    def __init__(
        self,
        pool: _Pool,
        address: _Address,
        fields: dict[str, str],
        is_write: bool,
        support: _BatchSupport,
        observer: Callable[[], _Observer | None],
    ) -> None:
        self._pool, self._address, self._fields, self._is_write = pool, address, fields, is_write
        self._support, self._observer = support, observer

    async def send(self, calls: list[_Call]) -> None:
        calls = _with_similar_deadlines(calls)
        if not calls:
            return
        share = min(call.share for call in calls)
        try:
            connection = await self._pool.take(self._address, share)
        except OSError as error:
            _fail(calls, Unavailable(f"cannot connect to {self._address}: {_reason(error)}"), error)
            return
        except StoreError as error:  # The client is closed.
            _fail(calls, error, None)
            return
        try:
            if not await self._support.confirmed(share):
                _release(calls)
            # Calls are claimed only now, because they may have expired or been withdrawn while connecting.
            elif calls := _claimed(calls):
                await self._exchange(connection, calls)
        except _TooLong as error:
            self._support.reads_paused_until = time.monotonic() + _LARGE_PAUSE
            self._abandon(calls, error)
        except (_Garbled, NotThisStore) as error:
            self._support.pause()
            self._abandon(calls, error)
        except StoreError as error:
            _fail(calls, error, error.__cause__)
        except Exception as error:  # Normally an OSError. No other thread could report a MemoryError to the callers.
            kind = OutcomeUnknown if self._is_write and connection.has_sent else Unavailable
            _fail(calls, kind(f"no response from {self._address}: {_reason(error)}"), error)
        finally:
            self._pool.give_back(connection)

    def _abandon(self, calls: list[_Call], cause: Exception) -> None:
        """Settles the calls after an unusable response. Reads may still succeed as plain requests."""
        if self._is_write:
            message = f"{self._address} did not return a kvstore response: {cause}"
            error = cause if isinstance(cause, NotThisStore) else NotThisStore(message, outcome="unknown")
            _fail(calls, error, cause)
        else:
            _release(calls)

    async def _exchange(self, connection: _Connection, calls: list[_Call]) -> None:
        request = _batch_request([call.item.text for call in calls], self._is_write)
        share, limit = min(call.share for call in calls), max(call.limit for call in calls)
        answer = await connection.begin(request, self._fields, share, limit)
        if answer.status >= 400:
            answer.body = await _BoundedBody(connection).whole()
            connection.end(answer)
            self._handle_rejection(answer, calls)
            return
        try:
            await self._receive(connection, answer, calls)
        except OSError:
            raise  # A TLS error can also be a ValueError.
        except _MALFORMED as error:
            raise answer.unexpected() from error
        connection.end(answer)

    def _handle_rejection(self, answer: _Answer, calls: list[_Call]) -> None:
        try:
            answer.read(_Answer.document)
        except StoreError as error:
            if answer.status >= 500 or isinstance(error, (NotThisStore, OutcomeUnknown)):
                raise
            if error.code in _UNSUPPORTED:
                self._support.pause()
        # Nothing was applied, and the cause may be a single operation.
        _release(calls)

    async def _receive(self, connection: _Connection, answer: _Answer, calls: list[_Call]) -> None:
        answer.expect(200, "application/x-ndjson")
        waiting, size, body = dict(enumerate(calls)), 0, _BoundedBody(connection)
        while (line := await body.line()) is not None:
            documents = _documents(json.loads(line), "results")
            arrived = [waiting.pop(document["index"]) for document in documents]
            results = [_result(call.item, document) for call, document in zip(arrived, documents, strict=True)]
            size += len(line)
            if not self._is_write and (size > SMALL_VALUE * len(calls) or any(map(_is_cut, results))):
                self._support.reads_paused_until = time.monotonic() + _LARGE_PAUSE
            self._note_server(answer.fields.get("kv-served-by"), documents)
            _settle(arrived, results if self._is_write else [None if _is_cut(each) else each for each in results])
        if waiting:
            raise _CutOff("the response ended before all results had arrived")

    def _note_server(self, node: str | None, documents: list[dict[str, Any]]) -> None:
        has_worked, leaders = False, []
        for document in documents:
            is_served = document["status"] < 500
            has_worked |= is_served
            if "leader" in document:
                leaders.append((document["key"], _text(document, "leader")))
            elif is_served and node is not None:
                leaders.append((document["key"], node))
        if observe := self._observer():
            observe(self._address, has_worked and node is not None, leaders)


def _with_similar_deadlines(calls: list[_Call]) -> list[_Call]:
    """A batch has one timeout, so a call with much less time goes alone instead of shortening that of the others."""
    now = time.monotonic()
    earliest = now + 0.9 * (max(call.share for call in calls) - now)
    _release([call for call in calls if call.share < earliest])
    return [call for call in calls if call.share >= earliest]


def _claimed(calls: list[_Call]) -> list[_Call]:
    now = time.monotonic()
    _release([call for call in calls if call.share <= now])
    return [call for call in calls if call.share > now and call.claim()]


def _fail(calls: list[_Call], error: StoreError, cause: BaseException | None) -> None:
    # Raising an exception changes it, so callers cannot share one.
    errors = [copy.copy(error) for _ in calls]
    for call, own in zip(calls, errors, strict=True):
        call.has_batch_failed, own.__cause__ = not error.code, cause
    _settle(calls, [Result(error=own) for own in errors])


def _result(item: _Item, document: dict[str, Any]) -> Result:
    result = item.result(document)
    if item.operation != "get" and result.error is None and document["status"] not in (200, 204):
        raise ValueError("a write cannot fail with not_found")
    return result


class _BoundedBody:
    """Reads a response of up to _RESPONSE_BYTES."""

    def __init__(self, connection: _Connection) -> None:
        self._connection, self._size, self._buffer = connection, 0, bytearray()

    async def whole(self) -> bytes:
        while await self._read():
            pass
        return bytes(self._buffer)

    async def line(self) -> bytearray | None:
        """The next complete line, or None at the end of the response."""
        start = 0
        while (end := self._buffer.find(b"\n", start)) < 0:
            start = len(self._buffer)
            if not await self._read():
                return None
        line = self._buffer[:end]
        del self._buffer[: end + 1]
        return line

    async def _read(self) -> bool:
        piece = await self._connection.piece()
        self._size += len(piece)
        if self._size > _RESPONSE_BYTES:
            raise _TooLong(f"the response is longer than {_RESPONSE_BYTES} bytes")
        self._buffer += piece
        return bool(piece)
