"""This store and Redis with Sentinel, each on three hosts of a private network."""

import os
import pathlib
import urllib.parse

from harness import configuration
from harness.configuration import CONTROLLER
from harness.http import get_json
from harness.ports import host_port
from harness.processes import Server
from redis_load import call

HOSTS = configuration.node_names(3)
NAME = "jobs"
PORT = 6379

REDIS = ["protected-mode no", 'save ""', "appendonly yes", "appendfsync always", "repl-diskless-sync-delay 0"]
MIN_REPLICAS = ["min-replicas-to-write 1", "min-replicas-max-lag 1"]
SENTINEL = [f"sentinel down-after-milliseconds {NAME} 1000", f"sentinel failover-timeout {NAME} 3000"]


def fields(reply):
    return dict(zip(reply[::2], reply[1::2], strict=True))


class Store:
    """Three lmdb nodes with default settings. The controller has a fourth host."""

    sentinel_port = PORT

    def __init__(self, net, folder, executable):
        self.net = net
        self.http = {name: (net.addresses[name], 8000) for name in (CONTROLLER, *HOSTS)}
        peers = {name: (net.addresses[name], 9000) for name in HOSTS}

        def listener(name):
            address = host_port((net.addresses[name], PORT))
            return {} if name == CONTROLLER else {"redis": [{"listen": address, "database": NAME}]}

        settings, path = {"allow_insecure_network": True, "partitions": 64}, f"{folder}/cluster.json"
        backends = dict.fromkeys(self.http, "lmdb")
        configuration.write(
            path, configuration.document(settings, self.http, peers, backends, f"{folder}/{{}}".format, listener)
        )
        self.servers = {
            name: Server(
                name,
                configuration.server_command(executable, path, name),
                f"{folder}/{name}.log",
                namespace=net.namespace(name),
            )
            for name in self.http
        }

    def leader(self):
        return get_json(self.http[CONTROLLER], "/map?key=" + urllib.parse.quote(f"{{{NAME}}}!root"))["leader"]

    def find_problem(self):
        for partition in get_json(self.http[CONTROLLER], "/partitions")["partitions"]:
            is_settled = partition["state"] == "ok" and partition["synced"] and not partition["lagging"]
            if not is_settled or len(partition["members"]) < 3 or partition["leader"] != partition["members"][0]:
                return f"partition {partition['partition']} has not settled"
        return None


class SentinelRedis:
    """Each host has a server and a sentinel. The quorum is two."""

    sentinel_port = 26379

    def __init__(self, net, folder, settings=()):
        self.net, self.servers = net, {}
        master = f"{net.addresses[HOSTS[0]]} {PORT}"
        for host in HOSTS:
            role = [] if host == HOSTS[0] else [f"replicaof {master}"]
            self.add(host, host, folder, [f"port {PORT}", *REDIS, *settings, *role])
            monitor = [f"port {self.sentinel_port}", f"sentinel monitor {NAME} {master} 2", *SENTINEL]
            self.add(f"sentinel-{host}", host, folder, monitor, "--sentinel")

    def add(self, name, host, folder, lines, *flags):
        directory = f"{folder}/{name}"
        os.mkdir(directory)
        path = pathlib.Path(directory, "redis.conf")
        path.write_text("\n".join([f"bind {self.net.addresses[host]}", f"dir {directory}", *lines, ""]))
        command = ["redis-server", str(path), *flags]
        self.servers[name] = Server(name, command, f"{directory}.log", namespace=self.net.namespace(host))

    def leader(self):
        """The master that all sentinels name, or None."""
        masters = {self.ask_sentinel(host, "master")[b"ip"].decode() for host in HOSTS}
        return next((host for host in HOSTS if masters == {self.net.addresses[host]}), None)

    def ask_sentinel(self, host, query):
        return fields(call((self.net.addresses[host], self.sentinel_port), "SENTINEL", query, NAME))

    def find_problem(self):
        for host in HOSTS:
            view = self.ask_sentinel(host, "master")
            if (view[b"flags"], view[b"num-slaves"], view[b"num-other-sentinels"]) != (b"master", b"2", b"2"):
                return f"the sentinel of {host} does not see a master, two replicas and two peers"
        if (leader := self.leader()) is None:
            return "the sentinels disagree"
        online = call((self.net.addresses[leader], PORT), "INFO", "replication").count(b"state=online")
        return None if online == 2 else f"{online} replicas are online"
