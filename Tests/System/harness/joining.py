"""Adds nodes to a running `Cluster` with `kv node --join`."""

import os

from .ports import free_address, host_port
from .processes import Server


def join(cluster, name, source, *options):
    """Starts the node, which the cluster manages from then on. `source` is a URL or an invitation file."""
    command = [cluster.executable, "node", "--data-dir", cluster.data(name), "--name", name, "--join", source, *options]
    ports = {"--listen": cluster.http, "--peer-listen": cluster.peers}
    if hasattr(cluster, "control"):
        ports["--control-listen"] = cluster.control
    for flag, addresses in ports.items():
        addresses[name] = free_address()
        command += [flag, host_port(addresses[name])]
    cluster.nodes += (name,)
    server = cluster.servers[name] = Server(name, command, os.path.join(cluster.folder, f"{name}.log"))
    server.start()
    return server
