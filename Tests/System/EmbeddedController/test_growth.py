"""A cluster that began with one configured node and grew by joining."""

import pathlib

from case import Case
from harness.joining import join
from harness.ports import host_port


class Growth(Case):
    def grow(self):
        cluster = self.start(self.create(1, heartbeat_ms=1000, fail_after_ms=5000, replication={"replicas": 3}))
        for name in ("second", "third"):
            join(cluster, name, f"http://{host_port(cluster.control['worker1'])}")
        self.await_document("/health", lambda health: len(health.get("controller_nodes", [])) == 3)
        self.await_document("/map", lambda map: all(len(one["members"]) == 3 for one in map["partitions"]))
        cluster.await_settled()
        cluster.servers["worker1"].stop()
        cluster.await_active()
        return cluster

    def assert_rejoins(self):
        self.cluster.start(wait=False)
        health = self.await_document("/health", lambda health: "cluster_id" in health)
        self.assertEqual(health["cluster_id"], self.identity)
        self.assert_intact()

    def test_a_wiped_founder_rejoins(self):
        self.grow()
        self.wipe("worker1")
        self.assert_rejoins()

    def test_a_corrupt_founder_rejoins(self):
        (path,) = pathlib.Path(self.grow().data("worker1")).rglob("data.mdb")
        path.write_bytes(b"x" * 65_536)
        self.assert_rejoins()
