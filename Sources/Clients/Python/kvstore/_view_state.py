"""The rules of a view: how a watch and a listing combine into one map.

A listing is not a snapshot, so it can have part of a transaction, or lack a key whose put is still in the stream. It is
therefore merged with the stream in a draft. The draft is published when a connection that was opened after the listing
has caught up. An older connection would not do, because its heartbeats can predate the listing.

An empty draft from another cluster does not replace the entries, because that cluster probably awaits a restore.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Iterable

from ._errors import Invalid
from ._topology import _slot
from ._types import Change, Entry
from ._validation import version_key

_KEY_OVERHEAD = 256
"""The bytes that each key adds to a view's size, so that the limit also bounds the number of keys."""


def _size(item: Entry | Change | None) -> int:
    return 0 if item is None else _KEY_OVERHEAD + len(item.key.encode()) + len(item.value or b"")


def _is_newer(item: Entry | Change, known: Entry | Change | None) -> bool:
    return known is None or version_key(item.version) > version_key(known.version)


def _cluster_id(position: str | None) -> bytes | None:
    """A position starts with a format byte and the eight bytes of the cluster ID, which are 12 characters of base64."""
    start = re.match(r"[A-Za-z0-9_-]{12}", position or "")
    return base64.urlsafe_b64decode(start[0])[1:] if start else None


class _Contents:
    def __init__(self, cluster_id: bytes | None = None) -> None:
        self.cluster_id = cluster_id
        self.entries: dict[str, Entry] = {}
        self.size = 0
        self.deleted: dict[str, Change] = {}
        """Deletions during the listing, whose pages may still have these keys."""
        self.disputed: set[str] = set()
        """The keys whose last event looked like a repeat, but is not reflected in the entries."""
        self.updates: dict[str, Entry | None] = {}
        """The updates that are being applied, so that a forked child can finish them."""

    def apply_updates(self) -> None:
        for key, entry in self.updates.items():
            if entry is None:
                self.entries.pop(key, None)
            else:
                self.entries[key] = entry
        self.updates = {}

    def reflects(self, change: Change, is_listing: bool) -> bool:
        known = self.entries.get(change.key) or self.deleted.get(change.key)
        return not _is_newer(change, known) or (known is None and change.kind != "put" and not is_listing)


class _ViewState:
    """Has no clock and does no I/O. Not thread-safe. Raises Invalid rather than exceed `max_bytes`."""

    def __init__(self, max_bytes: int) -> None:
        self.published = self._draft = _Contents()
        self.revision, self.is_current = 0, False
        self.listing: object | None = None
        """Identifies the listing that is needed, if any. A listing must start after this was set."""
        self.needs_reconnect = False
        self.awaits_restore = False
        """Whether the last heartbeat would have published a new cluster's empty draft."""
        self._max_bytes = max_bytes
        self._has_reset = False
        self._transaction: list[Change] = []
        self._transaction_size = 0
        self._streamed: dict[int, tuple[int, int, int]] = {}
        """The last version in each of the 16,384 slots. A slot's changes arrive in version order, so this detects
        repeats without remembering deleted keys."""

    def forked(self) -> _ViewState:
        """The state for a child process, which loads the keys again. The fork may have interrupted any method."""
        self.published.apply_updates()
        state = _ViewState(self._max_bytes)
        state.published, state.revision = self.published, self.revision + 1
        return state

    def disconnected(self) -> None:
        """The next connection repeats an unfinished transaction from its start."""
        self._take_transaction()
        self.needs_reconnect = False
        self._set_current(False)

    def reset(self, position: str | None = None) -> None:
        self._take_transaction()
        self._streamed, self._has_reset = {}, True
        self._start_draft(_cluster_id(position))

    def page(self, listing: object, entries: Iterable[Entry] | None) -> None:
        """None ends the listing."""
        if listing is not self.listing:
            return
        draft = self._draft
        if entries is None:
            self.listing, self.needs_reconnect, draft.deleted = None, True, {}
        else:
            self._merge([entry for entry in entries if _is_newer(entry, draft.deleted.get(entry.key))])

    def change(self, change: Change) -> None:
        self._transaction.append(change)
        self._transaction_size += _size(change)
        # A transaction may delete every key and write as many new ones.
        self._check(self._transaction_size // 2)
        if change.last:
            self._commit()

    def heartbeat(self, is_behind: bool) -> None:
        if self._draft.disputed and not is_behind:
            # The previous stream skipped changes, and broke before it could send its reset.
            self._start_draft()
        is_complete = not is_behind and self.listing is None and not self.needs_reconnect
        is_emptied = bool(self.published.entries) and not self._draft.entries
        is_replaced = self._has_reset and self._draft.cluster_id != self.published.cluster_id
        self.awaits_restore = is_complete and is_emptied and is_replaced
        if is_complete and not self.awaits_restore:
            self.published = self._draft
        self._set_current(self._has_reset and self.published is self._draft and not is_behind)

    def _start_draft(self, cluster_id: bytes | None = None) -> None:
        self._draft = _Contents(cluster_id or self._draft.cluster_id)
        self.listing, self.needs_reconnect = object(), False
        self._set_current(False)

    def _take_transaction(self) -> list[Change]:
        changes, self._transaction, self._transaction_size = self._transaction, [], 0
        return changes

    def _commit(self) -> None:
        fresh = []
        for change in self._take_transaction():
            slot, version = _slot(change.key.encode()), version_key(change.version)
            self._draft.disputed.discard(change.key)
            if self._has_reset and version > self._streamed.get(slot, ()):
                self._streamed[slot] = version
                fresh.append(change)
            elif self._has_reset and not self._draft.reflects(change, is_listing=self.listing is not None):
                self._draft.disputed.add(change.key)
        self._merge(fresh)
        if self.listing is not None:
            self._draft.deleted |= {change.key: change for change in fresh if change.kind != "put"}
        if (len(self._draft.deleted) + len(self._draft.disputed)) * _KEY_OVERHEAD > self._max_bytes:
            self._start_draft()  # A new listing cannot have the keys that were deleted so far.

    def _merge(self, items: Iterable[Entry | Change]) -> None:
        """Applies all items or none."""
        draft = self._draft
        updates = {item.key: _entry_of(item) for item in items if _is_newer(item, draft.entries.get(item.key))}
        size = draft.size + sum(_size(entry) - _size(draft.entries.get(key)) for key, entry in updates.items())
        self._check(size)
        draft.size = size
        if draft is self.published and any(entry or key in draft.entries for key, entry in updates.items()):
            self.revision += 1
        draft.updates = updates
        draft.apply_updates()

    def _check(self, size: int) -> None:
        if size > self._max_bytes:
            message = f"the view exceeds {self._max_bytes} bytes; use a longer prefix or raise max_bytes"
            raise Invalid(message, code="view_too_large")

    def _set_current(self, is_current: bool) -> None:
        self.revision += is_current != self.is_current
        self.is_current = is_current


def _entry_of(item: Entry | Change) -> Entry | None:
    if isinstance(item, Entry):
        return item
    return Entry(item.key, item.value or b"", item.version, item.expires_at) if item.kind == "put" else None
