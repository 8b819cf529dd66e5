"""Feeds a view from a watch and from listings, for both clients."""

from __future__ import annotations

import copy
import logging
import math
from collections.abc import Awaitable, Callable
from datetime import timedelta
from time import monotonic

from . import _fork
from ._base_client import _BaseClient
from ._blocking_runtime import _BlockingRuntime
from ._errors import Invalid, NotThisStore, StoreError, Unavailable, _reason
from ._events import _Event
from ._keys import _get
from ._listing import _list_entries
from ._lock_claim import _now
from ._routing import _Address, _Attempts
from ._runtime import _Work
from ._types import Change, Entry, Reset
from ._uwsgi import _forbids_threads, _join_threads, _Pacer
from ._validation import _seconds
from ._view_health import _ViewHealth
from ._view_state import _ViewState
from ._watcher import _Watcher

_SILENCE_SECONDS = 5.0
"""Shorter than that of a watch, because a view on a hung node claims to be current for this long."""


def _view_closed(reason: str = "is closed") -> Invalid:
    return Invalid(f"the view {reason}; open a new one", code="view_closed")


class _Follower(_Watcher):
    """The watch continues during a listing. Otherwise a large, busy prefix would fall behind and reset forever."""

    def __init__(
        self, client: _BaseClient, prefix: str, max_bytes: int, rejection_timeout: float | timedelta, is_key: bool
    ) -> None:
        if not isinstance(max_bytes, int) or max_bytes <= 0:
            raise Invalid("max_bytes must be a positive integer")
        super().__init__(client, prefix, None, values=True, is_key=is_key)
        self._runtime, self._prefix, self._silence = client._router.runtime, prefix, _SILENCE_SECONDS
        self._fields = {"Accept": "text/event-stream;progress=true"}
        self.state, self.changed = _ViewState(max_bytes), self._runtime.signal()
        self.health = _ViewHealth(_seconds(rejection_timeout, "rejection_timeout"))
        self.error: StoreError | None = None
        self._is_key, self._is_listing, self._is_interrupted = is_key, False, False
        self._heard_at = -math.inf
        """When the stream was opened, or last delivered an event without a long silence before it."""
        self._pacer = _Pacer() if isinstance(self._runtime, _BlockingRuntime) else None
        _fork.register(self)

    @property
    def is_current(self) -> bool:
        """Readers check the silence themselves, because the thread or task that would notice it may not be running."""
        return self._has_heard_recently() and self.state.is_current

    def _has_heard_recently(self) -> bool:
        return _now() - self._heard_at < self._silence

    def prepare_read(self) -> None:
        _fork.repair()
        if self._pacer is not None:
            self._pacer.before_read(lambda: self.is_current or self._ending.is_set())

    async def open(self) -> None:
        self._runtime.check()
        self._spawn_stream()
        if await self.wait(0, self._client._timeout) == 0:
            delay = self.health.last_error or "the watch has not caught up"
            raise Unavailable(f"cannot load the view in time: {delay}; check the cluster or raise the timeout")
        if self._pacer is not None and _forbids_threads():
            self._pause()
            _join_threads()

    async def wait(self, after: int, seconds: float) -> int:
        deadline = monotonic() + seconds
        with self.changed.lock:
            while self.error is None:
                if self.state.revision > after or monotonic() >= deadline:
                    return self.state.revision
                if self._ending.is_set():
                    raise Invalid("a view cannot wait in uWSGI's master without threads; set enable-threads")
                self._runtime.check()
                await self.changed.wait(min(deadline - monotonic(), 1.0))
            # A copy, because each raise would lengthen the traceback.
            raise copy.copy(self.error)

    def _stop(self, error: StoreError | None = None) -> None:
        _fork.repair()
        with self.changed.lock:
            self.error = self.error or error or _view_closed()
            self._pause()

    def _pause(self) -> None:
        """Ends the watch. A forked child starts it again, unless the view has an error."""
        with self.changed.lock:
            self._ending.set()
            self.state.disconnected()
            self.changed.notify_all()
            self._interrupt()

    def _after_fork(self) -> None:
        if not isinstance(self._runtime, _BlockingRuntime):
            # The child shares the event loop's selector with its parent, so it must not touch the connection.
            self.error = self.error or _view_closed("belongs to the parent process")
            self.state, self._connection = self.state.forked(), None
            return
        self._ending, self.changed = self._runtime.flag(), self._runtime.signal()
        self._pacer = _Pacer()
        self.state, self._is_listing, self._position, self._reached = self.state.forked(), False, None, None
        # Closed, because interrupting the inherited socket would break the parent's stream.
        self._disconnect()
        if self.error is None:
            _fork.after_repairs(self._spawn_stream)

    async def _supervise(self, work: _Work) -> None:
        try:
            await work()
        except BaseException:
            self._stop()
            raise

    def _note_failure(self, error: Exception) -> None:
        if self._is_interrupted and isinstance(error, OSError):
            self._is_interrupted = False
            return
        error = error if isinstance(error, StoreError) else Unavailable(f"the watch failed: {_reason(error)}")
        with self.changed.lock:
            # A copy has no traceback, which would keep the frames alive.
            is_final = self.error is None and self.health.is_final(copy.copy(error), monotonic())
        if is_final:
            if self.health.is_loaded:
                self._log(f"has ended: {error!r}")
            self._stop(error)
        self._log_health()

    def _log_health(self) -> None:
        with self.changed.lock:
            news = self.health.news(self.state.is_current, monotonic()) if self.error is None else None
        if news is not None:
            self._log(news)

    def _log(self, news: str) -> None:
        logging.getLogger("kvstore").warning("the view of %r %s", self._prefix, news)

    # The watch

    def _spawn_stream(self) -> None:
        try:
            self._runtime.spawn(lambda: self._supervise(self._stream), "kvstore-view")
        except RuntimeError:
            self._stop()
            raise

    async def _stream(self) -> None:
        attempts = _Attempts(self._client._timeout)
        try:
            while not self._ending.is_set():
                try:
                    await self._read()  # `_take` applies the result.
                    attempts.succeeded()
                except StoreError as error:
                    self._note_failure(error)
                    await attempts.pause(self._runtime, self._ending)
        finally:
            self._disconnect()

    async def _read(self, deadline: float = math.inf) -> Change | Reset | None:
        return await self._next(deadline)

    async def _connect(self, attempts: _Attempts) -> None:
        await super()._connect(attempts)
        self._heard_at = _now()

    def _report(self, address: _Address, error: StoreError) -> None:
        self._client._router.avoid(address, error)

    def _take(self, event: _Event) -> Change | Reset | None:
        news = super()._take(event)
        with self.changed.lock:
            if self.error is not None:
                return news
            revision = self.state.revision
            if isinstance(news, Change):
                self.state.change(news)
            elif isinstance(news, Reset):
                self.state.reset(self._reached)
            elif event.name == "heartbeat":
                self.state.heartbeat(event.is_behind())
                if self.state.awaits_restore:
                    self.health.note_new_cluster()
            if self.state.revision != revision:
                self.changed.notify_all()
            if self.state.needs_reconnect:
                self._interrupt()  # The listing ended while this connection was being opened.
            elif self._has_heard_recently():
                self._heard_at = _now()
            elif event.name == "heartbeat":
                self._interrupt()  # It may have waited in a buffer, so only a new stream can prove anything.
            if self.state.listing is not None and not self._is_listing:
                self._is_listing = True
                self._runtime.spawn(lambda: self._supervise(self._list), "kvstore-view-listing")
        if not isinstance(news, Change):
            self._log_health()
        return news

    def _interrupt(self) -> None:
        if self._connection is not None:
            self._is_interrupted = True
            self._connection.interrupt()

    def _disconnect(self) -> None:
        with self.changed.lock:
            super()._disconnect()
            self.state.disconnected()
            self.changed.notify_all()

    # Listings

    async def _list(self) -> None:
        attempts, listing = _Attempts(self._client._timeout), None
        while True:
            with self.changed.lock:
                if self.state.listing is None or self._ending.is_set():
                    self._is_listing = False
                    return
                if listing is not self.state.listing:
                    listing, next_page = self.state.listing, self._pages()
            try:
                page = await next_page()
                with self.changed.lock:
                    self.state.page(listing, page)
                    if self.state.needs_reconnect:
                        self._interrupt()
            except StoreError as error:
                self._note_failure(error)
                if isinstance(error, NotThisStore):
                    listing = None  # The cursor may be unusable.
                await attempts.pause(self._runtime, self._ending)

    def _pages(self) -> Callable[[], Awaitable[list[Entry] | None]]:
        """A function that returns the next page, and None after the last."""
        if not self._is_key:
            return _list_entries(self._client, {"prefix": self._prefix}, None).next_page
        is_read = False

        async def read() -> list[Entry] | None:
            nonlocal is_read
            if is_read:
                return None
            entry, is_read = await _get(self._client, self._prefix), True
            return [entry] if entry else []

        return read
