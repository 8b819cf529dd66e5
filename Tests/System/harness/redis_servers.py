"""Clusters with Redis listeners, the reference redis-server, and the client libraries' Python environment."""

import os
import sys
import urllib.parse

from . import processes, resp
from .cluster import Cluster
from .configuration import FAST_DETECTION
from .ports import free_address, host_port
from .program import ROOT
from .waiting import await_ready, eventually

CLIENTS = os.path.join(ROOT, ".build", "redis-clients")


def enter_client_environment(group="default"):
    """Restarts this script with the Python that has the packages of `.ci/install-redis-clients`."""
    if not os.path.exists(os.path.join(CLIENTS, f"installed-{group}")):
        sys.exit(f"The Redis clients are not installed. Run: .ci/install-redis-clients {group.removeprefix('default')}")
    if os.path.realpath(sys.prefix) != os.path.realpath(CLIENTS):
        python = os.path.join(CLIENTS, "bin", "python")
        os.execv(python, [python, "-B", *sys.argv])


class RedisCluster(Cluster):
    """Every node has a listener for each of `databases`. Methods use the first database unless given another.

    `listener` goes into each listener's settings, and `environment` into each node's environment. Killed nodes keep
    their partitions, because tests restart them."""

    def __init__(
        self,
        executable,
        folder,
        nodes=3,
        backend="lmdb",
        settings=None,
        extra=lambda name: {},
        databases=("redis",),
        listener=None,
        environment=None,
    ):
        self.database, self.listeners = databases[0], {}

        def with_listeners(name):
            if name not in self.nodes:
                return extra(name)
            self.listeners[name] = {database: free_address() for database in databases}
            listeners = [
                {"listen": host_port(address), "database": database, "timeout_ms": 60_000} | (listener or {})
                for database, address in self.listeners[name].items()
            ]
            return {"redis": listeners} | extra(name)

        settings = FAST_DETECTION | {"replace_after_ms": 600_000} | (settings or {})
        super().__init__(executable, folder, nodes, backend, settings, with_listeners)
        for name in self.nodes:
            self.servers[name].environment |= environment or {}

    def redis(self, name=None, database=None):
        """The address of a node's listener; by default the first node's."""
        return self.listeners[name or self.nodes[0]][database or self.database]

    def leader(self, database=None):
        """The running node that leads the database's partition, according to the controller. Waits for an election."""
        path = "/map?key=" + urllib.parse.quote(f"{{{database or self.database}}}!root")

        def find():
            name = self.ask(path)["leader"]
            return name if name and self.servers[name].runs and not self.servers[name].is_paused else None

        return eventually(find, "the database has a leader")

    def followers(self, database=None):
        leader = self.leader(database)
        return [name for name in self.nodes if name != leader]


class ReferenceRedis:
    """Debian's redis-server, without persistence unless `options` enable it. A context manager, like `Cluster`."""

    def __init__(self, folder, *options):
        os.makedirs(folder, exist_ok=True)
        self.address = free_address()
        host, port = self.address
        command = ["redis-server", "--bind", host, "--port", str(port), "--dir", str(folder), "--save", "", *options]
        self.server = processes.Server("redis-server", command, os.path.join(folder, f"redis-{port}.log"))

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.server.kill()

    def start(self):
        self.server.start()
        await_ready([self.server], self._find_problem, 60)

    def _find_problem(self):
        with resp.Connection(self.address) as connection:
            reply = connection.call("PING")
        return None if reply == "PONG" else str(reply)
