"""The clients behind Apache's default `ProxyPass`, which rewrites `Host` and has its own error pages."""

import concurrent.futures
import os
import subprocess
import tempfile
import unittest

import kvstore
from harness import proxies
from harness.cluster import Cluster
from harness.processes import end, inherited, output, spawn
from harness.program import executable
from harness.waiting import eventually


class ApacheTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="kv-apache-"))
        cls.cluster = cls.enterClassContext(Cluster(executable(build=False), cls.folder, 1, settings={"partitions": 2}))
        cls.url = cls.enterClassContext(proxies.proxy("apache2", cls.cluster.http["controller"], keeps_host=False))
        cls.url += "/store"
        cls.store = cls.enterClassContext(kvstore.Client(cls.url, discover=False, timeout=60))

    def command(self, *words):
        return [executable(build=False), "--url", self.url, *words]

    def test_conditions_and_compressible_values(self):
        value = b"a" * 500_000
        version = self.store.put("large/a", value, if_absent=True)
        entry = self.store.get("large/a")
        self.assertEqual((entry.value, entry.version), (value, version))
        with self.assertRaises(kvstore.Conflict) as raised:
            self.store.put("large/a", b"", if_absent=True)
        self.assertEqual(raised.exception.version, version)
        output(self.command("del", "large/a", "--if-version", version))
        self.assertIsNone(self.store.get("large/a"))

    def test_concurrent_calls(self):
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            sums = pool.map(lambda _: self.store.increment("counters/a"), range(200))
        self.assertEqual(sorted(sums), list(range(1, 201)))

    def test_views_follow_a_session_under_a_lock(self):
        with (
            spawn(self.command("watch", "--view", "up/"), env=inherited(), stdout=subprocess.PIPE) as printer,
            self.store.view("up/") as view,
        ):
            try:
                with self.store.lock("locks/a", ttl=600), self.store.session(ttl=600) as session:
                    session.put("up/a", b"ready")
                    eventually(lambda: "up/a" in view and view.is_current, "the view has the key")
                    self.assertTrue(any(b"ready" in line for line in printer.stdout))
                eventually(lambda: not view, "the view is empty")
            finally:
                end(printer)

    def test_the_cli_checks_the_cluster_and_saves_a_snapshot(self):
        self.store.put("saved/a", b"1")
        output(self.command("status", "--wait", "60"))
        output(self.command("snapshot", "save", path := os.path.join(self.folder, "snapshot")))
        self.assertIn("saved/a", output([executable(build=False), "snapshot", "ls", path]))

    def test_a_path_that_is_not_the_base_of_the_api_writes_nothing(self):
        with kvstore.Client(self.url + "/kv", discover=False, timeout=60) as store:
            self.assertRaisesRegex(kvstore.Invalid, "remove its path", store.put, "a", b"")
            self.assertRaisesRegex(kvstore.Invalid, "remove its path", store.get, "a")
        self.assertIsNone(self.store.get("kv/a"))
