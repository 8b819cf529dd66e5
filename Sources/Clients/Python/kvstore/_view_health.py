"""Decides when a view's errors are logged, and which of them end it."""

from __future__ import annotations

import math

from ._errors import Refused, StoreError, Unavailable

_QUIET_SECONDS = 2.0
"""Shorter interruptions, such as a reconnect, are not logged."""
_REJECTION_GAP_SECONDS = 60.0
"""After a longer pause between rejections, it is not known that the token has been invalid all that time."""
_NEW_CLUSTER = "new_cluster"


class _ViewHealth:
    """Has no clock and does no I/O. Not thread-safe."""

    def __init__(self, rejection_seconds: float) -> None:
        self.last_error: StoreError | None = None
        """The latest error since the view was last current."""
        self.is_loaded = False
        self._rejection_seconds = rejection_seconds
        self._first_rejection = self._last_rejection = -math.inf
        self._behind_since = math.inf
        self._logged: set[type | str] = set()

    def is_final(self, error: StoreError, now: float) -> bool:
        """Records an error, and returns whether it ends the view.

        Only the first load fails fast, because its errors are probably the caller's mistake. Later, one server's
        response says little about the other servers, or about the next minute.
        """
        self.last_error = error
        if error.code == "view_too_large" or not (self.is_loaded or isinstance(error, Unavailable)):
            return True
        if not isinstance(error, Refused):
            return False
        if now - self._last_rejection > _REJECTION_GAP_SECONDS:
            self._first_rejection = now
        self._last_rejection = now
        return now - self._first_rejection >= self._rejection_seconds

    def note_new_cluster(self) -> None:
        message = (
            "a new cluster has replaced the old one, and has none of the view's keys; "
            "restore them, or restart the view to accept that they are gone"
        )
        self.last_error, self._last_rejection = Unavailable(message, code=_NEW_CLUSTER), -math.inf

    def news(self, is_current: bool, now: float) -> str | None:
        """What to log: that the view is behind, once for each class of error, or that it has recovered."""
        if is_current:
            was_logged, self._logged = bool(self._logged), set()
            self.is_loaded, self.last_error, self._last_rejection, self._behind_since = True, None, -math.inf, math.inf
            return "is current again" if was_logged else None
        self._behind_since = min(self._behind_since, now)
        # A new cluster follows an outage, but needs a different remedy.
        cause = _NEW_CLUSTER if self.last_error and self.last_error.code == _NEW_CLUSTER else type(self.last_error)
        if not self.is_loaded or now < self._behind_since + _QUIET_SECONDS or cause in self._logged:
            return None
        self._logged |= {type(None), cause}
        return f"is not current, and keeps trying: {self.last_error!r}" if self.last_error else "has not caught up"
