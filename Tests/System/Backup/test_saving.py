"""Point-in-time scans. A proxy changes the cluster between pages, so no test depends on a race."""

import json
import os
import shutil
import subprocess

from fixture import BackupCase, fill, put
from harness import configuration, snapshots
from harness.cluster import Cluster
from harness.http import request
from harness.program import ROOT

# More than one page, in the second of two partitions.
ORIGINAL = {f"{{a}}{number:03}": b"%4d" % number * 1_200 for number in range(900)}
FIRST, LAST, DELETED, CREATED = "{a}000", "{a}899", "{a}898", "{a}new"


def transfer(cluster):
    writes = [{"op": "put", "key": key, "value": "new"} for key in (FIRST, LAST, CREATED)]
    cluster.ask("/txn?timeout=25000", method="POST", document={"then": [*writes, {"op": "delete", "key": DELETED}]})


def page(address, query):
    status, _, body = request(address, "GET", f"/backup/page?partition=0&{query}")
    return json.loads(body.partition(b"\n")[0] if status == 200 else body)


class SavingTests(BackupCase):
    def save_around(self, cluster, action):
        """Saves to a pipe and runs `action` after the first page of partition 1. Returns the partition of each scan."""
        scans = {}

        def after(query):
            if query["partition"] == "1" and "1" not in scans.values():
                action()
            scans[query["id"]] = query["partition"]

        self.shell(self.proxy(cluster.http["controller"], after), "kv snapshot save --timeout 60s - | cat > a.kvsnap")
        return list(scans.values())

    def check_cut(self, cluster):
        fill(cluster, ORIGINAL)
        self.assertEqual(self.save_around(cluster, lambda: transfer(cluster)), ["0", "1"])
        self.assertTrue(snapshots.read(self.file) == ORIGINAL)

    def test_a_transaction_between_pages_is_left_out(self):
        for backend in ("lmdb", "sqlite", "file"):
            with self.subTest(backend):
                self.check_cut(self.cluster(partitions=2, backend=backend))

    def test_a_plugin_needs_no_snapshots_of_its_own(self):
        library, sources = os.path.join(self.folder, "plugin.so"), os.path.join(ROOT, "Sources", "Backends")
        flags = ["-shared", "-fPIC", "-pthread", "-ICPlugin", "-o", library, "PluginExamples/page/kv_page.c"]
        subprocess.run([shutil.which("cc") or "clang", *flags], cwd=sources, check=True)
        cluster = Cluster(self.binary, self.folder, 1, settings={"partitions": 2})
        with open(cluster.path) as file:
            content = json.load(file)
        content["nodes"][0]["backend"] |= {"type": "plugin", "library": library}
        configuration.write(cluster.path, content)
        self.check_cut(self.enterContext(cluster))

    def test_a_failover_restarts_only_its_partition(self):
        cluster = self.cluster(nodes=4, partitions=2)
        cluster.await_settled()
        fill(cluster, ORIGINAL)

        def fail_over():
            transfer(cluster)
            cluster.servers[cluster.ask("/partitions")["partitions"][1]["leader"]].kill()

        scans = self.save_around(cluster, fail_over)
        self.assertEqual(scans[-2:], ["1", "1"])
        self.assertEqual(scans, sorted(scans))
        expected = ORIGINAL | dict.fromkeys((FIRST, LAST, CREATED), b"new")
        del expected[DELETED]
        self.assertTrue(snapshots.read(self.file) == expected)

    def test_a_leader_without_a_quorum_cannot_complete_a_scan(self):
        cluster = self.cluster(nodes=3, partitions=1)
        cluster.await_settled()
        put(cluster, "key")
        leader = cluster.ask("/partitions")["partitions"][0]["leader"]
        cursor = page(cluster.http[leader], "id=1")["cursor"]
        for name in set(cluster.nodes) - {leader}:
            cluster.servers[name].kill()
        self.assertEqual(page(cluster.http[leader], f"id=1&cursor={cursor}").get("code"), "no_partition")

    def test_a_node_limits_its_scans(self):
        cluster = self.cluster(partitions=1)
        put(cluster, "key")
        node = cluster.http["worker1"]
        cursors = [page(node, f"id={number}")["cursor"] for number in range(8)]
        self.assertEqual(page(node, "id=8")["code"], "overloaded")
        self.assertEqual(page(node, f"id=0&cursor={cursors[0]}")["state"], "complete")
        self.assertEqual(page(node, "id=8")["records"], 1)

    def test_a_large_partition_is_buffered_on_disk(self):
        cluster = self.cluster(partitions=1)
        values = {f"key{number}": bytes([number]) * (1 << 20) for number in range(36)}
        for key, value in values.items():
            request(cluster.http["worker1"], "PUT", f"/kv/{key}", {"Content-Type": "application/octet-stream"}, value)
        before = set(os.listdir(self.folder))
        self.assertIn("--temp-dir", self.shell(cluster.url(), "kv snapshot save --temp-dir missing b.kvsnap", status=1))
        self.shell(cluster.url(), "kv snapshot save a.kvsnap")
        self.assertTrue(snapshots.read(self.file) == values)
        self.assertEqual(set(os.listdir(self.folder)) - before, {"a.kvsnap"})
