"""The public views of both clients."""

from __future__ import annotations

import contextlib
import math
import sys
import threading
from collections.abc import AsyncIterator, ItemsView, Iterator, KeysView, Mapping, ValuesView
from datetime import timedelta

from ._base_client import _BaseClient
from ._errors import StoreError
from ._runtime import _run
from ._types import Entry
from ._validation import _seconds
from ._view_follower import _Follower
from ._view_state import _ViewState


class _Keys(KeysView[str]):
    """Makes `dict(view)` and `{**view}` copy one state.

    They iterate over `keys()`, and then look up each key, all within one instruction of the caller. The lookups of that
    instruction therefore use the same snapshot as the iteration. Any other lookup gets the current state.
    """

    def __init__(self, view: _BaseView) -> None:
        super().__init__(view)
        self._view = view

    def __iter__(self) -> Iterator[str]:
        entries = self._view.snapshot()
        self._view._copying.pinned = (_callers_instruction(), entries)
        return iter(entries)


def _callers_instruction() -> tuple[int, int, int] | None:
    frame = sys._getframe(1).f_back
    return None if frame is None else (id(frame), id(frame.f_code), frame.f_lasti)


class _Copying(threading.local):
    pinned: tuple[object, dict[str, Entry]] | None = None


class _BaseView(Mapping[str, Entry]):
    def __init__(self, follower: _Follower) -> None:
        """Not for applications; use the client's `view`."""
        self._source, self._copying = follower, _Copying()

    @property
    def _follower(self) -> _Follower:
        self._source.prepare_read()
        return self._source

    @property
    def _state(self) -> _ViewState:
        return self._source.state

    @property
    def is_current(self) -> bool:
        """Whether the view is connected and has caught up.

        It takes up to 5 s to notice a hung node, or a background thread or task that does not run.

        Even a current view trails the cluster, so it may lack a write that has just been acknowledged.
        """
        return self._follower.is_current

    @property
    def revision(self) -> int:
        """A local counter, from 1, that increases when the entries or `is_current` change."""
        return self._follower.state.revision

    @property
    def error(self) -> StoreError | None:
        """Why the view has stopped permanently, or None. An outage does not stop it."""
        return self._follower.error

    @property
    def last_error(self) -> StoreError | None:
        """The latest error since the view was last current, or None. It does not mean that the view has stopped."""
        return self._follower.health.last_error

    def snapshot(self) -> dict[str, Entry]:
        """A copy of the entries, in no particular order. Separate lookups could straddle a transaction."""
        with self._follower.changed.lock:
            return dict(self._state.published.entries)

    def keys(self) -> KeysView[str]:
        """The current keys. Each iteration uses a `snapshot`."""
        return _Keys(self)

    def items(self) -> ItemsView[str, Entry]:
        """The items of a `snapshot`."""
        return self.snapshot().items()

    def values(self) -> ValuesView[Entry]:
        """The entries of a `snapshot`."""
        return self.snapshot().values()

    def __iter__(self) -> Iterator[str]:
        return iter(self.snapshot())

    def __getitem__(self, key: str) -> Entry:
        if (pinned := self._copying.pinned) is not None:
            if pinned[0] == _callers_instruction():
                return pinned[1][key]
            self._copying.pinned = None
        with self._follower.changed.lock:
            return self._state.published.entries[key]

    def __len__(self) -> int:
        with self._follower.changed.lock:
            return len(self._state.published.entries)

    async def _wait_changed(self, after: int, timeout: float | timedelta | None) -> int:
        return await self._follower.wait(after, math.inf if timeout is None else _seconds(timeout, "timeout"))


class View(_BaseView):
    """A thread-safe, read-only map from full keys to entries, which a background thread updates.

    Reading it sends no request and never fails. A session's renewals are silent, so the `version` and `expires_at` of
    its keys are out of date. A forked child loads the view again, and has its parent's last state until then.
    Under uWSGI, a read can wait up to 1 s for the view to catch up.

    It logs a warning to the logger `kvstore` when it has not been current for 2 s, and when it recovers.
    """

    def wait_changed(self, after: int, timeout: float | timedelta | None = None) -> int:
        """Blocks until `revision` exceeds `after`, or for `timeout` seconds, and returns `revision`.

        Raises:
            Invalid: the view is closed (code `view_closed`) or has exceeded its size limit (`view_too_large`).
            Refused: its token has been rejected for `rejection_timeout`.
        """
        return _run(self._wait_changed(after, timeout))


class AsyncView(_BaseView):
    """A read-only map from full keys to entries, which a background task updates. See `View`.

    In a forked child, the view is closed.
    """

    async def wait_changed(self, after: int, timeout: float | timedelta | None = None) -> int:
        """Waits until `revision` exceeds `after`, and returns it. See `View.wait_changed`."""
        return await self._wait_changed(after, timeout)


@contextlib.contextmanager
def _view(
    client: _BaseClient, prefix: str, max_bytes: int, rejection_timeout: float | timedelta, is_key: bool = False
) -> Iterator[View]:
    follower = _Follower(client, prefix, max_bytes, rejection_timeout, is_key)
    is_exiting = sys.is_finalizing
    try:
        _run(follower.open())
        yield View(follower)
    finally:
        # A view that was never closed ends with the interpreter, whose modules may be gone by then.
        if not is_exiting():
            follower._stop()


@contextlib.asynccontextmanager
async def _async_view(
    client: _BaseClient, prefix: str, max_bytes: int, rejection_timeout: float | timedelta, is_key: bool = False
) -> AsyncIterator[AsyncView]:
    follower = _Follower(client, prefix, max_bytes, rejection_timeout, is_key)
    try:
        await follower.open()
        yield AsyncView(follower)
    finally:
        follower._stop()
