"""The cluster that the tests of one suite share."""

import functools
import tempfile

from .cluster import Cluster
from .configuration import FAST_DETECTION
from .program import executable

_directory = tempfile.TemporaryDirectory(prefix="kv-test-")


@functools.cache
def shared_cluster():
    """Three nodes. A test that stops one must restart it."""
    cluster = Cluster(executable(build=False), _directory.name, settings=FAST_DETECTION | {"replace_after_ms": 600_000})
    cluster.start()
    return cluster
