"""The servers that the Redis protocol benchmarks compare."""

import contextlib

from harness.redis_servers import RedisCluster, ReferenceRedis
from harness.waiting import eventually
from redis_load import call
from servers import Store

# The product's defaults, in place of the fixture's fast failure detection.
SETTINGS = {"heartbeat_ms": 500, "fail_after_ms": 3_000}
DRAIN_SECONDS = 1_800


def store(folder, backend="lmdb"):
    return Store(f"{folder}/kv", backend, settings=SETTINGS, cluster_type=RedisCluster).running()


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
