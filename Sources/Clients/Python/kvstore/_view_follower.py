"""Feeds a view from a watch and from listings, for both clients."""

from __future__ import annotations

import copy
import math
from time import monotonic

from ._base_client import _BaseClient
from ._errors import Invalid, StoreError, Unavailable
from ._events import _Event
from ._listing import _list_entries
from ._routing import _Attempts
from ._runtime import _Work
from ._types import Change, Reset
from ._view_state import _ViewState
from ._watcher import _Watcher

_SILENCE_SECONDS = 5.0
"""Shorter than that of a watch, because a view on a hung node claims to be current for this long."""


def _view_closed() -> Invalid:
    return Invalid("the view is closed, or belongs to the parent process; open a new one", code="view_closed")


class _Follower(_Watcher):
    """The watch continues during a listing. Otherwise a large, busy prefix would fall behind and reset forever."""

    def __init__(self, client: _BaseClient, prefix: str, max_bytes: int) -> None:
        if not isinstance(max_bytes, int) or max_bytes <= 0:
            raise Invalid("max_bytes must be a positive integer")
        super().__init__(client, prefix, None, values=True, is_key=False)
        self._runtime, self._prefix, self._silence = client._router.runtime, prefix, _SILENCE_SECONDS
        self._fields = {"Accept": "text/event-stream;progress=true"}
        self.state, self.changed = _ViewState(max_bytes), self._runtime.signal()
        self.error: StoreError | None = None
        self._delay = "the watch has not caught up"
        self._is_listing = False
        self._runtime.repair_after_fork(self)

    async def open(self) -> None:
        self._runtime.check()
        self._runtime.spawn(lambda: self._supervise(self._stream), "kvstore-view")
        if await self.wait(0, self._client._timeout) == 0:
            raise Unavailable(f"cannot load the view in time: {self._delay}; check the cluster or raise the timeout")

    async def wait(self, after: int, seconds: float) -> int:
        deadline = monotonic() + seconds
        with self.changed.lock:
            while self.error is None:
                if self.state.revision > after or monotonic() >= deadline:
                    return self.state.revision
                self._runtime.check()
                await self.changed.wait(min(deadline - monotonic(), 1.0))
            # A copy, because each raise would lengthen the traceback.
            raise copy.copy(self.error)

    def _stop(self, error: StoreError | None = None) -> None:
        with self.changed.lock:
            self.error = self.error or error or _view_closed()
            self._ending.set()
            self.state.disconnected()
            self.changed.notify_all()
            self._interrupt()

    def _after_fork(self) -> None:
        self._ending, self.changed = self._runtime.flag(), self._runtime.signal()
        # Closed first, because interrupting the inherited socket would break the parent's stream.
        self._disconnect()
        self._stop()

    async def _supervise(self, work: _Work) -> None:
        try:
            await work()
        except StoreError as error:
            self._stop(error)
        except BaseException:
            self._stop()
            raise

    # The watch

    async def _stream(self) -> None:
        try:
            while await self._read() is not None:
                pass  # `_take` has applied it.
        finally:
            self._disconnect()

    async def _read(self, deadline: float = math.inf) -> Change | Reset | None:
        return await self._next(deadline)

    def _take(self, event: _Event) -> Change | Reset | None:
        news = super()._take(event)
        with self.changed.lock:
            if self.error is not None:
                return news
            revision = self.state.revision
            if isinstance(news, Change):
                self.state.change(news)
            elif isinstance(news, Reset):
                self.state.reset()
            elif event.name == "heartbeat":
                self.state.heartbeat(event.is_behind())
            if self.state.revision != revision:
                self.changed.notify_all()
            if self.state.needs_reconnect:
                self._interrupt()  # The listing ended while this connection was being opened.
            if self.state.listing is not None and not self._is_listing:
                self._is_listing = True
                self._runtime.spawn(lambda: self._supervise(self._list), "kvstore-view-listing")
        return news

    def _interrupt(self) -> None:
        if self._connection is not None:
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
                if self.state.listing is None or self.error is not None:
                    self._is_listing = False
                    return
                if listing is not self.state.listing:
                    listing, pages = self.state.listing, _list_entries(self._client, {"prefix": self._prefix}, None)
            try:
                page = await pages.next_page()
            except Unavailable as error:
                self._delay = str(error)
                await attempts.pause(self._runtime, self._ending)
                continue
            with self.changed.lock:
                self.state.page(listing, page)
                if self.state.needs_reconnect:
                    self._interrupt()
