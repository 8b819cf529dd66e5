"""The public sessions of both clients."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Iterator, Mapping
from datetime import timedelta

from ._async_lock import _await_release, _Locks
from ._base_client import _BaseClient
from ._runtime import _run
from ._session_keeper import _Keeper, _Key
from ._session_state import LossReason


class Session(_Keeper):
    """Keys that a background thread renews. It is thread-safe. A forked child does not hold them."""

    def put(self, key: str | bytes, value: bytes) -> None:
        """Durably writes a value of up to 64 KiB with the session's TTL, replacing any value, and keeps the key alive.

        An earlier put that was delayed cannot replace this one.

        Raises:
            NotApplied: the write was not applied before the client's timeout.
            OutcomeUnknown: the write may have been applied. If so, it is not renewed. Put the key again.
            Invalid: the session has ended, or would exceed 1,000 keys, including lost ones.
            Refused, NotThisStore
        """
        _run(self._put({key: value}))

    def put_all(self, values: Mapping[_Key, bytes]) -> None:
        """Like `put`, with one request per MiB. It is not atomic: after an error, the written keys stay held."""
        _run(self._put(values))

    def delete(self, key: str | bytes) -> None:
        """Durably deletes a key of this session, unless another writer has replaced it. Ignores other keys.

        Errors are those of `Client.delete`. The key leaves the session even after an error, and then expires.
        It also deletes the value of a put with an unknown outcome. If such a put has not arrived yet, it can still
        create the key for one TTL, which is logged.
        """
        _run(self._delete(key))

    def wait_lost(self, timeout: float | timedelta | None = None) -> dict[str, LossReason]:
        """Blocks until a key is lost, the session ends or `timeout` seconds have passed, and returns `lost`."""
        return _run(self._wait_lost(timeout))


class AsyncSession(_Keeper):
    """Keys that a background task renews. Blocking the event loop stops the renewals."""

    async def put(self, key: str | bytes, value: bytes) -> None:
        """Writes a key and keeps it alive. See `Session.put`. A cancelled put has an unknown outcome."""
        await self._put({key: value})

    async def put_all(self, values: Mapping[_Key, bytes]) -> None:
        """Like `put`, for many keys. See `Session.put_all`."""
        await self._put(values)

    async def delete(self, key: str | bytes) -> None:
        """Deletes a key of this session. See `Session.delete`."""
        await self._delete(key)

    async def wait_lost(self, timeout: float | timedelta | None = None) -> dict[str, LossReason]:
        """Waits until a key is lost, the session ends or `timeout` seconds have passed, and returns `lost`."""
        return await self._wait_lost(timeout)


@contextlib.contextmanager
def _session(client: _BaseClient, ttl: float | timedelta) -> Iterator[Session]:
    session = Session(client, ttl)
    try:
        yield session
    finally:
        _run(session._leave())


@contextlib.asynccontextmanager
async def _async_session(client: _BaseClient, locks: _Locks, ttl: float | timedelta) -> AsyncIterator[AsyncSession]:
    session, error = AsyncSession(client, ttl), None
    try:
        yield session
    except BaseException as raised:
        error = raised
        raise
    finally:
        # Like a lock's release, the deletes survive a cancellation, and closing the client waits for them.
        await _await_release(locks._detach(session._leave()), error)
