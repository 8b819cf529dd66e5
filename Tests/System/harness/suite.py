"""Runs a directory of unittest modules that share one cluster."""

import functools
import signal
import sys
import tempfile
import unittest

from .cluster import Cluster
from .configuration import FAST_DETECTION
from .processes import end_all
from .program import executable

_directory = tempfile.TemporaryDirectory(prefix="kv-test-")


@functools.cache
def shared_cluster():
    """Three nodes. A test that stops one must restart it."""
    cluster = Cluster(executable(build=False), _directory.name, settings=FAST_DETECTION | {"replace_after_ms": 600_000})
    cluster.start()
    return cluster


def main(directory):
    # unittest would report a SystemExit as one test's error, and run the next test.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    try:
        unittest.main(None, argv=[sys.argv[0], "discover", "-s", str(directory), *sys.argv[1:]])
    finally:
        end_all()
        _directory.cleanup()
