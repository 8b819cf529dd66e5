"""Filling a small disk that a running node uses."""

import os
import shutil

STEP = 1 << 20


def fill_disk(disk, leave):
    """Grows the file `filler` in the directory `disk` until at most `leave` bytes are free.

    It works in steps, because the node may allocate space meanwhile, and a single allocation would then fail."""
    with open(disk / "filler", "wb") as filler:
        size = 0
        while (excess := min(shutil.disk_usage(disk).free - leave, STEP)) > 0:
            os.posix_fallocate(filler.fileno(), size, excess)
            size += excess
