"""A test case that starts its own cluster, and runs the CLI against it."""

import os
import pathlib
import subprocess
import tempfile
import unittest

from . import processes
from .cluster import Cluster
from .configuration import FAST_DETECTION
from .http import SECURITY, request
from .ports import host_port
from .program import executable
from .waiting import await_ready


class Case(unittest.TestCase):
    def start(self, kind=Cluster, nodes=3, secure=False, **options):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kv-join-")))
        self.addCleanup(SECURITY.__init__)
        self.security, self.environment = self.folder / "security", {}
        settings = FAST_DETECTION | {"partitions": 8, "replace_after_ms": 600_000}
        if secure:
            settings["security_folder"] = str(self.security)
        self.cluster = kind(executable(), self.folder, nodes, settings=settings, **options)
        if secure:
            self.cluster.command("security", "init")
            SECURITY.use(self.security)
            self.environment["KV_CA"] = str(self.security / "ca.crt")
            self.use((self.security / "admin.token").read_text().strip())
        self.environment["KV_URL"] = self.url(self.cluster.http["worker1"])
        return self.enterContext(self.cluster)

    def url(self, address):
        return f"{'https' if SECURITY.context else 'http'}://{host_port(address)}"

    def use(self, token):
        self.environment["KV_TOKEN"], SECURITY.headers = token, {"Authorization": f"Bearer {token}"}

    def kv(self, *arguments, fails=None):
        """Returns the command's output. `fails` is the expected part of its error message."""
        command, environment = [self.cluster.executable, *arguments], processes.inherited() | self.environment
        done = subprocess.run(command, capture_output=True, text=True, env=environment, cwd=self.folder, timeout=120)
        self.assertEqual(done.returncode != 0, fails is not None, done.stderr)
        self.assertIn(fails or "", done.stderr)
        return (done.stdout + (done.stderr if fails else "")).strip()

    def rejected(self, message, source, *options):
        self.kv("node", "--join", source, "--data-dir", "rejected", *options, fails=message)
        self.assertFalse(os.path.exists(self.folder / "rejected"))

    def until(self, condition, what):
        await_ready(self.cluster.servers.values(), lambda: None if condition() else f"waiting for {what}", 90)

    def await_leading(self, name):
        self.until(lambda: self.cluster.ask(f"/nodes/{name}")["leading"], f"{name} to lead")
        self.until(lambda: not self.cluster.ask("/partitions")["work"], "the end of rebalancing")
        return self.cluster.ask(f"/nodes/{name}")

    def remove(self, name):
        self.kv("remove", name)
        self.until(lambda: name not in [node["name"] for node in self.cluster.ask("/map")["nodes"]], "the removal")
        self.cluster.servers.pop(name).kill()
        self.cluster.nodes = tuple(node for node in self.cluster.nodes if node != name)

    def status(self, token, name):
        return request(self.cluster.http[name], "GET", "/whoami", {"Authorization": f"Bearer {token}"})[0]

    def await_token(self, token, valid):
        running = [name for name, server in self.cluster.servers.items() if server.runs]
        wanted = {200} if valid else {401, 429}
        self.until(lambda: {self.status(token, name) for name in running} <= wanted, f"status {wanted}")
