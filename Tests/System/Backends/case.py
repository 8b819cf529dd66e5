"""Clusters whose nodes change their backends, and the data that they must keep."""

import json
import pathlib
import random
import subprocess
import tempfile
import unittest

from harness import configuration
from harness.cluster import Cluster
from harness.http import request
from harness.processes import inherited
from harness.program import ROOT, executable
from harness.waiting import eventually

PRODUCTS = pathlib.Path(ROOT, ".build/debug")
LAX_PLUGIN = {"type": "plugin", "library": str(PRODUCTS / "libkv_lax_plugin.so")}
RAW = "application/octet-stream"
MIB = 1 << 20


class BackendCase(unittest.TestCase):
    server = None
    """The server binary, if it is not `kv`."""

    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kv-backends-")))
        self.values, self.random = {}, random.Random(1)

    def start(self, *backends):
        self.prepare(*backends)
        self.enterContext(self.cluster)

    def prepare(self, *backends):
        """One node for each value of `backend`. Each node has all keys."""
        settings = {"partitions": 4, "heartbeat_ms": 200, "fail_after_ms": 2000}
        limits = {"limits": {"max_value_bytes": 4 * MIB}}
        self.cluster = Cluster(
            self.server or executable(build=False),
            tempfile.mkdtemp(dir=self.folder),
            len(backends),
            settings=settings,
            extra=lambda name: {} if name == configuration.CONTROLLER else limits,
        )
        for name, backend in zip(self.cluster.nodes, backends, strict=True):
            self.configure(name, backend)

    def configure(self, name, backend):
        content = json.loads(pathlib.Path(self.cluster.path).read_text())
        node = next((node for node in content["nodes"] if node["name"] == name), content[configuration.CONTROLLER])
        node["backend"] = {"path": self.cluster.data(name)} | backend
        configuration.write(self.cluster.path, content)

    def restart(self, name, backend=None):
        self.assertEqual(self.cluster.servers[name].stop(120), 0)
        if backend:
            self.configure(name, backend)
        self.cluster.start()

    def kv(self, *arguments, status=0):
        done = subprocess.run(
            [executable(build=False), *map(str, arguments)],
            env=inherited() | {"KV_URL": self.cluster.url()},
            capture_output=True,
            text=True,
            timeout=300,
        )
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def write(self, count=20):
        """Puts and deletes through the last node, including values that are too long for a lax backend."""
        changes = [(f"key{self.random.randrange(300)}", self.random.choice([None, 0, 9, 900])) for _ in range(count)]
        changes += [("long", 3 * MIB + 1), (f"long{self.random.randrange(2)}", self.random.choice([None, 5, 2 * MIB]))]
        for key, length in changes:
            value = self.values[key] = None if length is None else self.random.randbytes(length)
            method, path = "DELETE" if value is None else "PUT", f"/kv/{key}?timeout=60000"
            address = self.cluster.http[self.cluster.nodes[-1]]
            status, _, body = request(address, method, path, {"Content-Type": RAW}, value, timeout=90)
            self.assertEqual(status, 204 if value is None else 200, body)

    def differences(self, name):
        def read(key):
            status, _, body = request(self.cluster.http[name], "GET", f"/kv/{key}?consistency=local", {"Accept": RAW})
            return {200: body, 404: None}.get(status, status)

        return [key for key, value in self.values.items() if read(key) != value]

    def check(self):
        """Every replica has exactly the written values, and a listing shows nothing else."""
        self.cluster.await_healthy()
        for name in self.cluster.nodes:
            eventually(lambda name=name: not self.differences(name), lambda name=name: (name, self.differences(name)))
        listed = self.kv("ls").split()
        self.assertEqual(listed, sorted(key for key, value in self.values.items() if value is not None))

    def log(self, name):
        return pathlib.Path(self.cluster.servers[name].log).read_text()

    def convert(self, name, backend):
        """Restarts the node with another backend, and writes during the conversion."""

        def change():
            return self.cluster.ask(f"/nodes/{name}").get("backend_change") or {}

        earlier = change().get("id")
        self.restart(name, backend)
        self.write()
        eventually(lambda: (now := change()).get("id") != earlier and now.get("state") == "finished", change)

    def data(self, name):
        return pathlib.Path(self.cluster.data(name))

    def entries(self, name):
        return sorted(path.name for path in self.data(name).iterdir())
