"""Nodes run on a backend that takes every freedom of the contract: Tests/Support/LaxBackend."""

import json
import re
import shutil

from case import LAX_PLUGIN, PRODUCTS, BackendCase
from harness.http import request
from harness.waiting import eventually

LMDB = {"type": "lmdb"}


class Lifecycle:
    lax = other_lax = None

    def survive_restarts(self):
        self.write(300)
        self.cluster.stop()
        self.cluster.start()
        self.check()
        self.write()
        self.cluster.kill()
        self.cluster.start()
        self.check()

    def convert_back_and_forth(self):
        for backend in (LMDB, self.lax):
            self.convert("worker1", backend)
            self.restart("worker1")
            self.check()
        self.kv("backend", "compact", "worker1")
        self.check()

    def assert_nothing_was_corrupt(self):
        for name in self.cluster.nodes:
            self.assertEqual(re.findall(r".*(?:corrupt|quarantine|disk is|storage failed).*", self.log(name)), [])

    def restore(self, snapshot):
        self.cluster.kill()
        self.start(self.lax)
        self.kv("snapshot", "restore", snapshot)
        self.check()

    def test_alone(self):
        self.start(self.lax)
        self.survive_restarts()
        self.convert_back_and_forth()
        metrics = request(self.cluster.http["worker1"], "GET", "/metrics")[2].decode()
        families = re.findall(r"^# TYPE (\S+)", metrics, re.MULTILINE)
        self.assertEqual(sorted(families), sorted({*families, "kv_backend_bytes"}))
        self.kv("snapshot", "save", self.folder / "a.kvsnap")
        self.assert_nothing_was_corrupt()
        self.restore(self.folder / "a.kvsnap")

    def test_in_a_mixed_cluster(self):
        self.start(self.lax, self.other_lax, LMDB)
        self.survive_restarts()
        self.cluster.servers["worker1"].kill()
        shutil.rmtree(self.data("worker1"))
        self.write()
        self.cluster.start()
        self.cluster.await_settled()
        self.check()
        self.convert_back_and_forth()
        self.kv("snapshot", "save", self.folder / "a.kvsnap")
        self.assert_nothing_was_corrupt()
        self.restore(self.folder / "a.kvsnap")


class PluginTests(Lifecycle, BackendCase):
    lax, other_lax = LAX_PLUGIN, {"type": "file"}

    def test_offline_commands(self):
        self.start(self.lax)
        self.write(100)
        self.cluster.servers["worker1"].kill()
        library, source = f"library={LAX_PLUGIN['library']}", self.data("worker1")
        self.kv("snapshot", "save", "--data-dir", source, "--option", library, self.folder / "a.kvsnap")
        for target, flag in (f"lmdb:{self.folder}/a", "--from-option"), (f"plugin:{self.folder}/b", "--option"):
            advice = self.kv("backend", "convert", "--from", source, "--to", target, flag, library)
            backend = json.loads(re.search(r'now set "backend": (.*) in the configuration', advice)[1])
            self.configure("worker1", backend)
            self.cluster.start()
            self.check()
            self.assertEqual(self.cluster.servers["worker1"].stop(), 0)
            source = backend["path"]
        self.restore(self.folder / "a.kvsnap")


class SwiftTests(Lifecycle, BackendCase):
    """The plugin interface hides short pages and most statistics, so these nodes have the backend compiled in."""

    server = str(PRODUCTS / "kv-lax-server")
    lax, other_lax = {"type": "lax"}, {"type": "lax_atomic"}

    def test_a_corrupt_block_leads_to_a_rebuild(self):
        self.start({"type": "lax_blocks"}, self.lax, LMDB)
        self.write()
        self.check()
        self.assertEqual(self.cluster.servers["worker1"].stop(), 0)
        database, sample = self.data("worker1") / "kv.sqlite3", self.values["long"][5000:5016]
        content = database.read_bytes()
        self.assertIn(sample, content)
        database.write_bytes(content.replace(sample, bytes(len(sample))))
        self.cluster.start(wait=False)
        eventually(lambda: ".kv-old-lax_blocks" in self.entries("worker1"), lambda: self.log("worker1"))
        self.cluster.await_settled()
        self.check()
