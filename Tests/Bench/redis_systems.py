"""The servers that the Redis protocol benchmarks compare."""

import os
import re

from harness.ports import LOOPBACK, free_port
from harness.processes import Server
from harness.redis_servers import RedisCluster
from redis_load import call
from servers import Cluster, Store

# The product's defaults, in place of the fixture's fast failure detection.
SETTINGS = {"heartbeat_ms": 500, "fail_after_ms": 3_000}
DRAIN_SECONDS = 1_800
# Log rewrites are off, because they would run in the background of another system's measurement.
DURABLE = {"appendonly": "yes", "appendfsync": "always", "auto-aof-rewrite-percentage": 0, "save": ""}


def store(folder, backend="lmdb", binary=None, name="kv"):
    return Store(f"{folder}/{name}", backend, settings=SETTINGS, binary=binary, cluster_type=RedisCluster).running()


class DurableRedis(Cluster):
    """A Redis or Valkey master and its replicas. All of them sync their log before they reply."""

    kind = "redis"

    def __init__(self, folder: str, executable: str = "redis-server", replicas: int = 1) -> None:
        super().__init__(folder)
        self.name = os.path.basename(executable)
        self.address, *self.replicas = [(LOOPBACK, free_port()) for _ in range(1 + replicas)]
        self.ports = [self.address[1]]
        for host, port in (self.address, *self.replicas):
            data = f"{folder}/{port}"
            os.mkdir(data)
            settings = DURABLE | {"bind": host, "port": port, "dir": data, "repl-diskless-sync-delay": 0}
            command = [executable, *(word for name, value in settings.items() for word in (f"--{name}", str(value)))]
            if (host, port) != self.address:
                command += ["--replicaof", *map(str, self.address)]
            self.servers.append(Server(f"{self.name}-{port}", command, f"{data}.log"))

    def find_problem(self) -> str | None:
        if call(self.address, "INFO", "replication").count(b"state=online") != len(self.replicas):
            return "a replica is not online"
        # A replica rewrites its log after the initial sync.
        rewrites = (re.search(rb"aof_rewrite_(in_progress|scheduled):1", call(one, "INFO")) for one in self.replicas)
        return "a replica is rewriting its log" if any(rewrites) else None

    def backlog(self) -> int:
        """The bytes that the slowest replica has not applied."""
        reports = (call(address, "INFO", "replication") for address in (self.address, *self.replicas))
        offsets = [int(re.findall(rb"master_repl_offset:(\d+)", text)[0]) for text in reports]
        return max(offsets) - min(offsets)
