"""Disks that fill up while the largest values are in flight. Small disks require root."""

import itertools
import json
import os
import pathlib
import subprocess
from concurrent.futures import ThreadPoolExecutor

from harness import configuration
from harness.disks import fill_disk
from harness.processes import output
from harness.waiting import eventually
from support import Case, new_cluster

MIB = 1 << 20
LARGEST = b"v" * 8 * MIB


class LargeWriteTests(Case):
    def start_on_small_disks(self, databases=("redis",), old_megabytes=60):
        options = {"extra": lambda name: {}, "listener": {"timeout_ms": 5_000}, "databases": databases}
        cluster = new_cluster(3, {"partitions": 16}, **options)
        self.disks = {name: pathlib.Path(cluster.folder, f"disk-{name}") for name in cluster.nodes}
        for disk in self.disks.values():
            disk.mkdir()
            try:
                output(["mount", "-t", "tmpfs", "-o", "size=500m", "none", str(disk)])
            except OSError as error:
                self.skipTest(str(error))
            self.addCleanup(output, ["umount", "--lazy", str(disk)])
        content = json.loads(pathlib.Path(cluster.path).read_text())
        for node in content["nodes"]:
            node["backend"]["path"] = str(self.disks[node["name"]] / "data")
        configuration.write(cluster.path, content)
        self.cluster = self.watch(self.enterContext(cluster))
        self.databases = {name: self.connect(cluster.redis(database=name)) for name in databases}
        self.redis = self.databases[databases[0]]
        self.old_keys = [f"old{number}" for number in range(old_megabytes // len(databases))]
        for redis, key in itertools.product(self.databases.values(), self.old_keys):
            self.assertEqual(redis.call("SET", key, b"o" * MIB), "OK")
        eventually(self.has_reserves, "each journal has its reserve")

    def has_reserves(self):
        return all(
            [path.name for path in disk.glob("data/.kv/journal/reserve*")] == ["reserve"]
            for disk in self.disks.values()
        )

    def fill(self, names):
        for name in names:
            with open(self.disks[name] / "filler", "wb") as file, self.assertRaisesRegex(OSError, "No space"):
                for offset in itertools.count(step=MIB):
                    os.posix_fallocate(file.fileno(), offset, MIB)

    def remove_fillers(self):
        for disk in self.disks.values():
            (disk / "filler").unlink(missing_ok=True)
        eventually(lambda: self.redis.call("SET", "key", LARGEST) == "OK", "writes resume")

    def count(self, prefix):
        """The number of the database's stored records with this prefix."""
        return len(self.cluster.ask(f"/keys?prefix=%7Bredis%7D{prefix}", self.cluster.nodes[0])["keys"])

    def write_until_rejected(self, database, client):
        """Returns the keys that were acknowledged."""
        redis = self.connect(self.cluster.redis(database=database))
        keys = [f"large{client}-{number}" for number in range(70)]
        for count, key in enumerate(keys):
            if redis.call("SET", key, LARGEST) != "OK":
                return keys[:count]
        raise AssertionError("more was written than the disks can hold")

    def test_a_restore_frees_disks_that_are_full_of_collections(self):
        self.start_on_small_disks()
        snapshot = [self.cluster.executable, "--url", self.cluster.url(), "snapshot"]
        file = f"{self.cluster.folder}/good.kvsnap"
        self.redis.pipeline([["DEL", *self.old_keys], ["RPUSH", "kept", "a", "b"]])
        output([*snapshot, "save", file])
        self.assertEqual(self.redis.call("DEL", "kept"), 1)
        # Only the last megabytes need to be data.
        for disk in self.disks.values():
            fill_disk(disk, leave=100 * MIB)

        def is_full():
            return all("OOM" in str(self.redis.call("RPUSH", "junk", b"j" * size)) for size in (500_000, 1))

        eventually(lambda: any(is_full() for _ in range(50)), "full disks")
        output([*snapshot, "restore", "--replace", "--yes", file])
        self.assertEqual(self.redis.pipeline([["KEYS", "*"], ["LRANGE", "kept", 0, -1]]), [[b"kept"], [b"a", b"b"]])

    def test_a_restore_that_cannot_fit_resumes_after_a_failover_and_with_more_space(self):
        self.start_on_small_disks(old_megabytes=0)
        snapshot = [self.cluster.executable, "--url", self.cluster.url(), "snapshot"]
        file = f"{self.cluster.folder}/good.kvsnap"
        self.assertEqual(self.redis.call("RPUSH", "kept", "a", "b"), 2)
        output([*snapshot, "save", file])
        self.redis.pipeline([["DEL", "kept"], ["RPUSH", "junk", "j"]])
        followers = self.cluster.followers()
        self.fill(self.cluster.nodes)
        eventually(lambda: self.cluster.ask("/health")["reason_codes"].count("node_degraded") == 3, "full disks")
        restore = [*snapshot, "restore", "--replace", "--yes", file]
        done = subprocess.run(restore, capture_output=True, text=True)
        self.assertEqual(done.returncode, 5, done.stderr)
        self.assertIn("disks are full", done.stderr)
        (leader,) = set(self.cluster.nodes) - set(followers)
        self.cluster.servers[leader].kill()
        for disk in self.disks.values():
            (disk / "filler").unlink()
        self.cluster.servers[leader].start()
        redis = self.connect(self.cluster.redis(followers[0]))
        eventually(lambda: "LOADING" in str(redis.call("KEYS", "*")), "the database is still paused")
        output(restore)
        self.assertEqual(redis.pipeline([["KEYS", "*"], ["LRANGE", "kept", 0, -1]]), [[b"kept"], [b"a", b"b"]])

    def empty(self, redis, writers):
        eventually(lambda: isinstance(redis.call("DEL", *self.old_keys), int), "DEL works")
        self.assertEqual(redis.call("EXISTS", *self.old_keys), 0)
        for key in (key for writer in writers for key in writer.result()):
            self.assertTrue(redis.call("GET", key) == LARGEST, key)
        eventually(lambda: redis.call("FLUSHDB") == "OK", "FLUSHDB works")

    def assert_can_be_emptied(self, while_writing=lambda: None):
        with ThreadPoolExecutor(3 * len(self.databases)) as pool:
            writers = {
                name: [pool.submit(self.write_until_rejected, name, client) for client in range(3)]
                for name in self.databases
            }
            while_writing()
        # One database may have to wait for the space that the deletes in another free.
        with ThreadPoolExecutor(len(self.databases)) as pool:
            list(pool.map(self.empty, self.databases.values(), writers.values()))
        self.remove_fillers()

    def fill_after_a_write(self, names):
        keys = [f"large{client}-0" for client in range(3)]
        eventually(lambda: self.redis.call("EXISTS", *keys) in (1, 2, 3), "a large value is stored")
        self.fill(names)

    def test_the_followers_disks_fill_up(self):
        self.start_on_small_disks()
        self.fill(self.cluster.followers())
        self.assert_can_be_emptied()

    def test_they_fill_up_while_the_journal_is_in_use(self):
        self.start_on_small_disks()
        followers = self.cluster.followers()
        self.assert_can_be_emptied(lambda: self.fill_after_a_write(followers))

    def fill_while_applying(self, keys):
        """Returns whether some of the writes wait for space, which depends on how quickly the disks fill."""
        self.remove_fillers()
        self.assertIsInstance(self.redis.call("DEL", "key", *keys), int)
        with ThreadPoolExecutor(1) as pool:
            reply = pool.submit(self.redis.call, "MSET", *(word for key in keys for word in (key, b"v" * MIB)))
            eventually(lambda: reply.done() or self.count("0/new"), "the first step is applied")
            self.fill(self.cluster.nodes)
            self.assertEqual(reply.result(), "OK")
        return self.count("!w/") > 0

    def test_they_fill_up_while_a_large_transaction_is_applied(self):
        self.start_on_small_disks()
        keys = [f"new{number}" for number in range(120)]
        eventually(lambda: self.fill_while_applying(keys), "writes wait for space")
        self.assertTrue(self.redis.call("GET", keys[-1]) == b"v" * MIB)
        eventually(lambda: isinstance(self.redis.call("DEL", *keys), int), "DEL works")
        eventually(lambda: self.count("!w/") == 0, "the staged writes are deleted")
        self.assertEqual(self.redis.call("DBSIZE"), len(self.old_keys))

    def test_all_disks_fill_up_while_several_databases_are_written(self):
        self.start_on_small_disks(tuple(f"db{number}" for number in range(5)))
        self.assert_can_be_emptied(lambda: self.fill_after_a_write(self.cluster.nodes))
