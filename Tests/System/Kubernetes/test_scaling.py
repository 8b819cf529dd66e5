"""`kv bootstrap`, `kv scale` and the rollout probe on loopback, in the order in which the chart uses them."""

import concurrent.futures
import json
import pathlib
import shutil
import tempfile
import unittest
from unittest import mock

from harness import configuration
from harness.embedded import EmbeddedCluster
from harness.http import request
from harness.ports import host_port
from harness.program import executable
from harness.waiting import eventually, problem_of

NAMES = ("kv-0", "kv-1", "kv-2", "kv-3")
SETTINGS = {"partitions": 8, "heartbeat_ms": 200, "replace_after_ms": 600_000, "allow_bootstrap": False}
KEYS = [f"key-{number}" for number in range(20)]


class Scaling(unittest.TestCase):
    def setUp(self):
        directory = self.enterContext(tempfile.TemporaryDirectory(prefix="kv-scaling-"))
        with mock.patch.object(configuration, "node_names", return_value=NAMES):
            self.cluster = EmbeddedCluster(executable(), directory, len(NAMES), settings=SETTINGS)
        self.addCleanup(self.cluster.kill)
        self.all_nodes = json.loads(pathlib.Path(self.cluster.path).read_text())["nodes"]

    def kv(self, *arguments, through="kv-0", fails=False):
        done = self.cluster.kv(*arguments, through=through)
        self.assertEqual(done.returncode != 0, fails, done.stderr)
        return done.stderr if fails else done.stdout

    def is_ready(self, name):
        return not problem_of(lambda: request(self.cluster.control[name], "GET", "/readyz/rollout")[0] != 200)

    def await_cluster(self, count):
        eventually(lambda: all(map(self.is_ready, NAMES[:count])), "the rollout probes")
        eventually(lambda: self.cluster.ask("/health")["nodes"]["total"] == count, "the removal of stopped nodes")
        health = json.loads(self.kv("status", "--wait", "120", "-o", "json"))
        self.assertEqual(health["nodes"]["total"], count)
        return health

    def bootstrap(self):
        self.cluster.edit(lambda content: content.update(nodes=self.all_nodes[:3]))
        for name in NAMES[:2]:
            self.cluster.servers[name].start()
        eventually(lambda: "Only kv-0" in self.kv("bootstrap", "--wait", "0", through="kv-1", fails=True), "kv-1")
        eventually(lambda: "Start kv-2." in self.kv("bootstrap", "--wait", "0", fails=True), "the missing node's name")
        self.assertFalse(self.is_ready("kv-0"))
        self.cluster.servers["kv-2"].start()
        self.kv("bootstrap", "--wait", "120")
        identity = self.await_cluster(3)["cluster_id"]
        for key in KEYS:
            self.kv("put", key, key)
        return identity

    def shrink_during_failover(self):
        """The controller's node is killed while the surplus node is being drained."""
        urls = ",".join(f"http://{host_port(self.cluster.control[name])}" for name in NAMES[:3])
        active = self.cluster.await_active()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            scaling = pool.submit(self.kv, "scale", "kv", "3", "--url", urls, "--wait", "120")
            eventually(
                lambda: scaling.done() or '"removing": true' in json.dumps(self.cluster.ask("/nodes")), "a drain"
            )
            self.cluster.servers[active].kill()
            self.cluster.await_active()
            self.cluster.servers[active].start()
            scaling.result()
        # The drain can finish before the restarted node listens.
        eventually(lambda: self.is_ready(active), "the restarted node")

    def test_no_node_is_removed_unless_all_surplus_ones_can_be(self):
        self.cluster.edit(lambda content: content["cluster"].update(replication={"replicas": 2}, allow_bootstrap=True))
        for name in NAMES:
            self.cluster.servers[name].start()
        self.await_cluster(4)
        self.cluster.servers["kv-1"].kill()
        eventually(lambda: "kv-1 is down" in self.cluster.kv("status").stdout, "the failure's detection")
        self.assertIn("2 healthy nodes; kv-1 is down", self.kv("scale", "kv", "2", "--wait", "0", fails=True))
        self.assertFalse([node for node in self.cluster.ask("/nodes")["nodes"] if "removing" in node])
        self.kv("drain", "kv-3")
        self.assertIn("repair kv-1", self.kv("drain", "kv-2", fails=True))

    def test_a_cluster_grows_and_shrinks_without_restarts(self):
        identity = self.bootstrap()
        self.cluster.edit(lambda content: content.update(nodes=self.all_nodes))
        # The second time, the node returns with the directory that it had when it was removed.
        for shrink in (lambda: self.kv("scale", "kv", "3"), self.shrink_during_failover):
            self.kv("scale", "kv", "4")
            self.cluster.servers["kv-3"].start()
            self.await_cluster(4)
            self.assertIn("replication factor is 3", self.kv("scale", "kv", "2", fails=True))
            self.assertFalse([node for node in self.cluster.ask("/nodes")["nodes"] if "removing" in node])
            shrink()
            # Clients can still be connected to the drained node.
            self.assertEqual(request(self.cluster.http["kv-3"], "PUT", "/kv/last", body=b"value")[0], 200)
            self.assertEqual(self.cluster.ask("/nodes/kv-3")["replicas"], 0)
            self.cluster.servers["kv-3"].stop()
            self.await_cluster(3)

        self.kv("scale", "kv", "6")
        self.kv("scale", "kv", "3")
        self.assertFalse([note for note in self.await_cluster(3)["notes"] if "invited" in note])
        self.assertIn("no node named like", self.kv("scale", "other", "3", fails=True))

        self.cluster.servers["kv-1"].kill()
        eventually(lambda: "cannot be restarted" in self.cluster.kv("scale", "kv", "3", "--wait", "0").stderr, "a veto")
        shutil.rmtree(self.cluster.data("kv-1"))
        self.cluster.servers["kv-1"].start()
        eventually(lambda: self.is_ready("kv-1"), "the rebuild")
        self.assertEqual(self.cluster.ask("/health", "kv-1")["partitions"]["replicas"], SETTINGS["partitions"])
        self.kv("bootstrap", through="kv-1")
        self.assertEqual(self.await_cluster(3)["cluster_id"], identity)
        self.assertEqual([self.kv("get", key).strip() for key in KEYS], KEYS)
