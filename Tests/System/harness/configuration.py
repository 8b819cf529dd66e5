"""Cluster configuration files, and the command lines that use them."""

import json
import os

from .ports import host_port

CONTROLLER = "controller"
FAST_DETECTION = {"heartbeat_ms": 200, "fail_after_ms": 1200}
"""Cluster settings for tests that kill nodes."""


def node_names(count):
    return tuple(f"worker{number}" for number in range(1, count + 1))


def document(settings, http, peers, backends, data, extra=lambda name: {}):
    """A configuration with three replicas and 16 partitions, unless the cluster `settings` override them.

    `http`, `peers` and `backends` map server names to addresses and backend types. `data` and `extra` are functions
    that return a server's data directory and its additional settings."""

    def server(name):
        return {"listen": host_port(http[name]), "backend": {"type": backends[name], "path": data(name)}} | extra(name)

    if settings.get("allow_insecure_network") or any(not host.startswith("127.") for host, _ in http.values()):
        settings = {"allow_bootstrap": True} | settings
    return {
        "cluster": {"name": "test", "partitions": 16, "replication": majority(3)} | settings,
        CONTROLLER: server(CONTROLLER),
        "nodes": [{"name": name, "peer_listen": host_port(peer)} | server(name) for name, peer in peers.items()],
    }


def majority(replicas):
    return {"replicas": replicas, "write_quorum": replicas // 2 + 1, "read_quorum": replicas // 2 + 1}


def write(path, content):
    """Atomically, because a server may be starting."""
    with open(f"{path}.new", "w") as file:
        json.dump(content, file, indent=2)
    os.replace(f"{path}.new", path)


def server_command(executable, path, name):
    if name == CONTROLLER:
        return [executable, "controller", "--config", path]
    return [executable, "node", "--config", path, "--name", name]
