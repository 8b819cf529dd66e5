"""Finds and deletes what a session's puts with an unknown outcome have written.

They returned no receipt, so their record is recognized by its value and by the time of its write, which is its expiry
minus the session's TTL.
"""

from __future__ import annotations

from typing import NamedTuple

from ._base_client import _BaseClient
from ._errors import Conflict, OutcomeUnknown
from ._expiry import _get_ttl
from ._keys import _delete, _get
from ._lock_claim import _now

_LATE_MARGIN = 0.05
"""A put's record can seem this many seconds later than the put's failure, because of latency and the nodes' clocks.

The failure is reported after twice this time, so that no write that follows the report is mistaken for the put.
"""
_EARLY_MARGIN = 0.005
"""How many seconds earlier than its request a put's record can seem, because of rounding and the nodes' clocks."""


class _StrayPut(NamedTuple):
    value_hash: int
    if_version: str
    """The version that the put was to replace."""
    sent_at: float
    failed_at: float

    def overlaps(self, earliest: float, latest: float) -> bool:
        """Whether the put can have been applied in this period."""
        return self.sent_at - _EARLY_MARGIN <= latest and earliest <= self.failed_at + _LATE_MARGIN


async def _delete_record(client: _BaseClient, key: str, puts: list[_StrayPut], ttl: float) -> bool:
    """Deletes the key if one of the puts wrote its record, and returns whether it did."""
    failure: OutcomeUnknown | None = None
    for _ in range(5):
        if (entry := await _get(client, key)) is None:
            return False
        similar = [put for put in puts if put.value_hash == hash(entry.value) and put.if_version != entry.version]
        asked_at = _now()
        if not similar or (expiry := await _get_ttl(client, key)) is None or expiry.ttl is None:
            return False
        earliest, latest = asked_at + expiry.ttl - ttl, _now() + expiry.ttl - ttl
        if not any(put.overlaps(earliest, latest) for put in similar):
            return False
        # After a slow response, the time of the write is too uncertain.
        if expiry.version != entry.version or not any(put.overlaps(latest, latest) for put in similar):
            continue
        try:
            await _delete(client, key, entry.version)
            return True
        except Conflict:
            continue  # A failover can change the version.
        except OutcomeUnknown as error:
            failure = error  # The condition makes it safe to repeat the delete.
    if failure is not None:
        raise failure
    return False
