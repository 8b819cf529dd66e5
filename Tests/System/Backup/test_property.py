"""Whatever the store accepts, a backup restores. TEST_BACKUP_SEEDS sets the number of seeds."""

import contextlib
import os
import random
import subprocess
import tempfile

from contents import DATABASES, LARGEST_ELEMENT, Writer, contents, wipe
from fixture import BackupCase
from harness.redis_servers import RedisCluster

FIRST_SEED = int(os.environ.get("TEST_SEED", 0))
SEEDS = int(os.environ.get("TEST_BACKUP_SEEDS", 2))
SEEDS_PER_CLUSTER = 20
BACKENDS = ("lmdb", "sqlite", "file")


class PropertyTests(BackupCase):
    def test_random_data_is_restored_into_an_empty_cluster_and_over_a_changed_one(self):
        seeds = range(FIRST_SEED, FIRST_SEED + SEEDS)
        for start in seeds[::SEEDS_PER_CLUSTER]:
            with self.mixed(3, 4, start) as source, self.mixed(1, 2, start // SEEDS_PER_CLUSTER) as target:
                for seed in range(start, min(start + SEEDS_PER_CLUSTER, seeds.stop)):
                    with self.subTest(seed=seed):
                        pick = random.Random(seed)
                        # The largest values are slow to compare, so only the long runs reach them.
                        writer = Writer(pick, LARGEST_ELEMENT) if seed % 10 == 9 else Writer(pick)
                        self.check(pick, writer, source, target)

    @contextlib.contextmanager
    def mixed(self, nodes, partitions, rotation):
        backends = {f"worker{number + 1}": BACKENDS[(number + rotation) % len(BACKENDS)] for number in range(nodes)}
        backends["controller"] = "lmdb"
        settings = {"partitions": partitions, "fail_after_ms": 20_000}
        with (
            tempfile.TemporaryDirectory(dir=self.folder) as folder,
            RedisCluster(self.binary, folder, nodes, backends, settings, databases=DATABASES) as cluster,
        ):
            cluster.await_settled()
            yield cluster

    @contextlib.contextmanager
    def lock(self, cluster, name):
        command = [self.binary, "lock", "--url", cluster.url(), "--ttl", "24h", name, "--", "sh", "-c", "echo; cat"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
            self.assertEqual(holder.stdout.readline(), b"\n")
            yield

    def check(self, pick, writer, source, target):
        wipe(source)
        wipe(target)
        writer.write(source)
        with self.lock(source, "locks/held"):
            saved = contents(source)
            self.shell(source.url(), "kv snapshot save --force a.kvsnap")
        self.shell(target.url(), f"kv snapshot restore {pick.choice(['a.kvsnap', '- < a.kvsnap'])}")
        self.assert_contents(target, saved)

        writer.write(source)
        if prefix := pick.choice(["", "", "app/", "{redis}", "{o"]):
            kept = {name: value for name, value in contents(source).items() if not name[0].startswith(prefix)}
            self.shell(source.url(), 'kv snapshot restore --replace --yes --prefix "$PREFIX" a.kvsnap', PREFIX=prefix)
            self.assert_contents(source, kept | {name: saved[name] for name in saved if name[0].startswith(prefix)})
        self.shell(source.url(), f"kv snapshot restore --replace --yes {pick.choice(['a.kvsnap', '- < a.kvsnap'])}")
        self.assert_contents(source, saved)

    def assert_contents(self, cluster, expected):
        actual = contents(cluster)
        differences = [
            f"{name!r:.100}: {actual.get(name)!r:.100} instead of {expected.get(name)!r:.100}"
            for name in actual.keys() | expected.keys()
            if actual.get(name) != expected.get(name)
        ]
        self.assertEqual(differences, [])
