"""The asyncio client."""

from __future__ import annotations

import sys
import weakref
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import AbstractAsyncContextManager
from datetime import timedelta
from typing import Any

from ._admission import _Admission
from ._async_listing import _AsyncListing
from ._async_lock import AsyncHeldLock, _Locks
from ._async_runtime import _AsyncRuntime
from ._async_watch import AsyncWatch
from ._base_client import _BaseClient
from ._batches import _batch
from ._errors import _closed
from ._expiry import Expiry, _get_ttl, _set_ttl
from ._keys import _delete, _get, _increment, _put
from ._listing import _list_entries, _list_keys, _selection
from ._prefixes import _count, _delete_prefix
from ._protocol import Parsed, _Answer, _Request
from ._routing import _Attempts
from ._session import AsyncSession, _async_session
from ._transactions import _transaction
from ._types import Comparison, Entry, Operation, Result, Transacted
from ._validation import _key, _utf8
from ._view import AsyncView, _async_view


class AsyncClient(_BaseClient):
    """An asyncio client for one cluster. Its arguments, results, costs and errors are those of `Client`.

    It belongs to the event loop that uses it first, and is not thread-safe. Close it with `async with` or `aclose`.
    With TLS, the constructor reads the CA certificates from disk.

    A call that is cancelled before it is sent is never sent. A write that is cancelled later may still be applied.

    Up to 512 calls run concurrently, and up to 65,536 more wait in arrival order. Waiting counts against a call's
    timeout. A call that cannot start raises NotApplied or Unavailable with the code `client_overloaded`. Watches,
    locks and sessions are exempt. A call after `aclose`, or from another event loop, raises Invalid.
    """

    async def __aenter__(self) -> AsyncClient:
        self._runtime.check()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    def __reduce__(self) -> tuple[Any, ...]:
        raise TypeError("an AsyncClient cannot be copied or pickled; create one in each process")

    async def aclose(self) -> None:
        """Closes the client permanently, and waits until its tasks have ended and its sockets are closed.

        Watches end. Other calls and lock waits raise Invalid, or OutcomeUnknown if a write was in flight. Held locks
        are lost: each is released if its block exits within a second, and expires otherwise. Pending releases finish
        first, which can take as long as their timeouts if the cluster is unavailable. Views stop, and the keys of open
        sessions are lost and expire.
        """
        if not self._runtime.is_closed:
            self._runtime.check()
            try:
                self._locks.stop()
                await self._locks.wait_released()
            finally:
                for watch in self._watches:
                    watch._stop()
                self._runtime.abort()
                self._router.pool.clear()
        await self._runtime.wait_closed()

    # Keys

    async def get(self, key: str | bytes, *, timeout: float | timedelta | None = None) -> Entry | None:
        """Returns the key's value and version, or None if the key does not exist. See `Client.get`."""
        return await _get(self._limited_to(timeout), key)

    async def put(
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
        """Durably writes a value and returns its version. See `Client.put`."""
        return await _put(self._limited_to(timeout), key, value, ttl, if_version, if_absent, keep_ttl)

    async def delete(
        self, key: str | bytes, *, if_version: str | None = None, timeout: float | timedelta | None = None
    ) -> None:
        """Deletes a key if it exists. See `Client.delete`."""
        await _delete(self._limited_to(timeout), key, if_version)

    async def increment(
        self,
        key: str | bytes,
        by: int = 1,
        *,
        ttl: float | timedelta | None = None,
        timeout: float | timedelta | None = None,
    ) -> int:
        """Atomically adds to an integer and returns the new value. See `Client.increment`."""
        return await _increment(self._limited_to(timeout), key, by, ttl)

    async def ttl(self, key: str | bytes, *, timeout: float | timedelta | None = None) -> Expiry | None:
        """Returns when the key expires, or None if it does not exist. See `Client.ttl`."""
        return await _get_ttl(self._limited_to(timeout), _key(key))

    async def set_ttl(
        self,
        key: str | bytes,
        ttl: float | timedelta | None,
        *,
        if_version: str | None = None,
        timeout: float | timedelta | None = None,
    ) -> Expiry | None:
        """Sets the key's time to live in seconds. None removes the expiry. See `Client.set_ttl`."""
        return await _set_ttl(self._limited_to(timeout), _key(key), ttl, if_version)

    # Several keys

    async def count(
        self,
        prefix: str | bytes = "",
        *,
        start: str | bytes = "",
        end: str | bytes = "",
        timeout: float | timedelta | None = None,
    ) -> int:
        """Counts the keys that start with `prefix`. See `Client.count`."""
        return await _count(self._limited_to(timeout), _selection(prefix, start, end))

    async def delete_prefix(
        self, prefix: str | bytes, *, all: bool = False, timeout: float | timedelta | None = None
    ) -> int:
        """Deletes the keys that start with `prefix`, and returns their number. See `Client.delete_prefix`.

        It is not atomic, so a cancelled call may have deleted some of the keys.
        """
        return await _delete_prefix(self._limited_to(timeout), _utf8(prefix), all)

    def keys(
        self,
        prefix: str | bytes = "",
        *,
        delimiter: str = "",
        start: str | bytes = "",
        end: str | bytes = "",
        limit: int | None = None,
        timeout: float | timedelta | None = None,
    ) -> AsyncIterator[str]:
        """Iterates with `async for` over the keys that start with `prefix`, in byte order. See `Client.keys`."""
        return _AsyncListing(_list_keys(self._limited_to(timeout), _selection(prefix, start, end), delimiter, limit))

    def entries(
        self,
        prefix: str | bytes = "",
        *,
        start: str | bytes = "",
        end: str | bytes = "",
        limit: int | None = None,
        timeout: float | timedelta | None = None,
    ) -> AsyncIterator[Entry]:
        """Like `keys`, with values and versions. See `Client.entries`."""
        return _AsyncListing(_list_entries(self._limited_to(timeout), _selection(prefix, start, end), limit))

    async def batch(self, operations: Iterable[Operation], *, timeout: float | timedelta | None = None) -> list[Result]:
        """Runs many operations in few requests and returns their results in order. See `Client.batch`.

        It raises BatchError if an operation failed. A cancelled call may have applied some operations.
        """
        self._runtime.check()
        return await _batch(self._limited_to(timeout), operations)

    async def transaction(
        self,
        comparisons: Iterable[Comparison] = (),
        then: Iterable[Operation] = (),
        otherwise: Iterable[Operation] = (),
        *,
        timeout: float | timedelta | None = None,
    ) -> Transacted:
        """Atomically runs `then` if every comparison succeeds, and `otherwise` if not. See `Client.transaction`."""
        return await _transaction(self._limited_to(timeout), comparisons, then, otherwise)

    # Watches and locks

    def watch(
        self,
        prefix: str | bytes = "",
        *,
        after: str | None = None,
        values: bool = True,
        heartbeat: float | timedelta | None = None,
        timeout: float | timedelta | None = None,
    ) -> AsyncWatch:
        """Watches the keys that start with `prefix`. See `Client.watch`.

        Use it as `async with store.watch(prefix) as changes`, which waits until the watch has started.
        """
        return self._limited_to(timeout)._new_watch(_utf8(prefix), after, values, is_key=False, heartbeat=heartbeat)

    def watch_key(
        self,
        key: str | bytes,
        *,
        after: str | None = None,
        values: bool = True,
        heartbeat: float | timedelta | None = None,
        timeout: float | timedelta | None = None,
    ) -> AsyncWatch:
        """Like `watch`, for exactly one key. It follows only that key's partition."""
        return self._limited_to(timeout)._new_watch(_key(key), after, values, is_key=True, heartbeat=heartbeat)

    def lock(
        self,
        name: str,
        *,
        ttl: float | timedelta = 15.0,
        wait: float | timedelta | None = None,
        label: str | None = None,
    ) -> AbstractAsyncContextManager[AsyncHeldLock]:
        """Holds a distributed lock for the duration of an `async with` block. See `Client.lock`.

        The block is not cancelled if the lock is lost, so long-running work must use `check`, `held` or `wait_lost`.

        A cancelled wait leaves the queue, and undoes an acquisition that was in flight. A cancelled block releases the
        lock. The task waits up to 0.25 s for that, and the release then continues in the background. If the cluster
        is unavailable, the lock expires instead; it is never renewed.
        """
        return self._locks.hold(self, name, ttl, wait, label)

    # Sessions and views

    def session(self, *, ttl: float | timedelta = 10.0) -> AbstractAsyncContextManager[AsyncSession]:
        """Keeps up to 1,000 keys alive for the duration of an `async with` block. See `Client.session`.

        A cancelled block deletes the keys. The task waits up to 0.25 s for that, and the deletes then continue in the
        background.
        """
        return _async_session(self, self._locks, ttl)

    def view(
        self,
        prefix: str | bytes = "",
        *,
        max_bytes: int = 64 << 20,
        timeout: float | timedelta | None = None,
        rejection_timeout: float | timedelta = 900.0,
    ) -> AbstractAsyncContextManager[AsyncView]:
        """Keeps a local map of the keys that start with `prefix` in an `async with` block. See `Client.view`."""
        return _async_view(self._limited_to(timeout), _utf8(prefix), max_bytes, rejection_timeout)

    def view_key(
        self,
        key: str | bytes,
        *,
        timeout: float | timedelta | None = None,
        rejection_timeout: float | timedelta = 900.0,
    ) -> AbstractAsyncContextManager[AsyncView]:
        """Like `view`, for exactly one key, such as a lock without its waiters."""
        return _async_view(self._limited_to(timeout), _key(key), sys.maxsize, rejection_timeout, is_key=True)

    # Hooks of the shared logic

    def _create_runtime(self) -> _AsyncRuntime:
        self._runtime, self._admission, self._locks = _AsyncRuntime(), _Admission(), _Locks()
        self._watches: weakref.WeakSet[AsyncWatch] = weakref.WeakSet()
        return self._runtime

    def _new_watch(
        self, prefix: str, after: str | None, values: bool, is_key: bool, heartbeat: float | timedelta | None = None
    ) -> AsyncWatch:
        if self._runtime.is_closed:
            raise _closed()
        watch = AsyncWatch(self, prefix, after, values, is_key, heartbeat)
        self._watches.add(watch)
        return watch

    def _new_lock_watch(self, key: str) -> AsyncWatch:
        return self._new_watch(key, None, values=False, is_key=True)

    async def _call(
        self,
        request: _Request,
        parse: Callable[[_Answer], Parsed],
        attempts: _Attempts | None = None,
        operation: Operation | None = None,
    ) -> Parsed:
        if self._cancelled_writes is not None:
            # A lock would be lost if its renewal waited behind other calls.
            return await super()._call(request, parse, attempts, operation)
        self._runtime.check()
        attempts = attempts or _Attempts(self._timeout)
        await self._admission.enter(request.is_write, attempts.last_start)
        try:
            return await super()._call(request, parse, attempts, operation)
        finally:
            self._admission.leave()
