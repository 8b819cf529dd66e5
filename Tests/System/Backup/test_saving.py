"""Saves from one moment. A proxy changes the cluster between pages, so no test depends on a race."""

import collections
import json
import os
import re
import shutil
import subprocess
import time

from fixture import BackupCase, fill, put
from harness import configuration, snapshots
from harness.cluster import Cluster
from harness.http import request
from harness.program import ROOT
from harness.waiting import eventually

# More than one page, in the second of two partitions.
ORIGINAL = {f"{{a}}{number:03}": b"%4d" % number * 1_200 for number in range(900)}
FIRST, LAST, DELETED, CREATED = "{a}000", "{a}899", "{a}898", "{a}new"
EARLY = "{b}early"  # In the first partition.
CHANGED = {key: value for key, value in ORIGINAL.items() if key != DELETED}
CHANGED |= dict.fromkeys((EARLY, FIRST, LAST, CREATED), b"new")
MIB = 1 << 20


def least_memory(name):
    return {} if name == configuration.CONTROLLER else {"limits": {"memory_bytes": 176 * MIB}}


def put_bytes(cluster, key, value):
    headers = {"Content-Type": "application/octet-stream"}
    path = f"/kv/{key}?timeout=25000"
    eventually(lambda: request(cluster.http["worker1"], "PUT", path, headers, value)[0] == 200, f"{key} is written")


def transfer(cluster):
    put(cluster, EARLY, "new")
    writes = [{"op": "put", "key": key, "value": "new"} for key in (FIRST, LAST, CREATED)]
    cluster.ask("/txn?timeout=25000", method="POST", document={"then": [*writes, {"op": "delete", "key": DELETED}]})


def page(address, query):
    status, _, body = request(address, "GET", f"/backup/page?partition=0&{query}")
    return json.loads(body.partition(b"\n")[0] if status == 200 else body)


class SavingTests(BackupCase):
    def save_around(self, cluster, action, when=lambda query: query["partition"] == "1", script=None, late=None):
        """Saves to a pipe, runs `action` after the first page that `when` accepts, and `late` between the first cut
        and the last pass. Returns the copied partitions."""
        copies, actions, around_cut = [], [action], [late, None]

        def after(query):
            if "cursor" not in query:
                copies.append(int(query["partition"]))
            if actions and when(query):
                actions.pop()()

        def at_cut():
            if around_cut and (step := around_cut.pop()):
                step()

        script = script or "kv snapshot save --timeout 60s - | cat > a.kvsnap"
        self.printed = self.shell(self.proxy(cluster.http["controller"], after, at_cut), script)
        self.assertEqual(actions + around_cut, [])
        return copies

    def check(self, expected):
        self.assertTrue(snapshots.read(self.file) == expected)
        for source in ("a.kvsnap", "- < a.kvsnap"):
            summary = json.loads(self.shell("", f"kv snapshot inspect -o json {source}"))
            self.assertEqual((summary["records"], summary["one_moment"]), (len(expected), True))
            self.assertTrue(self.shell("", f"kv snapshot ls {source}").split() == sorted(expected))

    def check_cut(self, cluster):
        fill(cluster, ORIGINAL)
        self.assertEqual(self.save_around(cluster, lambda: transfer(cluster)), [0, 1])
        self.check(CHANGED)

    def test_writes_between_pages_are_included_in_all_partitions(self):
        for backend in ("lmdb", "sqlite", "file"):
            with self.subTest(backend):
                self.check_cut(self.cluster(partitions=2, backend=backend))

    def test_writes_after_the_cut_are_left_out(self):
        cluster = self.cluster(partitions=2)
        fill(cluster, ORIGINAL)
        later = dict.fromkeys([*CHANGED, DELETED], b"late")
        self.save_around(cluster, lambda: transfer(cluster), late=lambda: fill(cluster, later))
        self.check(CHANGED)

    def test_an_export_is_from_one_moment_and_in_key_order(self):
        cluster = self.cluster(partitions=2)
        fill(cluster, ORIGINAL)
        self.save_around(cluster, lambda: transfer(cluster), script="kv export --timeout 60s a.jsonl")
        with open(os.path.join(self.folder, "a.jsonl")) as file:
            lines = [(line["key"], line["value"].encode()) for line in map(json.loads, file)]
        self.assertTrue(lines == sorted(CHANGED.items()))

    def test_an_expired_key_is_deleted_before_it_is_left_out(self):
        cluster = self.cluster(partitions=2)
        put(cluster, "kept")
        put(cluster, "expired", ttl=1)
        # After a restart, only a slow background search would find the key.
        cluster.stop()
        time.sleep(1)
        cluster.start()
        self.shell(cluster.url(), "kv snapshot save a.kvsnap")
        self.check({"kept": b"x"})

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

        self.assertEqual(self.save_around(cluster, fail_over).count(1), 2)
        self.check(CHANGED)

    def test_only_the_restart_of_a_large_copy_is_reported(self):
        cluster = self.cluster(partitions=2)
        fill(cluster, ORIGINAL)

        def restart():
            cluster.servers["worker1"].stop()
            cluster.start()

        self.assertEqual(sorted(self.save_around(cluster, lambda: None, late=restart)), [0, 0, 1, 1])
        self.assertEqual(re.findall("restarting partition .", self.printed), ["restarting partition 1"])

    def spread(self, **options):
        cluster = self.cluster(**options)
        cluster.await_settled()
        values = {f"key{number:03}": b"old" for number in range(600)}
        fill(cluster, values)
        return cluster, values

    def test_a_save_continues_through_a_rolling_restart(self):
        cluster, values = self.spread(nodes=3, partitions=8)
        remaining = list(cluster.nodes)

        def restart_next(query):
            if remaining and query["partition"] == "7":
                name = remaining.pop()
                cluster.servers[name].stop()
                cluster.start()
                cluster.await_settled()
                values.update(dict.fromkeys(sorted(values)[len(remaining) :: 5], name.encode()))
                fill(cluster, values)
            return not remaining

        copies = self.save_around(cluster, lambda: None, restart_next)
        self.assertGreater(len(copies), 8)
        self.check(values)

    def test_a_move_costs_only_the_copies_of_the_moved_partitions(self):
        cluster, values = self.spread(nodes=4, partitions=8)
        before = cluster.ask("/partitions")["partitions"]

        def drain():
            cluster.ask("/nodes/worker4/drain", method="POST")
            values.update(dict.fromkeys(values, b"new"))
            fill(cluster, values)
            eventually(lambda: "worker4" not in json.dumps(cluster.ask("/partitions")), "worker4 is drained")

        copies = collections.Counter(self.save_around(cluster, drain, lambda query: query["partition"] == "7"))
        self.check(values)
        self.assertGreater(copies.total(), 8)
        for old, new in zip(before, cluster.ask("/partitions")["partitions"], strict=True):
            if (old["epoch"], old["leader"]) == (new["epoch"], new["leader"]):
                self.assertEqual(copies[old["partition"]], 1)

    def test_the_most_partitions(self):
        cluster, values = self.spread(partitions=512)
        self.shell(cluster.url("worker1"), "kv snapshot save --timeout 60s a.kvsnap")
        self.check(values)

    def test_little_memory_costs_extra_passes_and_no_copy(self):
        cluster = self.cluster(partitions=2, extra=least_memory)
        fill(cluster, ORIGINAL)
        values, passes = dict(ORIGINAL), set()

        def add_keys(query):
            """Adds 20 MiB of changed keys in all, more than the node has for backups."""
            passes.add(query["pass"])
            if (len(values) < 33_000 and query["partition"] == "1") or 900 < len(values) < 33_000:
                keys = {f"{{b}}{len(values) + number}".ljust(480, "k"): b"" for number in range(4_000)}
                values.update(keys)
                fill(cluster, keys)
            return len(values) >= 33_000

        self.assertEqual(self.save_around(cluster, lambda: None, add_keys), [0, 1])
        self.assertGreater(len(passes), 1)
        self.check(values)

    def test_a_save_that_the_writes_outrun_fails_with_the_reason(self):
        cluster = self.cluster(partitions=1, extra=least_memory)

        def overwrite():
            """Replaces more values than the node can preserve."""
            for number in range(10):
                put_bytes(cluster, f"key{number}", bytes(MIB))

        url = self.proxy(cluster.http["worker1"], lambda query: None, overwrite)
        output = self.shell(url, "kv snapshot save --timeout 60s a.kvsnap", status=5)
        self.assertIn("keys change faster than they are downloaded", output)
        self.assertFalse(os.path.exists(self.file))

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

    def test_a_save_waits_for_a_blocked_pipe_without_a_temporary_file(self):
        cluster = self.cluster(partitions=2)
        values = {f"key{number}": bytes([number]) * MIB for number in range(72)}
        for key, value in values.items():
            put_bytes(cluster, key, value)
        # The pipe is blocked for longer than an abandoned scan lasts.
        script = "kv snapshot save --temp-dir missing - | (sleep 65; cat > a.kvsnap)"
        self.assertNotIn("restarting", self.shell(cluster.url(), script))
        self.check(values)
        self.assertIn("--temp-dir", self.shell(cluster.url(), "kv export --temp-dir missing > /dev/null", status=1))
        self.assertIn("TMPDIR", self.shell("", "kv snapshot get - key1 < a.kvsnap", status=1, TMPDIR="missing"))
        self.assertIn("72 keys", self.shell(cluster.url(), "kv export --temp-dir . > /dev/null"))
