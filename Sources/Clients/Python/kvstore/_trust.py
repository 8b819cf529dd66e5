"""The CAs that a client trusts."""

from __future__ import annotations

import logging
import os
import ssl

_Stamp = tuple[int, int, int, int]


class _Trust:
    """Follows a CA file, or uses the system's trust store. Thread-safe without a lock, so a fork needs no repair."""

    def __init__(self, path: str | None) -> None:
        self._path = path
        self._loaded: tuple[_Stamp | None, ssl.SSLContext] | None = None
        self._is_failing = False

    def context(self) -> ssl.SSLContext:
        """Returns a verifying context for the latest usable file. Blocks on the disk.

        Raises OSError if the file has never been usable.
        """
        loaded = self._loaded
        try:
            # The stamp comes first, so that a file that changes during the load is loaded again next time.
            stamp = None if self._path is None else _stamp(self._path)
            if loaded is None or loaded[0] != stamp:
                loaded = self._loaded = stamp, ssl.create_default_context(cafile=self._path)
            self._is_failing = False
        except OSError as error:
            if loaded is None:
                raise
            # A file that is being replaced can be missing or incomplete.
            if not self._is_failing:
                self._is_failing = True
                message = "cannot reload the CA file %s, so its previous content stays in use: %s"
                logging.getLogger("kvstore").warning(message, self._path, error)
        return loaded[1]


def _stamp(path: str) -> _Stamp:
    status = os.stat(path)
    return status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns
