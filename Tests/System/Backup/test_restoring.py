"""Versions after a restore, pipes, permissions, older releases and recovery."""

import glob
import json
import os
import unittest

from fixture import BackupCase, entries, fill, put, version
from harness import snapshots
from harness.cluster import Cluster
from harness.configuration import majority
from harness.program import ROOT
from harness.waiting import eventually

KEYS = [f"key{number}" for number in range(16)]


def new_versions(cluster):
    """Versions from all partitions, of keys that no snapshot has."""
    return [put(cluster, f"lock{number}") for number in range(16)]


class VersionTests(BackupCase):
    def test_versions_exceed_those_that_the_original_issued_after_the_backup(self):
        original, restored = self.cluster(), self.cluster(nodes=3, partitions=8)
        fill(original, dict.fromkeys(KEYS, b"saved"))
        self.shell(original.url(), "kv snapshot save a.kvsnap; kv recover --yes --accept-loss --restored worker1")
        eventually(lambda: put(original, "probe")[0] > 1_000_000, "the recovery raises versions")
        highest = max(new_versions(original))
        restored.servers["controller"].kill()
        self.shell(restored.url("worker2"), "kv snapshot restore a.kvsnap")
        restored.kill()
        restored.start()
        self.assertEqual(entries(restored).keys(), set(KEYS))
        self.assertGreater(min(version(entry["version"]) for entry in entries(restored).values()), highest)
        self.assertGreater(min(new_versions(restored)), highest)

    def test_each_generation_is_higher_even_if_its_snapshot_is_empty(self):
        first, second, third = (self.cluster() for _ in range(3))
        for source, target in ((first, second), (second, third)):
            self.shell(source.url(), f"kv snapshot save --prefix none - | kv snapshot restore --url {target.url()} -")
            self.assertGreater(min(new_versions(target))[0], max(new_versions(source))[0] + 10**13)
        notes = self.shell(first.url(), "kv snapshot save --prefix none none.kvsnap 2>&1")
        self.assertIn("no key has this prefix", notes)
        self.shell(first.url(), "kv snapshot save a.kvsnap")
        highest = max(new_versions(third))
        self.shell(first.url(), f"kv snapshot restore --overwrite --above {'.'.join(map(str, highest))} a.kvsnap")
        self.assertGreater(min(new_versions(first)), highest)

    def test_records_reveal_the_versions_if_the_header_does_not(self):
        source, target = self.cluster(partitions=1), self.cluster()
        source.ask(f"/restore/floor?partition=0&counter={10**15}", method="POST")
        put(source, "key")
        self.shell(source.url(), f"kv snapshot save --node worker1 - | kv snapshot restore --url {target.url()} -")
        self.assertGreater(version(entries(target)["key"]["version"])[0], 10**15 + 10**13)

    def test_snapshots_of_all_releases_restore(self):
        cluster = self.cluster()
        for path in glob.glob(os.path.join(ROOT, "Tests", "Releases", "level-*", "all.kvsnap")):
            self.shell(cluster.url(), 'kv snapshot restore --overwrite "$FILE"', FILE=path)
        self.assertGreater(min(version(entry["version"]) for entry in entries(cluster).values())[0], 10**13)


class PipeTests(BackupCase):
    def test_named_pipes_keep_values_and_expiry_times(self):
        source, target = self.cluster(), self.cluster()
        put(source, "key", "value", ttl=36_000)
        script = f"mkfifo pipe; kv snapshot save pipe & kv snapshot restore --url {target.url()} <(cat pipe)"
        self.shell(source.url(), script)
        saved, restored = entries(source)["key"], entries(target)["key"]
        self.assertEqual(restored["value"], "value")
        self.assertAlmostEqual(restored["expires_at"], saved["expires_at"], delta=600_000)


class PermissionTests(BackupCase):
    def test_tokens_limit_scans_and_floors(self):
        security = os.path.join(self.folder, "security")
        cluster = Cluster(self.binary, self.folder, 1, settings={"partitions": 1, "security_folder": security})
        cluster.command("security", "init")
        options = {"reader": [], "writer": ["--permissions", "write"]}
        options["tenant"] = [*options["writer"], "--prefix", "app/"]
        tokens = {name: cluster.command("security", "add", name, *more).strip() for name, more in options.items()}
        self.addCleanup(cluster.kill)
        cluster.start(wait=False)

        def run(name, script, status=0):
            url = cluster.url().replace("http:", "https:")
            return self.shell(url, script, status, KV_CA=os.path.join(security, "ca.crt"), KV_TOKEN=tokens[name])

        run("writer", "until kv put app/a 1; do sleep 0.1; done; kv put secret 2")
        run("reader", "kv snapshot save all.kvsnap")
        self.assertIn("permission denied", run("tenant", "kv snapshot save a.kvsnap", 1))
        run("tenant", "kv snapshot save --prefix app/ a.kvsnap")
        self.assertEqual(snapshots.read(self.file), {"app/a": b"1"})
        copy = "kv snapshot save --node worker1 --prefix app/ - | kv snapshot restore -"
        self.assertIn("write permission for all keys", run("tenant", "kv snapshot restore a.kvsnap", 1))
        self.assertIn("write permission for all keys", run("tenant", "kv snapshot restore --dry-run a.kvsnap"))
        self.assertNotIn("warning", run("writer", copy))
        post = 'curl -s --cacert "$KV_CA" --oauth2-bearer "$KV_TOKEN" -X POST '
        post += '"$KV_URL/restore/floor?partition=0&counter=%d"'
        for name, counter in (("reader", 9), ("tenant", 9), ("writer", 2**52 + 1)):
            self.assertEqual(json.loads(run(name, post % counter))["code"], "forbidden")


@unittest.skipUnless(os.environ.get("RELEASED_KV"), "RELEASED_KV is not set")
class ReleaseTests(BackupCase):
    def test_backups_work_throughout_an_upgrade(self):
        released = os.path.abspath(os.environ["RELEASED_KV"])
        cluster = self.cluster(nodes=3, binary=released)
        put(cluster, "key")
        copy = "kv snapshot save --force a.kvsnap; kv snapshot restore a.kvsnap"
        for server in (None, *cluster.servers.values()):
            if server:
                server.stop()
                server.command[0] = self.binary
                cluster.start()
            self.assertNotIn("warning", self.shell(cluster.url(), copy))
            self.assertEqual(json.loads(self.shell(cluster.url(), "kv export 2>/dev/null"))["key"], "key")
        unfinalized = self.cluster(binary=released)
        self.shell(unfinalized.url(), "kv snapshot restore a.kvsnap", BINARY=released)
        self.assertEqual(entries(unfinalized)["key"]["value"], "x")
        self.shell(cluster.url(), "kv upgrade finish")
        eventually(lambda: all(cluster.ask("/backup", name)["level"] >= 12 for name in cluster.nodes), "the new level")
        self.assertNotIn("warning", self.shell(cluster.url(), copy))
        downgraded = self.cluster(binary=released)
        self.assertIn("format 2", self.shell(downgraded.url(), "kv snapshot restore a.kvsnap", 1, BINARY=released))
        self.shell(downgraded.url(), "kv snapshot restore a.kvsnap")
        self.assertEqual(entries(downgraded)["key"]["value"], "x")


class RecoveryTests(BackupCase):
    def test_recover_names_the_partitions_with_incomplete_transactions(self):
        cluster = self.cluster(nodes=2, partitions=8, replication=majority(1))
        partitions = cluster.ask("/partitions")["partitions"]
        affected = [one["partition"] for one in partitions if one["members"] == ["worker2"]]
        self.assertNotIn("transactions", self.shell(cluster.url(), "kv recover"))
        for options in ("", "--yes --accept-loss"):
            output = self.shell(cluster.url(), f"kv recover --restored worker2 {options}")
            line = output.partition("transactions may be incomplete in these partitions: ")[2].splitlines()[0]
            ranges = [part.split("-") for part in line.split(", ")]
            self.assertEqual([n for ends in ranges for n in range(int(ends[0]), int(ends[-1]) + 1)], affected)

    def test_versions_increase_in_a_partition_that_lost_all_replicas(self):
        cluster = self.cluster(nodes=2, replication=majority(1))
        highest = max(new_versions(cluster))
        cluster.servers["worker2"].kill()
        eventually(lambda: cluster.ask("/health")["nodes"]["up"] == 1, "worker2 is down")
        self.shell(cluster.url(), "kv recover --yes --accept-loss")
        eventually(
            lambda: all(one["state"] == "ok" for one in cluster.ask("/partitions")["partitions"]), "the recovery"
        )
        self.assertGreater(min(new_versions(cluster))[0], highest[0])
