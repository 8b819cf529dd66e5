"""The blocking client."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator
from contextlib import AbstractContextManager
from datetime import timedelta
from typing import Any

from ._base_client import _BaseClient
from ._batches import _batch
from ._blocking_runtime import _BlockingRuntime
from ._expiry import Expiry, _get_ttl, _set_ttl
from ._keys import _delete, _get, _increment, _put
from ._listing import _list_entries, _list_keys, _Listing, _selection
from ._lock import HeldLock, _lock
from ._prefixes import _count, _delete_prefix
from ._protocol import Parsed
from ._runtime import _run
from ._session import Session, _session
from ._transactions import _transaction
from ._types import Comparison, Entry, Operation, Result, Transacted
from ._validation import _key, _utf8
from ._view import View, _view
from ._watch import Watch


class Client(_BaseClient):
    """A thread-safe client for one cluster. A forked or unpickled copy opens its own connections.

    Durations are seconds or a timedelta. The `timeout` of a call, up to one day, overrides that of the client.
    """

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

    def get(self, key: str | bytes, *, timeout: float | timedelta | None = None) -> Entry | None:
        """Returns the key's value and version, or None if the key does not exist.

        Cost: a round trip to the key's leader, which confirms its leadership with a quorum.

        Raises:
            Unavailable: no node served the read before the timeout.
            Invalid, Refused, NotThisStore
        """
        return _run(_get(self._limited_to(timeout), key))

    def put(
        self,
        key: str | bytes,
        value: bytes,
        *,
        ttl: float | timedelta | None = None,
        if_version: str | None = None,
        if_absent: bool = False,
        keep_ttl: bool = False,
        timeout: float | timedelta | None = None,
    ) -> str:
        """Writes a value and returns its version, after a write quorum has synced it to disk.

        Cost: a round trip to the key's leader, a round trip between replicas, and a disk sync.

        Args:
            key: 1 to 480 bytes of UTF-8 without NUL.
            value: up to 1 MiB, unless the cluster has a different limit.
            ttl: seconds until the key expires, up to 100 years.
            if_version: write only if the key has this version.
            if_absent: write only if the key does not exist.
            keep_ttl: keep the key's expiry instead of removing it. It excludes `ttl`, and costs another round trip.

        Raises:
            Conflict: the condition failed.
            NotApplied: the write was not applied before the timeout.
            OutcomeUnknown: the write may have been applied.
            Invalid: an argument is invalid or the value is too large.
            Refused, NotThisStore
        """
        return _run(_put(self._limited_to(timeout), key, value, ttl, if_version, if_absent, keep_ttl))

    def delete(
        self, key: str | bytes, *, if_version: str | None = None, timeout: float | timedelta | None = None
    ) -> None:
        """Deletes a key if it exists. With `if_version`, the key must have that version.

        Cost and errors are the same as for `put`.
        """
        _run(_delete(self._limited_to(timeout), key, if_version))

    def increment(
        self,
        key: str | bytes,
        by: int = 1,
        *,
        ttl: float | timedelta | None = None,
        timeout: float | timedelta | None = None,
    ) -> int:
        """Atomically adds to an integer and returns the new value. An absent key starts at 0.

        The integer is stored as decimal text. Cost and errors are the same as for `put`. An increment that may have
        been applied is never retried.

        Args:
            ttl: seconds until the key expires, if this call creates it. An existing key keeps its expiry.

        Raises:
            Invalid: `by` or the stored value is not an integer, or the result overflows 64 bits.
        """
        return _run(_increment(self._limited_to(timeout), key, by, ttl))

    def ttl(self, key: str | bytes, *, timeout: float | timedelta | None = None) -> Expiry | None:
        """Returns when the key expires, or None if it does not exist. Cost and errors are the same as for `get`."""
        return _run(_get_ttl(self._limited_to(timeout), _key(key)))

    def set_ttl(
        self,
        key: str | bytes,
        ttl: float | timedelta | None,
        *,
        if_version: str | None = None,
        timeout: float | timedelta | None = None,
    ) -> Expiry | None:
        """Durably sets the key's time to live in seconds, up to 100 years. None removes the expiry.

        The value is unchanged, but the key gets a new version and watches see a put. Returns None if the key does not
        exist or has already expired.

        Cost: a `get` and a `put` between the nodes. Errors are the same as for `put`.
        """
        return _run(_set_ttl(self._limited_to(timeout), _key(key), ttl, if_version))

    # Several keys

    def count(
        self,
        prefix: str | bytes = "",
        *,
        start: str | bytes = "",
        end: str | bytes = "",
        timeout: float | timedelta | None = None,
    ) -> int:
        """Counts the keys that start with `prefix`. Concurrent changes may or may not be counted.

        Cost: the servers scan the keys. The timeout applies to each request. See `keys` for the range and the errors.
        """
        return _run(_count(self._limited_to(timeout), _selection(prefix, start, end)))

    def delete_prefix(self, prefix: str | bytes, *, all: bool = False, timeout: float | timedelta | None = None) -> int:
        """Durably deletes the keys that start with `prefix`, and returns their number.

        The keys are not deleted atomically, and keys that are written during the call may remain. The timeout applies
        to each request, not to the whole call.

        Args:
            all: allows an empty prefix, which deletes every key.

        Raises:
            OutcomeUnknown: some keys may have been deleted. Call it again to delete the rest.
            NotApplied, Invalid, Refused, NotThisStore
        """
        return _run(_delete_prefix(self._limited_to(timeout), _utf8(prefix), all))

    def keys(
        self,
        prefix: str | bytes = "",
        *,
        delimiter: str = "",
        start: str | bytes = "",
        end: str | bytes = "",
        limit: int | None = None,
        timeout: float | timedelta | None = None,
    ) -> Iterator[str]:
        """Iterates over the keys that start with `prefix`, in byte order.

        With a delimiter, keys that contain it after the prefix are grouped like directories:
        `keys("a/", delimiter="/")` yields `a/b` and `a/c/`.

        Pages of up to 1000 keys are fetched on demand. They contain only committed values, but are not a snapshot:
        concurrent changes may or may not appear.

        Args:
            start: the first possible key.
            end: the key before which the listing stops. An empty bound is no bound.
            limit: the maximum number of keys and groups.

        Raises:
            Unavailable: some partitions did not respond in time. Their keys are never silently omitted.
            Invalid, Refused, NotThisStore
        """
        return _iterate(_list_keys(self._limited_to(timeout), _selection(prefix, start, end), delimiter, limit))

    def entries(
        self,
        prefix: str | bytes = "",
        *,
        start: str | bytes = "",
        end: str | bytes = "",
        limit: int | None = None,
        timeout: float | timedelta | None = None,
    ) -> Iterator[Entry]:
        """Like `keys`, with values and versions. A page holds up to 4 MiB of values."""
        return _iterate(_list_entries(self._limited_to(timeout), _selection(prefix, start, end), limit))

    def batch(self, operations: Iterable[Operation], *, timeout: float | timedelta | None = None) -> list[Result]:
        """Runs many operations in few requests and returns their results in order.

        A batch is not atomic. Operations on the same key run in order. If the server rejects an operation as invalid,
        such as an oversized value, it rejects the whole request.

        Cost: one request per 1000 operations or 2 MiB of values, plus retries. `timeout` applies to each request.

        Raises:
            BatchError: an operation failed. The error has all `results`. An absent key is not a failure.
            Invalid: an operation is malformed. Nothing was sent.
        """
        return _run(_batch(self._limited_to(timeout), operations))

    def transaction(
        self,
        comparisons: Iterable[Comparison] = (),
        then: Iterable[Operation] = (),
        otherwise: Iterable[Operation] = (),
        *,
        timeout: float | timedelta | None = None,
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
        return _run(_transaction(self._limited_to(timeout), comparisons, then, otherwise))

    def watch_key(
        self,
        key: str | bytes,
        *,
        after: str | None = None,
        values: bool = True,
        heartbeat: float | timedelta | None = None,
        timeout: float | timedelta | None = None,
    ) -> Watch:
        """Like `watch`, for exactly one key. It follows only that key's partition."""
        return Watch(self._limited_to(timeout), _key(key), after, values, is_key=True, heartbeat=heartbeat)._started()

    def lock(
        self,
        name: str,
        *,
        ttl: float | timedelta = 15.0,
        wait: float | timedelta | None = None,
        label: str | None = None,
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

    def watch(
        self,
        prefix: str | bytes = "",
        *,
        after: str | None = None,
        values: bool = True,
        heartbeat: float | timedelta | None = None,
        timeout: float | timedelta | None = None,
    ) -> Watch:
        """Watches the keys that start with `prefix`, from now or from the position of an earlier watch.

        Without `after`, the call waits until the watch has started, so that later changes are delivered. If the cluster
        is unavailable for the whole timeout, the watch starts when it is iterated. Only iteration raises server errors.

        Args:
            prefix: "" means all keys.
            after: the `position` of an earlier watch, from any client of the cluster. If it is omitted or too old,
                the first item is a Reset.
            values: whether changes include values.
            heartbeat: whole seconds between the heartbeats of an idle watch, from 1 to 60. A hung node is noticed after
                two of them and 8 s.
            timeout: the time limit of the first connection. It does not limit the wait for a change.

        Cost: a dedicated connection, with a heartbeat every second by default.
        """
        return Watch(self._limited_to(timeout), _utf8(prefix), after, values, heartbeat=heartbeat)._started()

    def session(self, *, ttl: float | timedelta = 10.0) -> AbstractContextManager[Session]:
        """Keeps up to 1,000 keys alive for the duration of a `with` block, and then deletes them.

        The block is not interrupted if a key is lost, so use `lost` or `wait_lost`. Leaving takes at most `ttl` or the
        client's timeout, whichever is shorter. If the deletes fail, a warning is logged and the keys expire.

        Cost: one request every third of `ttl`, which writes every key and changes its version.

        Args:
            ttl: seconds until the keys of a crashed program expire, from 1 to 86400.
        """
        return _session(self, ttl)

    def view(
        self,
        prefix: str | bytes = "",
        *,
        max_bytes: int = 64 << 20,
        timeout: float | timedelta | None = None,
        rejection_timeout: float | timedelta = 900.0,
    ) -> AbstractContextManager[View]:
        """Keeps a local map of the keys that start with `prefix` for the duration of a `with` block.

        Entering waits until the view is current. It applies transactions whole, never returns to an older version of
        a key between resets, and keeps its last state during an outage.

        Cost: a watch, and a listing after each reset. During a listing, the view holds both the old and the new state.

        Args:
            max_bytes: the limit for keys and values, plus 256 bytes per key. A view that would exceed it stops.
            timeout: the time limit for entering, and for each page of a listing.
            rejection_timeout: the view stops if its token is rejected for this many seconds. A restore can cause
                rejections for a while.

        Raises:
            Unavailable: on entry, if the view is not current in time.
            Invalid, Refused, NotThisStore: on entry. Later, the view keeps trying; see `View.last_error`.
        """
        return _view(self._limited_to(timeout), _utf8(prefix), max_bytes, rejection_timeout)

    def view_key(
        self,
        key: str | bytes,
        *,
        timeout: float | timedelta | None = None,
        rejection_timeout: float | timedelta = 900.0,
    ) -> AbstractContextManager[View]:
        """Like `view`, for exactly one key, such as a lock without its waiters."""
        return _view(self._limited_to(timeout), _key(key), sys.maxsize, rejection_timeout, is_key=True)

    def _create_runtime(self) -> _BlockingRuntime:
        return _BlockingRuntime()

    def _new_lock_watch(self, key: str) -> Watch:
        return Watch(self, key, None, values=False, is_key=True)


def _iterate(listing: _Listing[Parsed]) -> Iterator[Parsed]:
    while (page := _run(listing.next_page())) is not None:
        yield from page
