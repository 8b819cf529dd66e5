"""Iterates over a listing with `async for`."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterator

from ._listing import _Listing
from ._protocol import Parsed


class _AsyncListing(AsyncIterator[Parsed]):
    """Not an async generator, because a cancelled generator would end as if the listing were complete."""

    def __init__(self, listing: _Listing[Parsed]) -> None:
        self._listing, self._fetching = listing, asyncio.Lock()
        self._page: deque[Parsed] = deque()

    async def __anext__(self) -> Parsed:
        if not self._page:
            async with self._fetching:
                while not self._page:
                    if (page := await self._listing.next_page()) is None:
                        raise StopAsyncIteration
                    self._page.extend(page)
        return self._page.popleft()
