"""Who is killed in `availability`: this store, and etcd beside it, behind the same few calls."""

import base64
import json
import os

from cluster import NODES, Cluster
from harness.etcd import EtcdCluster
from harness.http import Lost, NotSent
from harness.waiting import problem_of


class Nothing:
    """Tools of a run that injects nothing but kills."""

    shim = None


class Store:
    """This store: a controller and five nodes. Any node may be killed."""

    def __init__(self, executable, folder, net, backend):
        self.name = backend
        self.cluster = Cluster(executable, folder, backend, net, Nothing, False, [])
        self.cluster.away.clear()
        self.members = list(NODES)
        self.addresses = {name: self.cluster.http[name] for name in NODES}

    def start(self):
        self.cluster.start()

    def problem(self):
        problem = self.cluster.problem()
        if problem is None:
            partitions = self.cluster.ask("/partitions")["partitions"]
            if any(partition["leader"] != partition["members"][0] for partition in partitions):
                return "a partition is not led by its preferred leader yet"
        return problem

    def leaders(self, keys):
        return {key: self.cluster.ask(f"/map?key={key}")["leader"] for key in keys}

    def victim(self, rng, leaders):
        return rng.choice(self.members)

    def kill(self, name):
        self.cluster.servers[name].kill()

    def revive(self, name):
        self.cluster.servers[name].start()

    def request(self, kind, key, patience_ms):
        if kind == "get":
            return "GET", f"/kv/{key}?timeout={patience_ms}", None, None
        return ("PUT", f"/kv/{key}?timeout={patience_ms}", {"Content-Type": "application/octet-stream"}, b"v" * 100)

    def stop(self):
        for server in self.cluster.servers.values():
            server.stop()


class Etcd:
    """Three members of etcd with its defaults, through the JSON gateway. The leader is killed."""

    name = "etcd (JSON gateway)"

    def __init__(self, executable, folder):
        self.cluster = EtcdCluster(executable, os.path.join(folder, "etcd"))
        self.members, self.addresses = list(self.cluster.servers), self.cluster.http

    def start(self):
        for server in self.cluster.servers.values():
            server.start()

    def problem(self):
        return problem_of(self.cluster.find_problem)

    def leaders(self, keys):
        return dict.fromkeys(keys, self.cluster.leader())

    def victim(self, rng, leaders):
        return next(iter(leaders.values()))

    def kill(self, name):
        self.cluster.servers[name].kill()

    def revive(self, name):
        self.cluster.servers[name].start()

    def request(self, kind, key, patience_ms):
        encoded = base64.b64encode(key.encode()).decode()
        if kind == "get":
            return "POST", "/v3/kv/range", {}, json.dumps({"key": encoded}).encode()
        value = base64.b64encode(b"v" * 100).decode()
        return "POST", "/v3/kv/put", {}, json.dumps({"key": encoded, "value": value}).encode()

    def stop(self):
        for name in self.members:
            self.kill(name)


def succeeded(connection, request):
    """Whether there was a good answer."""
    try:
        return connection.ask(*request)[0] in (200, 201)
    except (NotSent, Lost):
        return False
