"""The servers that the Redis protocol benchmarks compare."""

import contextlib
import re
import tempfile

from harness.http import request
from harness.program import executable
from harness.redis_servers import RedisCluster, ReferenceRedis
from harness.waiting import eventually
from redis_load import call

# The product's defaults, in place of the fixture's fast failure detection.
SETTINGS = {"partitions": 64, "heartbeat_ms": 500, "fail_after_ms": 3_000}
DRAIN_SECONDS = 1_800


@contextlib.contextmanager
def store(folder, backend="lmdb"):
    with (
        tempfile.TemporaryDirectory(dir=folder) as directory,
        RedisCluster(executable(), directory, backend=backend, settings=SETTINGS) as cluster,
    ):
        cluster.await_settled()
        yield cluster


def drain(cluster):
    """Waits until every node has flushed its write buffer to the backend."""

    def is_flushed(name):
        _, _, metrics = request(cluster.http[name], "GET", "/metrics")
        return re.search(rb"^kv_overlay_bytes 0$", metrics, re.MULTILINE)

    eventually(lambda: all(map(is_flushed, cluster.nodes)), "the write buffers are flushed", DRAIN_SECONDS)


@contextlib.contextmanager
def durable_redis(folder):
    """The address of a master with one replica. Both sync their log before they reply."""
    options = ("--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0")
    with (
        ReferenceRedis(f"{folder}/master", *options) as master,
        ReferenceRedis(f"{folder}/replica", *options) as replica,
    ):
        call(replica.address, "REPLICAOF", *master.address)
        eventually(lambda: b"state=online" in call(master.address, "INFO", "replication"), "the replica is online")
        yield master.address
