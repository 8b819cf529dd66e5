"""A controller and its nodes. Every Python test and benchmark starts its clusters with this class or a subclass."""

import os

from . import configuration, processes
from .configuration import CONTROLLER
from .http import get_json
from .ports import LOOPBACK, free_port, host_port
from .waiting import await_ready


class Cluster:
    """Keeps its configuration, data and logs in `folder`, which the caller removes.

    `backend` is a backend type, or a dictionary of types by server name. `settings` go into the configuration's
    `cluster` section, and `extra(name)` into each server's section. As a context manager, the cluster starts, waits
    until it is healthy, and is killed on exit.

    A `network`, such as those of Nemesis/network.py, gives each server its own address and namespace. With
    `usual_ports`, they listen on the ports of the manual instead of free ones."""

    def __init__(
        self,
        executable,
        folder,
        nodes=3,
        backend="lmdb",
        settings=None,
        extra=lambda name: {},
        network=None,
        usual_ports=False,
    ):
        self.executable, self.folder = executable, os.path.abspath(folder)
        self.net, self._usual_ports = network, usual_ports
        self.nodes = configuration.node_names(nodes)
        self.http = {
            name: self.address(name, 8000 if name == CONTROLLER else 8001) for name in (CONTROLLER, *self.nodes)
        }
        self.peers = {name: self.address(name, 9001) for name in self.nodes}
        self.path = os.path.join(self.folder, "cluster.json")
        self.backends = dict.fromkeys(self.http, backend) if isinstance(backend, str) else backend
        self._settings = {"replication": configuration.majority(min(3, nodes))} | (settings or {})
        self._extra = extra
        self.prepare_folders()
        self.write_configuration()
        self.servers = {name: self.server(name) for name in self.http}

    def address(self, name, usual_port):
        return self.net.addresses[name] if self.net else LOOPBACK, usual_port if self._usual_ports else free_port()

    def prepare_folders(self):
        os.makedirs(self.folder, exist_ok=True)

    def configuration(self):
        return configuration.document(self._settings, self.http, self.peers, self.backends, self.data, self._extra)

    def write_configuration(self):
        configuration.write(self.path, self.configuration())

    def server(self, name):
        command = configuration.server_command(self.executable, self.path, name)
        namespace = self.net.namespace(name) if self.net else None
        return processes.Server(name, command, os.path.join(self.folder, f"{name}.log"), namespace=namespace)

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.kill()
            raise
        return self

    def __exit__(self, *_):
        self.kill()

    def data(self, name):
        return os.path.join(self.folder, "data", name)

    def url(self, name=CONTROLLER):
        return f"http://{host_port(self.http[name])}"

    def ask(self, path, name=CONTROLLER, method="GET", document=None):
        """A server's JSON response. Raises OSError unless the status is 2xx."""
        return get_json(self.http[name], path, 30, method, document)

    def command(self, *arguments):
        """Runs `kv` with this cluster's configuration and returns its output."""
        return processes.output([self.executable, *arguments, "--config", self.path], cwd=self.folder)

    def start(self, wait=True):
        """Starts the servers that are not running. They are killed when the calling thread exits."""
        for server in self.servers.values():
            server.start()
        if wait:
            self.await_healthy()

    def stop(self):
        """Shuts down all servers. Raises OSError unless they exit cleanly."""
        processes.shut_down(self.servers.values())

    def use(self, executable):
        """Changes the binary of a stopped cluster."""
        self.executable = executable
        self.servers = {name: self.server(name) for name in self.http}

    def kill(self):
        for server in self.servers.values():
            server.kill()

    def await_healthy(self, patience=120):
        await_ready(self.servers.values(), self.find_problem, patience)

    def await_settled(self, patience=120):
        await_ready(self.servers.values(), self.find_unsettled, patience)

    def find_problem(self):
        """None if all servers report that they are healthy, and otherwise the reason."""
        health = self.ask("/health")
        if health["verdict"] != "ok" or health["nodes"]["up"] != len(self.nodes):
            return f"the cluster is {health['verdict']} with {health['nodes']['up']} nodes up: {health['reasons']}"
        for name in self.nodes:
            health = self.ask("/health", name)
            if health["verdict"] != "ok" or health["partitions"]["leaderless"]:
                return f"{name}: {health['reasons'] or 'some partitions have no leader'}"
            if health["peers"]["connected"] != health["peers"]["total"]:
                return f"{name} is not connected to all peers"
        return None

    def find_unsettled(self):
        """Like `find_problem`, but also requires synced replicas and no pending leadership transfers."""
        if problem := self.find_problem():
            return problem
        if self.ask("/health").get("controller_moving"):
            return "the controller's state is moving"
        for partition in self.ask("/partitions")["partitions"]:
            if partition["state"] != "ok" or partition["lagging"] or not partition["synced"]:
                return f"partition {partition['partition']} is {partition['state']} and not synced"
            if partition["leader"] != partition["members"][0]:
                return f"partition {partition['partition']} does not have its preferred leader"
        return None
