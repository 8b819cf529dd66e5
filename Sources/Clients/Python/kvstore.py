"""A client of the key-value store kvstore, in one file without dependencies: copy it into your project.

    with Client(["127.0.0.1:8001", "127.0.0.1:8002"]) as store:
        store.put("greeting", b"hello")
        entry = store.get("greeting")

Every call is linearizable: it sees all that was acknowledged before it began. What is certain not to have happened is
tried again until the client's timeout; a write that may have happened is never repeated, and raises OutcomeUnknown.
Every exception that an answer can cause is a StoreError.

Needs Python 3.11 or newer.
"""

from __future__ import annotations

import base64
import binascii
import contextlib
import ipaddress
import json
import math
import os
import random
import re
import socket
import ssl
import threading
import time
import warnings
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple, TypeVar
from urllib.parse import quote, urlencode

__all__ = [
    "Change",
    "Client",
    "Comparison",
    "Conflict",
    "Delete",
    "Entry",
    "Get",
    "Increment",
    "Invalid",
    "NotApplied",
    "NotThisStore",
    "OutcomeUnknown",
    "Put",
    "Refused",
    "Reset",
    "Result",
    "StoreError",
    "Transacted",
    "Unavailable",
    "Watch",
]

Outcome = Literal["not_applied", "unknown"]
Kind = Literal["put", "delete", "expire"]
Parsed = TypeVar("Parsed")

LONGEST_KEY = 480
"""Bytes of a key, as UTF-8."""
LONGEST_VALUE = 64 << 20
"""Bytes of a value, where the cluster is configured to take so many."""
LONGEST_TTL = 3_153_600_000.0
"""Seconds: a hundred years."""
LONGEST_TIMEOUT = 86_400.0
"""Seconds."""

_SHORT_BODY = 1 << 20
"""Bytes of an answer without values."""
_LONG_BODY = 100 << 20
"""Bytes of any other answer, and of one event of a watch: the longest value that a cluster may allow, as base64."""
_LONGEST_HEAD = 64 << 10
"""Bytes of all header lines of an answer together."""
_BATCH_OPERATIONS, _BATCH_BYTES = 1_000, 2 << 20
"""Of one request; a longer batch is sent in several. The least that nodes accept by default is 3 MiB."""
_CONNECT_SECONDS = 2.0
_IDLE_SECONDS = 5.0
"""Servers close connections at rest after 15 s. One that is used just then would leave a write's outcome unknown."""
_KEPT_CONNECTIONS = 16
"""At rest, to one server."""
_SILENCE_SECONDS = 10.0
"""Of a watch. Servers say something every second."""
_LEARN_SECONDS = 5.0
"""The map is asked for at most that often."""
_FIRST_PAUSE, _LONGEST_PAUSE = 0.02, 1.0
"""Seconds between attempts."""
_LEAST_SECONDS = 0.5
"""For another attempt, or a quarter of the timeout if that is less."""
_FIRST_REST, _LONGEST_REST = 0.25, 300.0
"""Seconds for which a server that could not be reached is not asked when there are others."""
_SLOTS = 16_384
_KINDS: dict[str, Kind] = {"put": "put", "delete": "delete", "expire": "expire"}

_VERSION = re.compile(r"\d{1,20}\.\d{1,20}\.\d{1,20}")
_ADDRESS = re.compile(r"(?:(https?)://)?(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9_.-]+)(?::(\d{1,5}))?/?")
_TOKEN = re.compile(r"[A-Za-z0-9._~+/-]+=*")
_STATUS_LINE = re.compile(r"HTTP/1\.([01]) ([1-9]\d\d)(?: .*)?")
_FIELD_NAME = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")
_LENGTHS = {"content-length", "transfer-encoding"}
_CHUNK_SIZE = re.compile(r"([0-9A-Fa-f]{1,12})[ \t]*(?:;.*)?")


class StoreError(Exception):
    """What went wrong, as a sentence.

    `code` is the store's stable word for it, empty when the store did not say it. `outcome` is "not_applied" when
    nothing was and nothing will be written, and "unknown" when a write may take effect now, later or never.
    """

    def __init__(self, message: str, *, code: str = "", outcome: Outcome = "not_applied") -> None:
        super().__init__(message)
        self.code = code
        self.outcome: Outcome = outcome


class NotApplied(StoreError):
    """The write did not happen and won't, as the store could not take it in time. It may be tried again later."""


class OutcomeUnknown(StoreError):
    """The write may take effect now, later or never. Read before you decide what to do."""

    def __init__(self, message: str, *, code: str = "") -> None:
        super().__init__(message, code=code, outcome="unknown")


class Conflict(StoreError):
    """The condition of a write does not hold. Nothing was written.

    `version` is the key's current version, None when it has no value.
    """

    def __init__(self, message: str, version: str | None) -> None:
        super().__init__(message, code="condition_failed")
        self.version = version


class Unavailable(StoreError):
    """A read had no answer in time. It may be tried again later."""


class Refused(StoreError):
    """The cluster does not let the client do that. Nothing was done.

    The token is missing, unknown or not for these keys, the address should be https://, or its host's name is none of
    the cluster's.
    """


class NotThisStore(StoreError):
    """What answered is not this store, but perhaps a proxy, a login page or another service.

    After a write, look at `outcome`: it is "unknown" when the request had been sent.
    """


class Invalid(StoreError, ValueError):
    """No store will do this: a key, a value or a parameter is not as it must be. Nothing was done."""


class _Missing(StoreError):
    """The key has no value."""


class _Garbled(Exception):
    """What came is no HTTP, or longer than it may be."""


@dataclass(frozen=True, slots=True)
class Entry:
    """A key with its value. `expires_at` is in milliseconds since 1970, None when the value stays."""

    key: str
    value: bytes
    version: str
    expires_at: int | None = None


@dataclass(frozen=True, slots=True)
class Change:
    """A change of a key that a watch tells. `value` is None for a deletion, and where values were not asked for.
    `transaction` is the same for all changes of one transaction, which come one after the other."""

    kind: Kind
    key: str
    value: bytes | None
    version: str
    expires_at: int | None = None
    transaction: str | None = None


@dataclass(frozen=True, slots=True)
class Reset:
    """Changes before this one may be missing: list the keys now. All later changes are told."""


@dataclass(frozen=True, slots=True)
class Get:
    """Reads a key, in a batch or a transaction."""

    key: str | bytes


@dataclass(frozen=True, slots=True)
class Put:
    """Writes a key, in a batch or a transaction. `ttl` is in seconds."""

    key: str | bytes
    value: bytes
    ttl: float | None = None


@dataclass(frozen=True, slots=True)
class Delete:
    """Deletes a key, in a batch or a transaction."""

    key: str | bytes


@dataclass(frozen=True, slots=True)
class Increment:
    """Adds to a whole number, in a batch or a transaction, as `Client.increment` does."""

    key: str | bytes
    by: int = 1
    ttl: float | None = None


@dataclass(frozen=True, slots=True)
class Result:
    """What became of one operation of a batch or a transaction.

    `error` is what the operation would have raised by itself, None when it succeeded. `entry` is what a Get found, None
    when the key has no value. `version` is that of a Put or an Increment, and `number` the sum of the latter.
    """

    entry: Entry | None = None
    version: str | None = None
    error: StoreError | None = None
    number: int | None = None


@dataclass(frozen=True, slots=True)
class Comparison:
    """What a transaction expects of a key: one of a version, a value, and whether it has a value at all."""

    key: str | bytes
    version: str | None = None
    value: bytes | None = None
    exists: bool | None = None


@dataclass(frozen=True, slots=True)
class Transacted:
    """What became of a transaction.

    `committed` tells whether every comparison held, so that the operations of `then` ran. `results` are those of the
    operations that ran, in the same order; none has an error.
    """

    committed: bool
    results: list[Result]


Operation = Get | Put | Delete | Increment


class Client:
    """A cluster's keys. Threads may share it; a process that was forked gets connections of its own."""

    def __init__(
        self,
        addresses: str | Iterable[str],
        *,
        token: str | None = None,
        ca: str | os.PathLike[str] | None = None,
        timeout: float = 10.0,
    ) -> None:
        """Connects to nobody yet.

        The first call asks the addresses, in this order, for the map of the cluster: one request if the first is the
        controller's, else one for each. Without the controller's address, name all nodes that should be asked directly.

        Args:
            addresses: of the controller or of nodes, `host:port`, `http://...` or `https://...`. One is enough to
                begin; more keep the client working when that one is down.
            token: as `kv security` printed it.
            ca: the path of the cluster's `ca.crt`. Without one, the system's authorities are believed.
                Addresses without a scheme are encrypted when a token or `ca` is given.
            timeout: seconds that one call may take with everything that is tried again, up to a day. Looking up host
                names is not bounded by it. A listing has it for each page, a batch for each 1000 operations.

        Raises:
            Invalid: an address, the token or the timeout is malformed.
            OSError: `ca` can't be read.
        """
        if not 0 < timeout <= LONGEST_TIMEOUT:
            raise Invalid("the timeout is a number of seconds above 0 and up to a day")
        if token is not None and not _TOKEN.fullmatch(token):
            raise Invalid("a token has letters, digits and . _ ~ + / - = only")
        is_secure = token is not None or ca is not None
        texts = [addresses] if isinstance(addresses, str) else addresses
        given = [_Address.parse(text, is_secure) for text in texts]
        if not given:
            raise Invalid("at least one address is needed")
        for address in given:
            if token is not None and not address.is_private:
                warnings.warn(f"the token is sent to {address} without TLS; use https://", stacklevel=2)
        tls = ssl.create_default_context(cafile=ca) if any(address.is_encrypted for address in given) else None
        self._timeout = timeout
        self._fields = {"User-Agent": "kvstore-python"} | ({"Authorization": f"Bearer {token}"} if token else {})
        self._directory = _Directory(given, has_token=token is not None)
        self._pool = _Pool(tls)
        self._learning = threading.Lock()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes connections that are at rest. The client can still be used, and opens new ones then."""
        self._pool.clear()

    # Keys

    def get(self, key: str | bytes) -> Entry | None:
        """The key's value and version, None if it has no value.

        Cost: a round trip to the node that leads the key, which asks a majority whether it still does.

        Raises:
            Unavailable: nobody could answer in time.
            Invalid, Refused, NotThisStore
        """
        name = _key(key)

        def parse(answer: _Answer) -> Entry:
            answer.expect(200, "application/octet-stream")
            expires_at = answer.fields.get("kv-expires-at")
            return Entry(name, answer.body, answer.version(), None if expires_at is None else int(expires_at))

        request = _Request("GET", _path(name), key=name, fields={"Accept": "application/octet-stream"})
        try:
            return self._call(request, parse)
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
        """Writes a value and returns its version. It is on the disks of a write quorum then.

        Cost: a round trip to the node that leads the key, one between nodes, and a sync of their disks.

        Args:
            key: 1 to 480 bytes of UTF-8, none of them 0.
            value: up to 1 MiB unless the cluster is configured otherwise.
            ttl: seconds after which the value is gone, up to a hundred years.
            if_version: write only if this is the key's version.
            if_absent: write only if the key has no value.

        Raises:
            Conflict: the condition does not hold.
            NotApplied: the store could not take it in time.
            OutcomeUnknown: it may have been written.
            Invalid: also when the value is too large.
            Refused, NotThisStore
        """
        name = _key(key)
        if if_absent and if_version is not None:
            raise Invalid("if_version and if_absent exclude each other")
        fields = {"Content-Type": "application/octet-stream"} | _condition(if_version)
        if if_absent:
            fields["If-None-Match"] = "*"
        query = {} if ttl is None else {"ttl": repr(_ttl(ttl))}
        request = _Request("PUT", _path(name), key=name, query=query, fields=fields, body=_value(value), is_write=True)
        return self._call(request, lambda answer: answer.written(name)[0])

    def delete(self, key: str | bytes, *, if_version: str | None = None) -> None:
        """Deletes a key, which need not have a value.

        Cost and errors are those of `put`. With `if_version` it is deleted only if this is its version.
        """
        name = _key(key)
        request = _Request("DELETE", _path(name), key=name, fields=_condition(if_version), is_write=True)
        self._call(request, lambda answer: answer.expect(204))

    def increment(self, key: str | bytes, by: int = 1, *, ttl: float | None = None) -> int:
        """Adds to a whole number and returns the sum. A key without a value counts as 0.

        The value is the number as decimal text. Cost and errors are those of `put`; nothing is repeated that may have
        been added already.

        Args:
            ttl: seconds after which the key expires, if it is absent or has expired. An existing value keeps its
                expiry, or stays without one.

        Raises:
            Invalid: also when the value is no number, or the sum does not fit 64 bits.
        """
        name = _key(key)
        body = json.dumps({"by": _number(by)} | ({} if ttl is None else {"ttl": _ttl(ttl)})).encode()
        fields = {"Content-Type": "application/json"}
        request = _Request("POST", _path(name) + "/increment", key=name, fields=fields, body=body, is_write=True)
        return self._call(request, lambda answer: int(_text(answer.written(name)[1], "value")))

    # Several keys

    def keys(self, prefix: str | bytes = "", *, delimiter: str = "") -> Iterator[str]:
        """All keys that begin with `prefix`, in the order of their bytes.

        With a delimiter, keys that have it behind the prefix are told once as what they have in common up to it, as a
        folder is: `keys("a/", delimiter="/")` gives `a/b` and `a/c/`.

        Each page of up to 1000 keys is asked for when it is reached. A page shows chosen values only, but pages are not
        one snapshot: what changes meanwhile may be there or not.

        Raises:
            Unavailable: some partitions did not answer in time. Keys are never left out silently.
            Invalid, Refused, NotThisStore
        """

        def parse(document: dict[str, Any]) -> list[str]:
            names = [_text(entry, "key") for entry in _documents(document, "keys")]
            return sorted(names + _texts(document, "prefixes"), key=str.encode)

        return self._list(prefix, {"delimiter": delimiter} if delimiter else {}, parse)

    def entries(self, prefix: str | bytes = "") -> Iterator[Entry]:
        """As `keys`, with values and versions. A page holds up to 4 MiB of values."""
        return self._list(
            prefix, {"values": "true"}, lambda document: [_entry(entry) for entry in _documents(document, "keys")]
        )

    def _list(
        self, prefix: str | bytes, query: dict[str, str], parse: Callable[[dict[str, Any]], list[Parsed]]
    ) -> Iterator[Parsed]:
        """What `parse` finds in each page."""
        parameters = {"prefix": _utf8(prefix), "limit": "1000"} | query

        def read(answer: _Answer) -> tuple[list[Parsed], str | None]:
            document = answer.document()
            if missing := document["incomplete"]:
                raise Unavailable(f"{len(missing)} partitions could not be asked", code="no_partition")
            return parse(document), None if document["next_cursor"] is None else _text(document, "next_cursor")

        def pages() -> Iterator[Parsed]:
            cursor: str | None = ""
            while cursor is not None:
                before, more = cursor, {"cursor": cursor} if cursor else {}
                found, cursor = self._call(_Request("GET", "/keys", query=parameters | more, is_timed=False), read)
                yield from found
                if cursor == before:
                    raise NotThisStore("a listing does not go on")

        return pages()

    def batch(self, operations: Iterable[Operation]) -> list[Result]:
        """Runs many operations with few requests and returns what became of each, in the same order.

        They are not atomic together: each is an operation of its own, and may fail while others succeed. So look at
        every `error`. Those of one key run in the order given. Where the store refuses an operation for what it is,
        such as a value that is too large for the cluster, it refuses all that were sent with it.

        Cost: a request for each 1000 operations or 2 MiB of values, and more for those that are tried again.

        Raises:
            Invalid: an operation is malformed. Nothing was done.
        """
        items = [_Item.of(operation) for operation in operations]
        results = [Result(error=NotApplied("this was not tried"))] * len(items)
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
        """Runs the items whose indices are in `part`, and again those that were not applied, while there is time."""
        attempts = _Attempts(self._timeout)
        while part:
            body = b'{"operations":[' + b",".join(items[index].text for index in part) + b"]}"
            chosen = [items[index] for index in part]
            is_write = any(item.operation != "get" for item in chosen)
            fields = {"Content-Type": "application/json"}
            request = _Request("POST", "/batch", fields=fields, body=body, is_write=is_write)

            def parse(answer: _Answer, chosen: list[_Item] = chosen) -> list[Result]:
                found = _documents(answer.document(), "results")
                return [item.result(document) for item, document in zip(chosen, found, strict=True)]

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
        """Runs the operations of `then` if every comparison holds, and those of `otherwise` if not.

        They take effect at one moment: nobody sees some of them without the others. Gets show the values of before.

        All keys have the same slot, which is that of the text in the first pair of braces: `{cart8}state` and
        `{cart8}items` can be used together. Each list has up to 128 items and names a key once; the values have up to 1
        MiB together.

        Cost: that of a `put`, and about twice its work for the nodes. Without writes, that of a `get`.

        Raises:
            What `put` raises, except Conflict: a comparison that does not hold is no error.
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
                raise TypeError("committed is no truth value")
            found = _documents(document, "results")
            ran = branches[0 if committed else 1]
            return Transacted(committed, [item.result(result) for item, result in zip(ran, found, strict=True)])

        return self._call(request, parse)

    def watch(self, prefix: str | bytes = "", *, after: str | None = None, values: bool = True) -> Watch:
        """Tells every change of keys that begin with `prefix`, from now on or from where an earlier watch was.

        Args:
            prefix: "" means all keys.
            after: `position` of an earlier watch, of any client of the cluster. Without it, or when that is too
                long ago, a Reset comes first.
            values: whether changes carry values.

        Cost: a connection of its own, over which something is sent every second.
        """
        return Watch(self, _utf8(prefix), after, values)

    # Asking

    def _call(self, request: _Request, parse: Callable[[_Answer], Parsed], attempts: _Attempts | None = None) -> Parsed:
        """Asks until there is an answer, as long as nothing can have happened; `parse` may say that there is none."""
        attempts = attempts or _Attempts(self._timeout)
        while True:
            try:
                self._learn(attempts.deadline)
                address = self._directory.choose(request.key)
                answer = self._exchange(address, request, attempts.deadline)
                return answer.read(parse)
            except (NotApplied, Unavailable) as error:
                if not attempts.pause():
                    if request.is_write and isinstance(error, Unavailable):
                        # Nobody was found to ask.
                        raise NotApplied(str(error), code=error.code) from error
                    raise

    def _exchange(self, address: _Address, request: _Request, deadline: float) -> _Answer:
        """Sends the request once. Raises NotApplied or Unavailable when it may be sent again."""
        connection = self._connect(address, deadline, request.is_write)
        # Where a node hangs, another one can still answer a read in time.
        patience = deadline if request.is_write else min(deadline, time.monotonic() + max(1.0, self._timeout / 3))
        try:
            answer = connection.ask(request, self._fields, patience, deadline)
        except OSError as error:
            self._directory.failed(address)
            message = f"no answer from {address}: {_reason(error)}"
            if not request.is_write:
                raise Unavailable(message) from error
            raise (OutcomeUnknown if connection.has_sent else NotApplied)(message) from error
        except _Garbled as error:
            message = f"{address} does not answer as this store does: {error}"
            raise NotThisStore(message, outcome=request.outcome) from error
        finally:
            if connection.is_reusable:
                self._pool.give_back(connection)
            else:
                connection.close()
        self._directory.worked(address)
        if request.key is not None and "kv-leader" in answer.fields:
            self._directory.heard(request.key, answer.fields["kv-leader"])
        return answer

    def _connect(self, address: _Address, deadline: float, is_write: bool) -> _Connection:
        try:
            return self._pool.take(address, deadline)
        except OSError as error:
            self._directory.failed(address)
            message = f"no connection to {address}: {_reason(error)}"
            raise (NotApplied if is_write else Unavailable)(message) from error

    def _learn(self, deadline: float) -> None:
        """Gets to know the cluster, or what is new of it, if that is due."""
        if not self._directory.is_due:
            return
        # Whoever knows something already need not wait for news.
        patience = 0.0 if self._directory.is_known else max(0.0, deadline - time.monotonic())
        if not self._learning.acquire(timeout=patience):
            if self._directory.is_known:
                return
            raise Unavailable("nobody has answered yet")
        try:
            if self._directory.is_due:
                self._ask_for_map(deadline)
        finally:
            self._learning.release()

    def _ask_for_map(self, deadline: float) -> None:
        """Raises StoreError when nobody is known, and no given address is that of a server of this store."""
        errors: list[StoreError] = []
        for address in self._directory.sources():
            try:
                if self._look(address, deadline):
                    break
            except StoreError as error:
                errors.append(self._explained(error, address, deadline))
        self._directory.looked()
        if self._directory.is_known:
            return
        final = [error for error in errors if isinstance(error, (NotThisStore, Refused))]
        raise final[0] if len(final) == len(errors) else errors[0]

    def _look(self, address: _Address, deadline: float) -> bool:
        """Finds out who is there. Returns whether it was the controller, who has the map."""
        answer = self._exchange(address, _Request("GET", "/map", is_timed=False), deadline)
        try:
            answer.read(lambda answer: self._directory.take_map(answer.document(), address))
        except Invalid as error:
            if error.code != "unknown_path" or "kv-served-by" not in answer.fields:
                raise
            self._directory.take_node(answer.fields["kv-served-by"], address)
            return False
        return True

    def _explained(self, error: StoreError, address: _Address, deadline: float) -> StoreError:
        """Tells a server that can't be this store from one that is down: only the latter is waited for."""
        cause = error.__cause__
        if isinstance(cause, ssl.SSLError) and not isinstance(cause, (ssl.SSLEOFError, ssl.SSLZeroReturnError)):
            return NotThisStore(f"{address} can't be trusted: {_reason(cause)}; `ca` is the cluster's ca.crt")
        # Some servers that speak TLS close the connection without a word when they are asked in plain text.
        is_cut = isinstance(cause, (_CutOff, ConnectionResetError)) and not address.is_encrypted
        if is_cut and _speaks_tls(address, deadline):
            return Refused(f"{address} is encrypted: ask it with https://, and give `ca`", code="encryption_required")
        return error


class Watch(Iterator[Change | Reset]):
    """The changes of keys, as `Client.watch` tells them, until it is closed.

    Changes of one key come in order. The first thing told is a Reset, unless the watch goes on from a position.
    When the connection breaks it is opened again, to any node, and the watch goes on where it was. Changes may be told
    twice then: their versions say so.

    Waiting for a change takes as long as it takes. Only the first connection has the client's timeout.

    Raises:
        Unavailable: nobody answered the first time.
        Refused, Invalid, NotThisStore
    """

    def __init__(self, client: Client, prefix: str, after: str | None, values: bool) -> None:
        self._client = client
        self._query = {"prefix": prefix} | ({} if values else {"values": "false"})
        self._position = self._reached = after
        self._has_begun = False
        self._connection: _Connection | None = None
        self._events: Iterator[_Event] = iter(())
        self._ending = threading.Event()
        self._busy = threading.RLock()
        if after is not None and not _TOKEN.fullmatch(after):
            raise Invalid("a watch goes on after the position of an earlier one")

    @property
    def position(self) -> str | None:
        """Where another watch can go on, `Client.watch(after=...)`.

        Everything up to the change before the current one counts as dealt with; the current one does when the next is
        asked for. None as long as nothing was heard.
        """
        return self._position

    def close(self) -> None:
        """Ends the iteration, also one that another thread waits in."""
        self._ending.set()
        if (connection := self._connection) is not None:
            connection.interrupt()
        with self._busy:
            self._disconnect()

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __next__(self) -> Change | Reset:
        with self._busy:
            self._position = self._reached
            attempts = _Attempts(self._client._timeout)
            while not self._ending.is_set():
                try:
                    if self._connection is None:
                        self._connect(attempts.deadline)
                    for event in self._events:
                        if self._ending.is_set():
                            break
                        attempts.succeeded()
                        if (news := self._take(event)) is not None:
                            return news
                    self._disconnect()  # The server stops.
                except (OSError, Unavailable) as error:
                    self._disconnect()
                    if not attempts.pause(self._ending) and not self._has_begun and not self._ending.is_set():
                        raise Unavailable(f"nobody can be watched: {_reason(error)}") from error
                except _Garbled as error:
                    self._disconnect()
                    raise NotThisStore(f"the changes can't be read: {error}") from error
                except StoreError:
                    self._disconnect()
                    raise
            raise StopIteration

    def _take(self, event: _Event) -> Change | Reset | None:
        """What the event tells the caller; one that only says how far this is tells nothing."""
        if event.name == "reset":
            # Without an id it is where the last one was.
            self._reached = event.id or self._position
            return Reset()
        if event.name in _KINDS:
            return event.change()
        if event.id is not None:
            self._position = self._reached = event.id
        return None

    def _connect(self, deadline: float) -> None:
        if self._has_begun:
            deadline = time.monotonic() + _SILENCE_SECONDS
        client = self._client
        client._learn(deadline)
        address = client._directory.choose(None)
        fields = {} if self._position is None else {"Last-Event-ID": self._position}
        request = _Request("GET", "/watch", query=self._query, fields=fields, is_timed=False)
        try:
            self._connection = connection = client._pool.open(address, deadline)
            answer = connection.begin(request, client._fields, deadline)
        except OSError:
            client._directory.failed(address)
            raise
        if answer.status != 200:
            answer.body = connection.body(answer)
            try:
                answer.read(lambda answer: answer.expect(200))
            except Invalid as error:
                if error.code != "bad_event_id" or self._position is None:
                    raise
                # Nobody knows this position any more; without one, a Reset comes first.
                self._position = self._reached = None
                raise Unavailable("the watch begins again") from error
        answer.read(lambda answer: answer.expect(200, "text/event-stream"))
        client._directory.worked(address)
        connection.deadline, connection.patience = math.inf, _SILENCE_SECONDS
        self._events = _events(connection.pieces(answer))
        self._has_begun = True

    def _disconnect(self) -> None:
        if self._connection is not None:
            self._connection.close()
        self._connection, self._events = None, iter(())


# Requests and answers


@dataclass(frozen=True, slots=True)
class _Request:
    method: str
    path: str
    key: str | None = None
    """The one that decides which node is asked."""
    query: dict[str, str] = field(default_factory=dict)
    fields: dict[str, str] = field(default_factory=dict)
    body: bytes | None = None
    is_write: bool = False
    is_timed: bool = True
    """Whether the server is told how long it may take."""

    @property
    def outcome(self) -> Outcome:
        """What is known when it was sent and the answer means nothing."""
        return "unknown" if self.is_write else "not_applied"

    @property
    def limit(self) -> int:
        """Bytes of the answer: batches and transactions may hold gets."""
        return _SHORT_BODY if self.is_write and self.path.startswith("/kv/") else _LONG_BODY

    def head(self, address: _Address, common: dict[str, str], seconds: float) -> bytes:
        """Everything before the body. `seconds` are left for the answer."""
        query = dict(self.query)
        if self.is_timed:
            # The server has a little less time, so that its word arrives before the client gives up.
            query["timeout"] = str(max(1, min(60_000, int(seconds * 900))))
        target = self.path + ("?" + urlencode(query, quote_via=quote) if query else "")
        fields = {"Host": address.authority} | common | self.fields
        if self.body is not None:
            fields["Content-Length"] = str(len(self.body))
        lines = [f"{self.method} {target} HTTP/1.1", *(f"{name}: {value}" for name, value in fields.items())]
        return "\r\n".join(lines).encode() + b"\r\n\r\n"


@dataclass(slots=True)
class _Answer:
    """What came back. Nothing of it is believed before it has the shape that the store gives it."""

    request: _Request
    address: _Address
    status: int
    fields: dict[str, str]
    """With names in lower case."""
    body: bytes = b""
    is_persistent: bool = True
    """Whether the connection may carry more than this."""

    @property
    def is_delimited(self) -> bool:
        """Whether its end is known. Otherwise the connection's end is that of the answer, or cuts it off."""
        return self.status in (204, 304) or not self.fields.keys().isdisjoint(_LENGTHS)

    def read(self, parse: Callable[[_Answer], Parsed]) -> Parsed:
        """What `parse` makes of it. Raises NotThisStore where that finds something else than it expects."""
        try:
            if self.status >= 400:
                raise self._problem()
            return parse(self)
        except (ArithmeticError, AttributeError, LookupError, RecursionError, TypeError, ValueError) as error:
            if isinstance(error, StoreError):
                raise
            kind = self.fields.get("content-type", "no type")[:100]
            message = f"{self.address} does not answer as this store does: status {self.status} with {kind}"
            raise NotThisStore(message, outcome=self.request.outcome) from error

    def expect(self, status: int, media_type: str | None = None) -> None:
        """Raises ValueError when it is another answer, or has been changed on its way."""
        if self.status != status or "content-encoding" in self.fields or not self.is_delimited:
            raise ValueError("another status or encoding was expected")
        if media_type is not None and self.media_type != media_type:
            raise ValueError("another type was expected")
        if status == 204 and "kv-served-by" not in self.fields:
            raise ValueError("an answer without a body names its node")

    @property
    def media_type(self) -> str:
        return self.fields.get("content-type", "").partition(";")[0].strip().lower()

    def version(self) -> str:
        """The version in the ETag. Raises ValueError when it is none, or weak."""
        tag = self.fields.get("etag", "")
        if len(tag) < 2 or tag[0] != '"' or tag[-1] != '"' or not _VERSION.fullmatch(tag[1:-1]):
            raise ValueError("the ETag is no version")
        return tag[1:-1]

    def document(self) -> dict[str, Any]:
        self.expect(200, "application/json")
        return _object(json.loads(self.body))

    def written(self, key: str) -> tuple[str, dict[str, Any]]:
        """The version that was written, and all that is said of it."""
        self.expect(201 if self.status == 201 else 200, "application/json")
        document = _object(json.loads(self.body))
        if document["key"] != key or document["version"] != self.version():
            raise ValueError("another key or version was written")
        return self.version(), document

    def _problem(self) -> StoreError:
        if self.media_type != "application/problem+json":
            return self._foreign()
        document = _object(json.loads(self.body))
        if document["status"] != self.status:
            raise ValueError("the status differs")
        return _problem(document, self.request.is_write, self.version() if "etag" in self.fields else None)

    def _foreign(self) -> StoreError:
        """An error that the store did not write."""
        message = f"something before {self.address} answered with status {self.status}"
        if self.status < 500:
            return NotThisStore(message, outcome=self.request.outcome)
        return OutcomeUnknown(message) if self.request.is_write else Unavailable(message)


def _problem(document: dict[str, Any], is_write: bool, version: str | None) -> StoreError:
    """The exception that a problem document of the store means. Raises ValueError or LookupError when it is none."""
    status, code = document["status"], _text(document, "code")
    if document["type"] != f"urn:kv:problem:{code}" or not isinstance(status, int):
        raise ValueError("a problem of the store says its code")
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
    if status >= 500 or code in ("body_too_slow", "body_cut_off", "batch_answer_full"):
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
            document |= {"value": base64.b64encode(_value(operation.value)).decode(), "encoding": "base64"}
        if isinstance(operation, (Put, Increment)) and operation.ttl is not None:
            document["ttl"] = _ttl(operation.ttl)
        if isinstance(operation, Increment):
            document["by"] = _number(operation.by)
        return _Item(name, key, json.dumps(document).encode())

    def failed(self, error: StoreError) -> Result:
        """When the whole request failed."""
        if self.operation == "get" and isinstance(error, (NotApplied, OutcomeUnknown)):
            return Result(error=Unavailable(str(error), code=error.code))
        return Result(error=error)

    def result(self, document: dict[str, Any]) -> Result:
        if document["op"] != self.operation or document["key"] != self.key:
            raise ValueError("the answer is to another operation")
        if document["status"] in (200, 204):
            if self.operation == "get":
                return Result(entry=_entry(document))
            if self.operation == "increment":
                return Result(version=_version(document), number=int(_text(document, "value")))
            return Result(version=_version(document) if self.operation == "put" else None)
        error = _problem(document, self.operation != "get", None)
        return Result() if isinstance(error, _Missing) else Result(error=error)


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
        raise Invalid("a comparison has one of version, value and exists")
    return document


def _is_cut(result: Result) -> bool:
    return result.error is not None and result.error.code == "batch_answer_full"


def _repeatable(items: Sequence[_Item], part: list[int], results: list[Result]) -> list[int]:
    """What was not applied and can be without changing the order of one key's operations."""
    again: list[int] = []
    settled: set[str] = set()
    for index in reversed(part):
        key = items[index].key
        if isinstance(results[index].error, (NotApplied, Unavailable)) and key not in settled:
            again.append(index)
        else:
            settled.add(key)
    return again[::-1]


@dataclass(frozen=True, slots=True)
class _Event:
    """A server-sent event."""

    name: str
    id: str | None
    data: bytes

    def change(self) -> Change:
        try:
            document = _object(json.loads(self.data))
            value = _decoded(document) if "value" in document else None
            return Change(
                _KINDS[self.name],
                _text(document, "key"),
                value,
                _version(document),
                _expiry(document),
                document.get("transaction"),
            )
        except (LookupError, RecursionError, TypeError, ValueError) as error:
            raise _Garbled("a change is not as the store writes it") from error


def _events(pieces: Iterable[bytes]) -> Iterator[_Event]:
    """The events of a stream, each at most _LONG_BODY long."""
    rest, name, identity, data, size = bytearray(), "", None, bytearray(), 0
    for piece in pieces:
        if len(rest) + size + len(piece) > _LONG_BODY:
            raise _Garbled(f"an event is longer than {_LONG_BODY} bytes")
        rest += piece
        if b"\n" not in piece:
            continue
        *lines, rest = rest.split(b"\n")
        for line in lines:
            line = line.removesuffix(b"\r")
            size += len(line)
            if not line:
                if name:
                    yield _Event(name, identity, bytes(data))
                name, identity, data, size = "", None, bytearray(), 0
                continue
            start, _, value = line.partition(b":")
            value = value.removeprefix(b" ")
            if start == b"event":
                name = value.decode("latin-1")
            elif start == b"id" and _TOKEN.fullmatch(value.decode("latin-1")):
                identity = value.decode("latin-1")
            elif start == b"data":
                data = value


# What callers give, and what answers hold


def _utf8(text: str | bytes) -> str:
    try:
        if isinstance(text, bytes):
            return text.decode()
        text.encode()
    except UnicodeError:
        raise Invalid("keys are UTF-8", code="bad_key") from None
    return text


def _key(key: str | bytes) -> str:
    text = _utf8(key)
    if not 1 <= len(text.encode()) <= LONGEST_KEY or "\0" in text:
        raise Invalid(f"a key has 1 to {LONGEST_KEY} bytes of UTF-8, none of them 0", code="bad_key")
    return text


def _value(value: bytes) -> bytes:
    if not isinstance(value, (bytes, bytearray, memoryview)):
        raise Invalid("a value is bytes; text.encode() makes them of text")
    if memoryview(value).nbytes > LONGEST_VALUE:
        raise Invalid("no cluster takes a value of more than 64 MiB", code="value_too_large")
    return bytes(value)


def _number(by: int) -> int:
    if not -(1 << 63) <= by < 1 << 63:
        raise Invalid("an increment has 64 bits")
    return int(by)


def _ttl(ttl: float) -> float:
    if not 0 < ttl <= LONGEST_TTL:
        raise Invalid("ttl is a number of seconds above 0 and up to a hundred years")
    return float(ttl)


def _condition(version: str | None) -> dict[str, str]:
    if version is None:
        return {}
    return {"If-Match": f'"{_given(version)}"'}


def _given(version: str) -> str:
    if not _VERSION.fullmatch(version):
        raise Invalid("a version is what a read or a write returned, such as 2.3.18")
    return version


def _path(key: str) -> str:
    """Dots are escaped, too, as a path of dots would be taken for a folder."""
    return "/kv/" + quote(key, safe="").replace(".", "%2E")


def _object(value: Any) -> dict[str, Any]:
    if not isinstance(value, dict):
        raise TypeError("an object was expected")
    return value


def _text(document: dict[str, Any], name: str) -> str:
    value = document[name]
    if not isinstance(value, str):
        raise TypeError(f"{name} is no text")
    value.encode()  # JSON can escape halves of characters, which are no text.
    return value


def _texts(document: dict[str, Any], name: str) -> list[str]:
    return [_text({name: value}, name) for value in document[name]]


def _documents(document: dict[str, Any], name: str) -> list[dict[str, Any]]:
    return [_object(value) for value in document[name]]


def _version(document: dict[str, Any]) -> str:
    version = _text(document, "version")
    if not _VERSION.fullmatch(version):
        raise ValueError("this is no version")
    return version


def _expiry(document: dict[str, Any]) -> int | None:
    expires_at = document.get("expires_at")
    return None if expires_at is None else int(expires_at)


def _decoded(document: dict[str, Any]) -> bytes:
    text = _text(document, "value")
    return base64.b64decode(text, validate=True) if document.get("encoding") == "base64" else text.encode()


def _entry(document: dict[str, Any]) -> Entry:
    return Entry(_text(document, "key"), _decoded(document), _version(document), _expiry(document))


# Time


class _Attempts:
    """The time of one call, and pauses that grow."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self.succeeded()

    def succeeded(self) -> None:
        self.deadline = time.monotonic() + self._seconds
        self._next = _FIRST_PAUSE

    def pause(self, ending: threading.Event | None = None) -> bool:
        """Waits before another attempt. Returns whether there is time for one; without, it still waits if `ending` is
        given, which ends the wait."""
        seconds = self._next * random.uniform(0.5, 1)
        self._next = min(self._next * 2, _LONGEST_PAUSE)
        # With less time than that, the answer to a write could come too late to say that it was not applied.
        least = min(_LEAST_SECONDS, self._seconds / 4)
        has_time = time.monotonic() + seconds + least < self.deadline
        if ending is not None:
            ending.wait(seconds)
        elif has_time:
            time.sleep(seconds)
        return has_time


# Who is asked


class _Address(NamedTuple):
    is_encrypted: bool
    host: str
    port: int

    @staticmethod
    def parse(text: str, is_encrypted: bool) -> _Address:
        """`is_encrypted` counts where the text has no scheme."""
        found = _ADDRESS.fullmatch(text)
        if found is None or (found[1] is None and found[3] is None):
            raise Invalid(f"{text[:200]!r} is no address; one is host:port or https://host:port")
        is_encrypted = found[1] == "https" if found[1] else is_encrypted
        port = int(found[3] or (443 if is_encrypted else 80))
        if not 1 <= port <= 65_535:
            raise Invalid(f"{text[:200]!r} has no port from 1 to 65535")
        return _Address(is_encrypted, found[2].strip("[]"), port)

    @property
    def is_private(self) -> bool:
        """Whether requests use TLS or stay on this machine."""
        if self.is_encrypted or self.host.lower() == "localhost":
            return True
        try:
            return ipaddress.ip_address(self.host).is_loopback
        except ValueError:
            return False

    @property
    def authority(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    def __str__(self) -> str:
        return f"{'https' if self.is_encrypted else 'http'}://{self.authority}"


class _Directory:
    """Who leads which keys, as far as this client has heard, and who could not be reached lately."""

    def __init__(self, given: list[_Address], has_token: bool = False) -> None:
        self._has_token = has_token
        self._lock = threading.Lock()
        self._given = given
        self._controller: _Address | None = None
        self._nodes: dict[str, _Address] = {}
        self._leaders: list[str | None] = [None] * _SLOTS
        """By range of slots: as many as the cluster has partitions, or, as long as that is unknown, slots."""
        self._rests: dict[_Address, tuple[float, float]] = {}
        """Until when somebody is not asked, and how long that rest is."""
        self._next_look = 0.0
        self._is_stale = True
        self.is_known = False
        """Whether somebody is known to be a server of this store."""

    @property
    def is_due(self) -> bool:
        return not self.is_known or (self._is_stale and time.monotonic() >= self._next_look)

    def looked(self) -> None:
        with self._lock:
            self._is_stale, self._next_look = False, time.monotonic() + _LEARN_SECONDS

    def sources(self) -> list[_Address]:
        """Who may have the map: the controller first. Who rests is asked only as long as nobody is known."""
        with self._lock:
            ordered = sorted(self._given, key=lambda address: address != self._controller)
            awake = [address for address in ordered if self._is_awake(address)]
            return awake if self.is_known else awake + [address for address in ordered if address not in awake]

    def choose(self, key: str | None) -> _Address:
        """The one that leads the key, if that is known and it can be reached; else anybody."""
        with self._lock:
            leader = None if key is None else self._leaders[self._index(key)]
            if leader in self._nodes and self._is_awake(self._nodes[leader]):
                return self._nodes[leader]
            nodes = list(self._nodes.values())
            others = [address for address in self._given if address not in nodes]
            # The controller would only pass it on.
            for candidates in (nodes, others):
                if awake := [address for address in candidates if self._is_awake(address)]:
                    return random.choice(awake)
            return random.choice(nodes + others)

    def failed(self, address: _Address) -> None:
        with self._lock:
            self._is_stale = True
            # Requests that fail together count once.
            if self._is_awake(address):
                rest = min(max(_FIRST_REST, self._rests.get(address, (0.0, 0.0))[1] * 2), _LONGEST_REST)
                self._rests[address] = (time.monotonic() + rest, rest)

    def worked(self, address: _Address) -> None:
        with self._lock:
            self._rests.pop(address, None)

    def heard(self, key: str, leader: str) -> None:
        """An answer said who leads the key."""
        with self._lock:
            self._leaders[self._index(key)] = leader if leader in self._nodes else None
            if leader not in self._nodes:
                self._is_stale = True

    def take_map(self, document: dict[str, Any], address: _Address) -> None:
        """What the controller at `address` said."""
        nodes: dict[str, _Address] = {}
        for node in _documents(document, "nodes"):
            # Others pass on what such a node leads.
            with contextlib.suppress(Invalid):
                found = _Address.parse(_text(node, "address"), address.is_encrypted)
                if found.is_private or not self._has_token:
                    nodes[_text(node, "name")] = found
        partitions = _documents(document, "partitions")
        if len(partitions) not in (1 << power for power in range(15)):
            raise ValueError("the number of partitions is a power of two up to 16384")
        leaders = [None if entry["leader"] is None else _text(entry, "leader") for entry in partitions]
        with self._lock:
            self._controller, self._nodes, self._leaders, self.is_known = address, nodes, leaders, True
            known = {*nodes.values(), *self._given}
            self._rests = {other: rest for other, rest in self._rests.items() if other in known}

    def take_node(self, name: str, address: _Address) -> None:
        """The node of that name answers there."""
        with self._lock:
            others = {other: where for other, where in self._nodes.items() if where != address}
            self._nodes, self.is_known = others | {name: address}, True

    def _is_awake(self, address: _Address) -> bool:
        return time.monotonic() >= self._rests.get(address, (0.0, 0.0))[0]

    def _index(self, key: str) -> int:
        return _slot(key.encode()) // (_SLOTS // len(self._leaders))


def _slot(key: bytes) -> int:
    """As the store and Redis Cluster place keys: by what is between the first braces, if there is anything."""
    start = key.find(b"{")
    end = key.find(b"}", start + 1) if start >= 0 else -1
    tag = key[start + 1 : end] if end > start + 1 else key
    return binascii.crc_hqx(tag, 0) % _SLOTS


# Connections


class _CutOff(ConnectionError):
    """The connection ended before the answer did."""


class _Connection:
    """One connection to one server, for one thread at a time.

    It reads HTTP/1.1 by itself, as RFC 9112 defines it: http.client bounds neither the time of an answer nor what a
    chunk or a trailer may take.
    """

    def __init__(self, address: _Address, tls: ssl.SSLContext | None, deadline: float) -> None:
        """Raises OSError when there is no connection."""
        self.is_reusable = self.has_sent = False
        """Whether another request may follow, and whether something of this one may have arrived."""
        self.deadline = deadline
        self.patience = LONGEST_TIMEOUT
        """Seconds between two parts of an answer."""
        self.process = os.getpid()
        self.used_at = 0.0
        self.address = address
        self._buffer = bytearray()
        seconds = max(0.001, min(_CONNECT_SECONDS, deadline - time.monotonic()))
        try:
            self._socket = socket.create_connection((address.host, address.port), seconds)
        except ValueError as error:
            raise OSError("this host's name can't be one") from error
        try:
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if address.is_encrypted:
                context = tls or ssl.create_default_context()
                self._socket = context.wrap_socket(self._socket, server_hostname=address.host)
        except BaseException:
            self._socket.close()
            raise

    def close(self) -> None:
        self._socket.close()

    def interrupt(self) -> None:
        """Ends what another thread reads."""
        with contextlib.suppress(OSError):
            # That of SSLSocket takes the encryption away from the reading thread, which fails then.
            socket.socket.shutdown(self._socket, socket.SHUT_RDWR)

    def is_at_rest(self) -> bool:
        """Whether it is open and nothing came that nobody asked for."""
        if self._buffer or self.process != os.getpid() or time.monotonic() - self.used_at > _IDLE_SECONDS:
            return False
        try:
            self._socket.settimeout(0)
            self._socket.recv(1)
        except (BlockingIOError, ssl.SSLWantReadError):
            return True
        except OSError:
            pass
        return False

    def ask(self, request: _Request, common: dict[str, str], patience: float, deadline: float) -> _Answer:
        """Sends a request once and reads the answer, which must begin before `patience` is over, a time as `deadline`.

        Raises OSError when there is none, or only a part, and _Garbled when it is no HTTP or too long.
        """
        answer = self.begin(request, common, patience)
        self.deadline = deadline
        answer.body = self.body(answer)
        is_last = "close" in answer.fields.get("connection", "").lower()
        self.is_reusable = answer.is_persistent and answer.is_delimited and not is_last
        self.used_at = time.monotonic()
        return answer

    def begin(self, request: _Request, common: dict[str, str], deadline: float) -> _Answer:
        """Sends a request and reads the head of the answer."""
        self.is_reusable = self.has_sent = False
        self.deadline = deadline
        head = request.head(self.address, common, deadline - time.monotonic())
        rest = memoryview(head + (request.body or b""))
        while rest:
            self._await()
            self.has_sent = True
            rest = rest[self._socket.send(rest[: 1 << 18]) :]
        left = _LONGEST_HEAD
        while True:
            line = self._line(left)
            left -= len(line)
            found = _STATUS_LINE.fullmatch(line)
            if found is None:
                raise _Garbled("this is no HTTP")
            fields, left = self._fields(left)
            if int(found[2]) >= 200:
                # Servers of HTTP/1.0 close.
                return _Answer(request, self.address, int(found[2]), fields, is_persistent=found[1] == "1")

    def body(self, answer: _Answer) -> bytes:
        body = bytearray()
        for piece in self.pieces(answer):
            body += piece
            if len(body) > answer.request.limit:
                raise _Garbled(f"the answer is longer than {answer.request.limit} bytes")
        return bytes(body)

    def pieces(self, answer: _Answer) -> Iterator[bytes]:
        """The body as it arrives: RFC 9112, section 6.3."""
        length, coding = answer.fields.get("content-length"), answer.fields.get("transfer-encoding")
        if answer.status in (204, 304):
            return
        if coding is not None:
            if coding.lower() != "chunked" or length is not None:
                raise _Garbled("the length of the answer is ambiguous")
            yield from self._chunks()
        elif length is not None:
            if not re.fullmatch(r"[0-9]{1,15}", length):
                raise _Garbled("the length of the answer is no number")
            yield from self._exactly(int(length))
        else:
            with contextlib.suppress(_CutOff):
                while True:
                    yield from self._exactly(1 << 16)

    def _chunks(self) -> Iterator[bytes]:
        while True:
            found = _CHUNK_SIZE.fullmatch(self._line(_LONGEST_HEAD))
            if found is None:
                raise _Garbled("a chunk has no length")
            if int(found[1], 16) == 0:
                self._fields(_LONGEST_HEAD)
                return
            yield from self._exactly(int(found[1], 16))
            if self._line(2):
                raise _Garbled("a chunk is longer than it says")

    def _fields(self, left: int) -> tuple[dict[str, str], int]:
        """Fields up to the empty line, and how many bytes of `left` they leave."""
        fields: dict[str, str] = {}
        while line := self._line(left):
            left -= len(line)
            name, colon, value = line.partition(":")
            if not colon or not _FIELD_NAME.fullmatch(name):
                raise _Garbled("a header field has no name")
            name, value = name.lower(), value.strip(" \t")
            fields[name] = f"{fields[name]}, {value}" if name in fields else value
        return fields, left

    def _line(self, limit: int) -> str:
        """One line without its end."""
        start = 0
        while (end := self._buffer.find(b"\n", start)) < 0:
            start = len(self._buffer)
            if start > limit:
                break
            self._receive()
        if not 0 <= end <= limit:
            raise _Garbled("a line, or all header fields together, are too long")
        line = self._buffer[:end].removesuffix(b"\r").decode("latin-1")
        del self._buffer[: end + 1]
        return line

    def _exactly(self, count: int) -> Iterator[bytes]:
        while count:
            if not self._buffer:
                self._receive()
            piece = bytes(self._buffer[:count])
            del self._buffer[:count]
            count -= len(piece)
            yield piece

    def _receive(self) -> None:
        self._await()
        data = self._socket.recv(1 << 16)
        if not data:
            raise _CutOff("the connection was closed")
        self._buffer += data

    def _await(self) -> None:
        """Bounds the next call of the socket by the time that is left."""
        left = min(self.patience, self.deadline - time.monotonic())
        if left <= 0:
            raise TimeoutError("the time is over")
        self._socket.settimeout(left)


class _Pool:
    """Connections at rest."""

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        self._tls = tls
        self._lock = threading.Lock()
        self._connections: dict[_Address, list[_Connection]] = {}

    def take(self, address: _Address, deadline: float) -> _Connection:
        """One that is open, or a new one. Raises OSError."""
        while True:
            with self._lock:
                kept = self._connections.get(address)
                connection = kept.pop() if kept else None
            if connection is None:
                return self.open(address, deadline)
            if connection.is_at_rest():
                return connection
            connection.close()

    def open(self, address: _Address, deadline: float) -> _Connection:
        return _Connection(address, self._tls, deadline)

    def give_back(self, connection: _Connection) -> None:
        with self._lock:
            kept = self._connections.setdefault(connection.address, [])
            if len(kept) < _KEPT_CONNECTIONS:
                kept.append(connection)
                return
        connection.close()

    def clear(self) -> None:
        with self._lock:
            connections, self._connections = self._connections, {}
        for kept in connections.values():
            for connection in kept:
                connection.close()


def _speaks_tls(address: _Address, deadline: float) -> bool:
    """Whether a handshake succeeds there. Nothing is said over that connection, so nobody need be trusted."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    try:
        _Connection(address._replace(is_encrypted=True), context, deadline).close()
    except OSError:
        return False
    return True


def _reason(error: BaseException) -> str:
    return getattr(error, "strerror", None) or str(error) or type(error).__name__
