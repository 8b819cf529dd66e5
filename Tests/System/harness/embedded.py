"""Nodes with control ports on the loopback interface, and a client that keeps writing to them."""

import itertools
import json
import subprocess
import threading

from . import configuration, processes
from .cluster import Cluster
from .configuration import CONTROLLER
from .http import SECURITY, Connection, NotSent, get_json, request
from .ports import host_port
from .waiting import eventually


class EmbeddedCluster(Cluster):
    """Sends requests for the controller to the first running node's control port.

    With `separate`, the cluster begins with a controller process that is ready to be retired."""

    def __init__(self, executable, folder, nodes=3, backend="lmdb", settings=None, separate=False, **options):
        self.control, self.environment = {}, {}
        super().__init__(executable, folder, nodes, backend, settings, self._control_port, **options)
        if not separate:
            self.embed()

    def _control_port(self, name):
        if name == CONTROLLER:
            return {}
        return {"control_listen": host_port(self.control.setdefault(name, self.address(name, 8000)))}

    def embed(self):
        """Stops the separate controller and removes it from the configuration."""
        self.servers.pop(CONTROLLER).stop()
        self.edit(lambda content: content.update(controller={"embedded": True}))

    def edit(self, change):
        with open(self.path) as file:
            content = json.load(file)
        change(content)
        configuration.write(self.path, content)

    def running(self):
        return [name for name in self.nodes if self.servers[name].runs and not self.servers[name].is_paused]

    def ask(self, path, name=CONTROLLER, method="GET", document=None):
        address = self.control[(self.running() or self.nodes)[0]] if name == CONTROLLER else self.http[name]
        return get_json(address, path, 30, method, document)

    def kv(self, *arguments, through=None):
        """Runs a client command against one node's control port, and returns the completed process."""
        url = f"{'https' if SECURITY.context else 'http'}://{host_port(self.control[through or self.running()[0]])}"
        environment = processes.inherited() | self.environment | {"KV_URL": url}
        return subprocess.run([self.executable, *arguments], capture_output=True, text=True, env=environment)

    def await_active(self):
        """The running node that hosts the controller."""

        def active():
            try:
                name = self.ask("/health").get("active")
            except OSError:
                return None
            return name in self.running() and name

        return eventually(active, "an active controller")


def is_turned_away(problem):
    return problem.get("outcome") == "not_applied" and problem["detail"].startswith("the server is shutting down")


class Traffic:
    """While it is entered, puts new keys and reads the policy through all control ports in turn.

    Only a refused connection is skipped, or one that a stopping server turns away because the kernel had already
    accepted it. Any other request without a 200 is added to `failures`."""

    def __init__(self, cluster):
        self.cluster, self.keys, self.failures, self.requests = cluster, [], [], 0
        self.stopping, self.thread = threading.Event(), threading.Thread(target=self._run, daemon=True)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        self.thread.join()

    def _run(self):
        for number, name in enumerate(itertools.cycle(self.cluster.nodes)):
            key = f"traffic-{number}"
            if self._send(name, "PUT", f"/kv/{key}", {"Content-Type": "application/octet-stream"}, key.encode()):
                self.keys.append(key)
            self._send(name, "GET", "/policy")
            if self.stopping.wait(0.01):
                return

    def _send(self, name, *call):
        server = self.cluster.servers[name]
        start = server.starts
        try:
            status, _, body = request(self.cluster.control[name], *call)
        except NotSent:
            return False
        except OSError as error:
            status, body = None, error
        if status == 503 and server.terminated_start >= start and is_turned_away(json.loads(body)):
            return False
        self.requests += 1
        if status != 200:
            self.failures.append(f"{name}: {call[0]} {call[1]}: {status} {body}")
        return status == 200

    def lost(self):
        """The acknowledged keys that do not have their value."""
        connection = Connection(self.cluster.http[self.cluster.running()[0]])
        lost = [key for key in self.keys if json.loads(connection.ask("GET", f"/kv/{key}")[2]).get("value") != key]
        connection.close()
        return lost
