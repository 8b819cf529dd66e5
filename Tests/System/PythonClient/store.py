"""A controller and some nodes on this machine, in a folder that is gone afterwards."""

import json
import os
import subprocess
import sys
import tempfile
import time

from client import get_json
from cluster import Ports
from processes import Server

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))))


def eventually(condition, what, patience=120):
    """Waits until the condition holds, and returns what it returned. `patience` only ends a test that hangs, which says
    `what`: a text, or a function that makes one."""
    deadline = time.monotonic() + patience
    while not (found := condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"not after {patience} s: {what() if callable(what) else what}")
        time.sleep(0.02)
    return found


def executable():
    """The path of `kv`. Nothing is built here: that may disturb whoever builds already."""
    path = os.path.abspath(os.environ.get("KV_EXECUTABLE") or sys.exit("KV_EXECUTABLE must name the kv to test"))
    if not os.access(path, os.X_OK):
        sys.exit(f"{path} is not an executable")
    return path


class Store:
    def __init__(self, nodes=3, is_secure=False):
        self.temporary = tempfile.TemporaryDirectory(prefix="kv-python-")
        self.folder, self.is_secure = self.temporary.name, is_secure
        ports = Ports(is_private=False)
        self.controller = ("127.0.0.1", ports.get(0))
        self.nodes = {f"worker{number}": ("127.0.0.1", ports.get(0)) for number in range(1, nodes + 1)}
        self.path = os.path.join(self.folder, "cluster.json")
        with open(self.path, "w") as file:
            json.dump(self.configuration(ports), file)
        self.servers = {"controller": self.server("controller", "controller")}
        self.servers |= {name: self.server(name, "node", "--name", name) for name in self.nodes}

    @property
    def addresses(self):
        """Of the nodes."""
        return [f"{host}:{port}" for host, port in self.nodes.values()]

    @property
    def front(self):
        """The controller's address."""
        return f"{self.controller[0]}:{self.controller[1]}"

    def configuration(self, ports):
        cluster = {
            "name": "python",
            "partitions": 16,
            "replication": {"replicas": 3, "write_quorum": 2, "read_quorum": 2},
            "heartbeat_ms": 200,
            "fail_after_ms": 1200,
            # Whoever is killed comes back: nothing has to move.
            "replace_after_ms": 600_000,
        }
        if self.is_secure:
            cluster["security_folder"] = "security"
        return {
            "cluster": cluster,
            "controller": {
                "listen": self.front,
                "backend": {"type": "lmdb", "path": os.path.join(self.folder, "controller")},
            },
            "nodes": [
                {
                    "name": name,
                    "listen": f"{host}:{port}",
                    "peer_listen": f"{host}:{ports.get(0)}",
                    "backend": {"type": "lmdb", "path": os.path.join(self.folder, name)},
                }
                for name, (host, port) in self.nodes.items()
            ],
        }

    def server(self, name, role, *arguments):
        command = [executable(), role, "--config", self.path, *arguments]
        return Server(name, command, os.path.join(self.folder, f"{name}.log"))

    def command(self, *arguments):
        """What `kv` prints."""
        # The test's own variables are none of kv's, which refuses those that it does not know.
        environment = {name: text for name, text in os.environ.items() if not name.startswith("KV_")}
        command = [executable(), *arguments, "--config", self.path]
        done = subprocess.run(command, capture_output=True, text=True, cwd=self.folder, env=environment)
        if done.returncode != 0:
            raise AssertionError(f"kv {' '.join(arguments)}: {done.stderr}")
        return done.stdout

    def start(self):
        """Servers die with the thread that started them: call this from the main one."""
        for server in self.servers.values():
            server.start()
        if not self.is_secure:
            self.await_health()

    def stop(self):
        for server in reversed(self.servers.values()):
            server.kill()
        self.temporary.cleanup()

    def await_health(self):
        eventually(self.is_healthy, lambda: f"the cluster is healthy; its servers said last:\n{self.last_words()}")

    def is_healthy(self):
        try:
            health = get_json(self.controller, "/health")
            # A node that was just started is not heard of before its first heartbeat.
            others = [get_json(address, "/health")["verdict"] for address in self.nodes.values()]
        except OSError:
            return False
        return health["verdict"] == "ok" and health["nodes"]["up"] == len(self.nodes) and set(others) == {"ok"}

    def last_words(self):
        return "".join(server.log_end(3) for server in self.servers.values() if os.path.exists(server.log))
