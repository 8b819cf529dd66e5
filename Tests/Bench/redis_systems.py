"""The servers that the Redis protocol benchmarks compare."""

import os
import re

from harness import resp
from harness.ports import LOOPBACK, free_port
from harness.processes import Server
from redis_load import VALUE, call, checked
from servers import Cluster, Store, key_name

# The product's defaults, in place of the fixture's fast failure detection.
SETTINGS = {"heartbeat_ms": 500, "fail_after_ms": 3_000}
# Log rewrites are off, because they would run in the background of another system's measurement.
DURABLE = {"appendonly": "yes", "appendfsync": "always", "auto-aof-rewrite-percentage": 0, "save": ""}


def master(cluster: Cluster) -> tuple[str, int]:
    """The address that executes Redis commands without forwarding them."""
    if isinstance(cluster, Store):
        return LOOPBACK, cluster.cluster.redis(cluster.cluster.leader())[1]
    return LOOPBACK, cluster.ports[0]


class DurableValkey(Cluster):
    """A master and two replicas. All of them sync their log before they reply."""

    def __init__(self, folder: str, executable: str) -> None:
        super().__init__(folder)
        self.name = os.path.basename(executable)
        self.address, *self.replicas = [(LOOPBACK, free_port()) for _ in range(3)]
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

    def await_synced_replicas(self) -> None:
        """The replicas report their first sync seconds after they come online."""
        with resp.Connection(self.address) as connection:
            checked(connection.call("SET", key_name(0), VALUE))
            checked(connection.call("WAITAOF", 1, len(self.replicas), 0))

    def backlog(self) -> int:
        """The bytes that the slowest replica has not applied."""
        reports = (call(address, "INFO", "replication") for address in (self.address, *self.replicas))
        offsets = [int(re.findall(rb"master_repl_offset:(\d+)", text)[0]) for text in reports]
        return max(offsets) - min(offsets)
