"""The client."""

from __future__ import annotations

import functools
import json
import os
import ssl
import warnings
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager
from typing import Any

from ._batch_sender import SMALL_VALUE
from ._connection import _Pool
from ._errors import (
    Invalid,
    NotApplied,
    NotThisStore,
    StoreError,
    Unavailable,
    _Missing,
)
from ._expiry import Expiry, _get_ttl, _set_ttl
from ._lock import HeldLock, _lock
from ._prefixes import _count, _delete_prefix
from ._protocol import Parsed, _Answer, _comparison, _is_cut, _Item, _repeatable, _Request
from ._router import _Router
from ._routing import _Address, _Attempts
from ._topology import _Topology
from ._types import Comparison, Delete, Entry, Get, Increment, Operation, Put, Result, Transacted
from ._validation import (
    _TOKEN,
    LONGEST_TIMEOUT,
    _condition,
    _documents,
    _entry,
    _key,
    _number,
    _path,
    _text,
    _texts,
    _ttl,
    _utf8,
    _value,
)
from ._watch import Watch

_BATCH_OPERATIONS, _BATCH_BYTES = 1_000, 2 << 20
"""Larger batches are split into several requests. By default, nodes accept at least 3 MiB."""


class Client:
    """A thread-safe client for one cluster. A forked or unpickled copy opens its own connections."""

    def __init__(
        self,
        addresses: str | Iterable[str],
        *,
        token: str | None = None,
        ca: str | os.PathLike[str] | None = None,
        timeout: float = 10.0,
        discover: bool = True,
        combine: bool = True,
    ) -> None:
        """Creates a client without connecting.

        The first call asks all addresses for the cluster map. If you omit the controller, list every node
        that should receive requests directly.

        Args:
            addresses: the controller or nodes, as `host:port`, `http://...` or `https://...`. One is enough; more
                allow failover if it is down.
            token: a bearer token from `kv security`.
            ca: the path of the cluster's `ca.crt`. The default is the system's trust store. Addresses without a
                scheme use TLS if `token` or `ca` is set.
            timeout: the time limit of a call in seconds, including retries but not DNS lookups, up to one day. It
                applies to each page of a listing and to each 1000 operations of a batch.
            discover: if False, the client connects only to `addresses`, never to the addresses in the cluster map.
            combine: if False, every call is a separate request, even if many threads call concurrently.

        Raises:
            Invalid: an address, the token or the timeout is invalid.
            OSError: `ca` cannot be read.
        """
        if not 0 < timeout <= LONGEST_TIMEOUT:
            raise Invalid("timeout must be greater than 0 and at most 86400 seconds")
        if token is not None and not _TOKEN.fullmatch(token):
            raise Invalid("a token may contain only letters, digits and . _ ~ + / - =")
        is_secure = token is not None or ca is not None
        texts = [addresses] if isinstance(addresses, str) else addresses
        given = [_Address.parse(text, is_secure) for text in texts]
        if not given:
            raise Invalid("at least one address is required")
        for address in given:
            if token is not None and not address.is_private:
                warnings.warn(f"the token is sent to {address} without TLS; use https://", stacklevel=2)
        tls = ssl.create_default_context(cafile=ca) if any(address.is_encrypted for address in given) else None
        self._timeout = timeout
        fields = {"User-Agent": "kvstore-python"} | ({"Authorization": f"Bearer {token}"} if token else {})
        self._router = _Router(_Topology(given, token is not None, discover), _Pool(tls), fields, timeout, combine)
        urls, path = [str(address) for address in given], ca and os.path.abspath(ca)
        self._recreate = functools.partial(
            type(self), urls, token=token, ca=path, timeout=timeout, discover=discover, combine=combine
        )

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickles the arguments, including the token, so that `multiprocessing` can pass a client to its workers."""
        return self._recreate, ()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes idle connections. The client remains usable and reconnects when needed."""
        self._router.pool.clear()

    # Keys

    def get(self, key: str | bytes) -> Entry | None:
        """Returns the key's value and version, or None if the key does not exist.

        Cost: a round trip to the key's leader, which confirms its leadership with a quorum.

        Raises:
            Unavailable: no node served the read before the timeout.
            Invalid, Refused, NotThisStore
        """
        name = _key(key)

        def parse(answer: _Answer) -> Entry:
            answer.expect(200, "application/octet-stream")
            expires_at = answer.fields.get("kv-expires-at")
            return Entry(name, answer.body, answer.version(), None if expires_at is None else int(expires_at))

        request = _Request("GET", _path(name), key=name, fields={"Accept": "application/octet-stream"})
        try:
            return self._call(request, parse, operation=Get(name))
        except _Missing:
            return None

    def put(
        self,
        key: str | bytes,
        value: bytes,
        *,
        ttl: float | None = None,
        if_version: str | None = None,
        if_absent: bool = False,
    ) -> str:
        """Writes a value and returns its version, after a write quorum has synced it to disk.

        Cost: a round trip to the key's leader, a round trip between replicas, and a disk sync.

        Args:
            key: 1 to 480 bytes of UTF-8 without NUL.
            value: up to 1 MiB, unless the cluster has a different limit.
            ttl: seconds until the key expires, up to 100 years.
            if_version: write only if the key has this version.
            if_absent: write only if the key does not exist.

        Raises:
            Conflict: the condition failed.
            NotApplied: the write was not applied before the timeout.
            OutcomeUnknown: the write may have been applied.
            Invalid: an argument is invalid or the value is too large.
            Refused, NotThisStore
        """
        name = _key(key)
        if if_absent and if_version is not None:
            raise Invalid("if_version and if_absent are mutually exclusive")
        fields = {"Content-Type": "application/octet-stream"} | _condition(if_version)
        if if_absent:
            fields["If-None-Match"] = "*"
        query = {} if ttl is None else {"ttl": repr(_ttl(ttl))}
        body = _value(value)
        request = _Request("PUT", _path(name), key=name, query=query, fields=fields, body=body, is_write=True)
        is_combinable = if_version is None and not if_absent and len(body) <= SMALL_VALUE
        operation = Put(name, body, ttl) if is_combinable else None
        return self._call(request, lambda answer: answer.written(name)[0], operation=operation)

    def delete(self, key: str | bytes, *, if_version: str | None = None) -> None:
        """Deletes a key if it exists. With `if_version`, the key must have that version.

        Cost and errors are the same as for `put`.
        """
        name = _key(key)
        request = _Request("DELETE", _path(name), key=name, fields=_condition(if_version), is_write=True)
        self._call(request, lambda answer: answer.expect(204), operation=Delete(name) if if_version is None else None)

    def increment(self, key: str | bytes, by: int = 1, *, ttl: float | None = None) -> int:
        """Atomically adds to an integer and returns the new value. An absent key starts at 0.

        The integer is stored as decimal text. Cost and errors are the same as for `put`. An increment that may have
        been applied is never retried.

        Args:
            ttl: seconds until the key expires, if this call creates it. An existing key keeps its expiry.

        Raises:
            Invalid: `by` or the stored value is not an integer, or the result overflows 64 bits.
        """
        name = _key(key)
        body = json.dumps({"by": _number(by)} | ({} if ttl is None else {"ttl": _ttl(ttl)})).encode()
        fields = {"Content-Type": "application/json"}
        request = _Request("POST", _path(name) + "/increment", key=name, fields=fields, body=body, is_write=True)
        operation = Increment(name, by, ttl)
        return self._call(request, lambda answer: int(_text(answer.written(name)[1], "value")), operation=operation)

    def ttl(self, key: str | bytes) -> Expiry | None:
        """Returns when the key expires, or None if it does not exist. Cost and errors are the same as for `get`."""
        return _get_ttl(self, _key(key))

    def set_ttl(self, key: str | bytes, ttl: float | None, *, if_version: str | None = None) -> Expiry | None:
        """Durably sets the key's time to live in seconds, up to 100 years. None removes the expiry.

        The value is unchanged, but the key gets a new version and watches see a put. Returns None if the key does not
        exist or has already expired.

        Cost: a `get` and a `put` between the nodes. Errors are the same as for `put`.
        """
        return _set_ttl(self, _key(key), ttl, if_version)

    # Several keys

    def count(self, prefix: str | bytes = "") -> int:
        """Counts the keys that start with `prefix`. Concurrent changes may or may not be counted.

        Cost: the servers scan the keys. The timeout applies to each request. Errors are the same as for `keys`.
        """
        return _count(self, _utf8(prefix))

    def delete_prefix(self, prefix: str | bytes, *, all: bool = False) -> int:
        """Durably deletes the keys that start with `prefix`, and returns their number.

        The keys are not deleted atomically, and keys that are written during the call may remain. The timeout applies
        to each request, not to the whole call.

        Args:
            all: allows an empty prefix, which deletes every key.

        Raises:
            OutcomeUnknown: some keys may have been deleted. Call it again to delete the rest.
            NotApplied, Invalid, Refused, NotThisStore
        """
        return _delete_prefix(self, _utf8(prefix), all)

    def keys(self, prefix: str | bytes = "", *, delimiter: str = "") -> Iterator[str]:
        """Iterates over the keys that start with `prefix`, in byte order.

        With a delimiter, keys that contain it after the prefix are grouped like directories:
        `keys("a/", delimiter="/")` yields `a/b` and `a/c/`.

        Pages of up to 1000 keys are fetched on demand. They contain only committed values, but are not a snapshot:
        concurrent changes may or may not appear.

        Raises:
            Unavailable: some partitions did not respond in time. Their keys are never silently omitted.
            Invalid, Refused, NotThisStore
        """

        def parse(document: dict[str, Any]) -> list[str]:
            names = [_text(entry, "key") for entry in _documents(document, "keys")]
            return sorted(names + _texts(document, "prefixes"), key=str.encode)

        return self._list(prefix, {"delimiter": delimiter} if delimiter else {}, parse)

    def entries(self, prefix: str | bytes = "") -> Iterator[Entry]:
        """Like `keys`, with values and versions. A page holds up to 4 MiB of values."""
        return self._list(
            prefix, {"values": "true"}, lambda document: [_entry(entry) for entry in _documents(document, "keys")]
        )

    def _list(
        self, prefix: str | bytes, query: dict[str, str], parse: Callable[[dict[str, Any]], list[Parsed]]
    ) -> Iterator[Parsed]:
        """Yields the items that `parse` extracts from each page."""
        parameters = {"prefix": _utf8(prefix), "limit": "1000"} | query

        def read(answer: _Answer) -> tuple[list[Parsed], str | None]:
            document = answer.document()
            if missing := document["incomplete"]:
                raise Unavailable(f"incomplete listing (unavailable partitions: {len(missing)})", code="no_partition")
            return parse(document), None if document["next_cursor"] is None else _text(document, "next_cursor")

        def pages() -> Iterator[Parsed]:
            cursor: str | None = ""
            while cursor is not None:
                before, more = cursor, {"cursor": cursor} if cursor else {}
                found, cursor = self._call(_Request("GET", "/keys", query=parameters | more, is_timed=False), read)
                yield from found
                if cursor == before:
                    raise NotThisStore("the listing cannot continue: the server repeated its cursor")

        return pages()

    def batch(self, operations: Iterable[Operation]) -> list[Result]:
        """Runs many operations in few requests and returns their results in order.

        A batch is not atomic, so check the `error` of every result. Operations on the same key run in order. If the
        server rejects an operation as invalid, such as an oversized value, it rejects the whole request.

        Cost: one request per 1000 operations or 2 MiB of values, plus retries.

        Raises:
            Invalid: an operation is malformed. Nothing was sent.
        """
        items = [_Item.of(operation) for operation in operations]
        results = [Result(error=NotApplied("the operation was not attempted"))] * len(items)
        part: list[int] = []
        size = 0
        for index, item in enumerate(items):
            if part and (len(part) == _BATCH_OPERATIONS or size + len(item.text) > _BATCH_BYTES):
                self._run(items, part, results)
                part, size = [], 0
            part.append(index)
            size += len(item.text)
        if part:
            self._run(items, part, results)
        return results

    def _run(self, items: Sequence[_Item], part: list[int], results: list[Result]) -> None:
        """Runs the items indexed by `part`, and retries those that were not applied until the timeout."""
        attempts = _Attempts(self._timeout)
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
                        self._router.report(answer.address, result.error)
                return parsed

            try:
                found = self._call(request, parse, attempts)
            except StoreError as error:
                found = [item.failed(error) for item in chosen]
            for index, result in zip(part, found, strict=True):
                results[index] = result
            part = _repeatable(items, part, results)
            if any(_is_cut(result) for result in found):
                attempts.succeeded()  # The answer was full, and the rest of it is asked for.
            elif part and not attempts.pause():
                return

    def transaction(
        self,
        comparisons: Iterable[Comparison] = (),
        then: Iterable[Operation] = (),
        otherwise: Iterable[Operation] = (),
    ) -> Transacted:
        """Atomically runs `then` if every comparison succeeds, and `otherwise` if not.

        Gets return the values from before the transaction.

        All keys must share a hash tag, the text in the first pair of braces, as `{cart8}state` and `{cart8}items` do.
        In a cluster with one partition, any keys can be used together.
        Each list has up to 128 items and may name a key only once. The values may total 1 MiB.

        Cost: the round trips of a `put` and about twice its server work. Without writes, the cost of a `get`.

        Raises:
            The same errors as `put`, except Conflict: a failed comparison is not an error.
        """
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

        return self._call(request, parse)

    def watch_key(self, key: str | bytes, *, after: str | None = None, values: bool = True) -> Watch:
        """Like `watch`, for exactly one key. It follows only that key's partition."""
        return Watch(self, _key(key), after, values, is_key=True)._start()

    def lock(
        self, name: str, *, ttl: float = 15.0, wait: float | None = None, label: str | None = None
    ) -> AbstractContextManager[HeldLock]:
        """Holds a distributed lock for the duration of a `with` block. Call it once per block; it is not reentrant.

        A background thread renews the lock. The block is not interrupted if the lock is lost, so long-running work
        must use `check`, `held` or `wait_lost`. If the release fails, a warning is logged and the lock expires.

        Args:
            name: the lock's key, up to 200 bytes.
            ttl: seconds until the lock of a crashed holder expires, from 1 to 86400.
            wait: the maximum wait in seconds. 0 tries once, and None waits indefinitely.
            label: identifies the holder to other clients, in up to 1024 bytes. The default is `host:pid`.

        Raises:
            LockTimeout: on entry, if the lock is still held after `wait`.
            LockLost: on exit, if the lock was lost and the block raised no exception.
            StoreError: on entry, if the cluster is unavailable or rejects the request.
        """
        return _lock(self, name, ttl, wait, label)

    def watch(self, prefix: str | bytes = "", *, after: str | None = None, values: bool = True) -> Watch:
        """Watches the keys that start with `prefix`, from now or from the position of an earlier watch.

        Without `after`, the call waits until the watch has started, so that later changes are delivered. If the cluster
        is unavailable for the whole timeout, the watch starts when it is iterated. Only iteration raises server errors.

        Args:
            prefix: "" means all keys.
            after: the `position` of an earlier watch, from any client of the cluster. If it is omitted or too old,
                the first item is a Reset.
            values: whether changes include values.

        Cost: a dedicated connection, with a heartbeat every second.
        """
        return Watch(self, _utf8(prefix), after, values)._start()

    # Asking

    def _call(
        self,
        request: _Request,
        parse: Callable[[_Answer], Parsed],
        attempts: _Attempts | None = None,
        operation: Operation | None = None,
    ) -> Parsed:
        """Sends a request, and retries until the timeout while it has definitely had no effect."""
        attempts = attempts or _Attempts(self._timeout)
        while True:
            try:
                return self._router.attempt(request, parse, attempts, operation)
            except (NotApplied, Unavailable) as error:
                if not attempts.pause():
                    if request.is_write and isinstance(error, Unavailable):
                        # The request was not sent.
                        raise NotApplied(str(error), code=error.code) from error
                    raise
