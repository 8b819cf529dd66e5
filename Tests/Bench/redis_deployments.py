"""This store and Redis with Sentinel, each on three hosts of a private network."""

import os
import pathlib

from harness import configuration
from harness.configuration import CONTROLLER
from harness.ports import host_port
from harness.processes import Server
from redis_load import call
from servers import Cluster, Store

HOSTS = configuration.node_names(3)
NAME = "jobs"
PORT, SENTINEL_PORT = 6379, 26379

REDIS = ["protected-mode no", 'save ""', "appendonly yes", "appendfsync always", "repl-diskless-sync-delay 0"]
MIN_REPLICAS = ["min-replicas-to-write 1", "min-replicas-max-lag 1"]
SENTINEL = [f"sentinel down-after-milliseconds {NAME} 1000", f"sentinel failover-timeout {NAME} 3000"]


def fields(reply):
    return dict(zip(reply[::2], reply[1::2], strict=True))


def store(net, folder):
    """Three lmdb nodes with default settings. The controller has a fourth host."""

    def listener(name):
        address = host_port((net.addresses[name], PORT))
        return {} if name == CONTROLLER else {"redis": [{"listen": address, "database": NAME}]}

    return Store(folder, settings={"allow_insecure_network": True}, extra=listener, network=net)


class SentinelRedis(Cluster):
    """Each host has a server and a sentinel. The quorum is two."""

    def __init__(self, net, folder, settings=()):
        super().__init__(folder)
        self.net = net
        master = f"{net.addresses[HOSTS[0]]} {PORT}"
        for host in HOSTS:
            role = [] if host == HOSTS[0] else [f"replicaof {master}"]
            self.add(host, host, folder, [f"port {PORT}", *REDIS, *settings, *role])
            monitor = [f"port {SENTINEL_PORT}", f"sentinel monitor {NAME} {master} 2", *SENTINEL]
            self.add(f"sentinel-{host}", host, folder, monitor, "--sentinel")
        self.members = [server for server in self.servers if server.name in HOSTS]

    def add(self, name, host, folder, lines, *flags):
        directory = f"{folder}/{name}"
        os.mkdir(directory)
        path = pathlib.Path(directory, "redis.conf")
        path.write_text("\n".join([f"bind {self.net.addresses[host]}", f"dir {directory}", *lines, ""]))
        command = ["redis-server", str(path), *flags]
        self.servers.append(Server(name, command, f"{directory}.log", namespace=self.net.namespace(host)))

    def leader_of(self, key):
        """The master that all sentinels name, or None."""
        masters = {self.ask_sentinel(host, "master")[b"ip"].decode() for host in HOSTS}
        return next((host for host in HOSTS if masters == {self.net.addresses[host]}), None)

    def ask_sentinel(self, host, query):
        return fields(call((self.net.addresses[host], SENTINEL_PORT), "SENTINEL", query, NAME))

    def find_problem(self):
        for host in HOSTS:
            view = self.ask_sentinel(host, "master")
            if (view[b"flags"], view[b"num-slaves"], view[b"num-other-sentinels"]) != (b"master", b"2", b"2"):
                return f"the sentinel of {host} does not see a master, two replicas and two peers"
        if (leader := self.leader_of(None)) is None:
            return "the sentinels disagree"
        online = call((self.net.addresses[leader], PORT), "INFO", "replication").count(b"state=online")
        return None if online == 2 else f"{online} replicas are online"
