"""Keeps views working under uWSGI.

It forks without Python's hooks, so a worker's view starts to load only when it is first read. Without `enable-threads`,
it also holds the interpreter's lock between requests, so background threads run only while a request gives them time.
"""

from __future__ import annotations

import math
import os
import sys
import threading
import time
from collections.abc import Callable

_CATCH_UP_SECONDS = 1.0
"""How long a read may wait for its view to become current."""
_OUTAGE_SECONDS = 4.0
"""After such a wait has failed, reads do not wait for this long."""
_YIELD_SECONDS, _YIELD_INTERVAL = 0.002, 0.1


def _lacks_threads() -> bool:
    return not getattr(sys.modules.get("uwsgi"), "has_threads", True)


def _forbids_threads() -> bool:
    """Whether this is a master without threads. A worker hangs if it is forked while a thread waits to run."""
    return _lacks_threads() and sys.modules["uwsgi"].masterpid() == os.getpid()


def _join_threads() -> None:
    deadline = time.monotonic() + 5
    for thread in threading.enumerate():
        if thread.name.startswith("kvstore-"):
            thread.join(max(0, deadline - time.monotonic()))


class _Pacer:
    """Lends the time of a view's readers to its thread."""

    def __init__(self) -> None:
        self._lacks_threads = _lacks_threads()
        self._is_first_read = "uwsgi" in sys.modules
        self._yield_at = self._wait_at = -math.inf

    def before_read(self, is_settled: Callable[[], bool]) -> None:
        if not (self._lacks_threads or self._is_first_read) or (now := time.monotonic()) < self._yield_at:
            return
        time.sleep(_YIELD_SECONDS)
        while now >= self._wait_at and not is_settled():
            if time.monotonic() >= now + _CATCH_UP_SECONDS:
                self._wait_at = time.monotonic() + _OUTAGE_SECONDS
            time.sleep(_YIELD_SECONDS)
        self._is_first_read, self._yield_at = False, time.monotonic() + _YIELD_INTERVAL
