"""Disks that fill up while the largest values are in flight. Small disks require root."""

import itertools
import json
import os
import pathlib
from concurrent.futures import ThreadPoolExecutor

from harness import configuration
from harness.processes import output
from harness.waiting import eventually
from support import Case, new_cluster

MIB = 1 << 20
OLD_KEYS = [f"old{number}" for number in range(60)]
LARGEST = b"v" * 8 * MIB


class LargeWriteTests(Case):
    def start_on_small_disks(self):
        cluster = new_cluster(3, extra=lambda name: {}, listener={"timeout_ms": 5_000})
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
        self.redis = self.connect(cluster.redis())
        for key in OLD_KEYS:
            self.assertEqual(self.redis.call("SET", key, b"o" * MIB), "OK")
        eventually(self.has_reserves, "each journal has its reserve")

    def has_reserves(self):
        return all(len(list(disk.glob("data/.kv/journal/reserve-*"))) == 12 for disk in self.disks.values())

    def fill(self, names):
        for name in names:
            with open(self.disks[name] / "filler", "wb") as file, self.assertRaisesRegex(OSError, "No space"):
                for offset in itertools.count(step=MIB):
                    os.posix_fallocate(file.fileno(), offset, MIB)

    def write_until_rejected(self, client):
        """Returns the keys that were acknowledged."""
        redis, keys = self.connect(self.cluster.redis()), [f"large{client}-{number}" for number in range(70)]
        for count, key in enumerate(keys):
            if redis.call("SET", key, LARGEST) != "OK":
                return keys[:count]
        raise AssertionError("more was written than the disks can hold")

    def assert_can_be_emptied(self, while_writing=lambda: None):
        with ThreadPoolExecutor() as pool:
            results = pool.map(self.write_until_rejected, range(3))
            while_writing()
            acknowledged = [key for keys in results for key in keys]
        eventually(lambda: isinstance(self.redis.call("DEL", *OLD_KEYS), int), "DEL works")
        self.assertEqual(self.redis.call("EXISTS", *OLD_KEYS), 0)
        for key in acknowledged:
            self.assertTrue(self.redis.call("GET", key) == LARGEST, key)
        eventually(lambda: self.redis.call("FLUSHDB") == "OK", "FLUSHDB works")
        for disk in self.disks.values():
            (disk / "filler").unlink(missing_ok=True)
        eventually(lambda: self.redis.call("SET", "key", LARGEST) == "OK", "writes resume")

    def test_the_followers_disks_fill_up(self):
        self.start_on_small_disks()
        self.fill(self.cluster.followers())
        self.assert_can_be_emptied()

    def test_they_fill_up_while_the_journal_is_in_use(self):
        self.start_on_small_disks()
        followers = self.cluster.followers()

        def fill_after_a_write():
            eventually(lambda: self.redis.call("EXISTS", "large0-0") == 1, "a large value is stored")
            self.fill(followers)

        self.assert_can_be_emptied(fill_after_a_write)
