"""The base of the embedded controller's tests."""

import pathlib
import re
import shutil
import tempfile
import unittest

from harness.embedded import EmbeddedCluster
from harness.program import executable
from harness.waiting import eventually

SETTINGS = {"partitions": 8, "heartbeat_ms": 200, "fail_after_ms": 2000, "replace_after_ms": 1000}
KEYS = [f"key-{number}" for number in range(20)]


class Case(unittest.TestCase):
    maxDiff = None

    def run(self, result):
        """Keeps the logs and data of a test that fails."""
        self.folder, before = tempfile.mkdtemp(prefix="kv-embedded-"), len(result.errors + result.failures)
        super().run(result)
        if len(result.errors + result.failures) == before:
            shutil.rmtree(self.folder)
        else:
            print(f"logs: {self.folder}")

    def create(self, nodes=3, separate=False, **settings):
        folder = tempfile.mkdtemp(dir=self.folder)
        self.cluster = EmbeddedCluster(executable(), folder, nodes, settings=SETTINGS | settings, separate=separate)
        self.addCleanup(self.cluster.kill)
        return self.cluster

    def start(self, cluster):
        """Starts the cluster and stores KEYS."""
        cluster.start()
        self.identity = cluster.ask("/health")["cluster_id"]
        for key in KEYS:
            cluster.ask(f"/kv/{key}", method="PUT", document={"value": key})
        cluster.await_settled()
        return cluster

    def assert_intact(self):
        """Starts all nodes. They must form the same cluster as before, with its keys and an embedded controller."""
        self.cluster.start()
        self.cluster.await_active()
        self.cluster.await_settled()
        self.assertEqual(self.cluster.ask("/health")["cluster_id"], self.identity)
        self.assertEqual([self.cluster.ask(f"/kv/{key}")["value"] for key in KEYS], KEYS)

    def kv(self, *arguments, through=None):
        done = self.cluster.kv(*arguments, through=through)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def await_document(self, path, condition):
        last = None

        def look():
            nonlocal last
            try:
                last = self.cluster.ask(path)
            except OSError as error:
                last = error
                return None
            return condition(last) and last

        return eventually(look, lambda: f"{path} is {last}")

    def await_moved_off(self, name):
        self.await_document(
            "/map", lambda map: all(name not in one["members"] and not one["previous"] for one in map["partitions"])
        )
        self.await_document("/health", lambda health: "active" in health and name not in health["controller_nodes"])

    def retire_backend(self, name):
        """Makes a stopped node's data look like that of a backend which the binary lacks, so that it must resync."""
        marker = pathlib.Path(self.cluster.data(name), ".kv", "backend")
        marker.write_text(re.sub(r"backend \w+", "backend retired", marker.read_text()))

    def wipe(self, name):
        self.cluster.servers[name].kill()
        shutil.rmtree(self.cluster.data(name))
