"""The clusters that released binaries left in special states. See Tests/Releases/README.md."""

import json
import pathlib
import tempfile
import unittest

from harness import recorded
from harness.http import SECURITY, request
from harness.program import ROOT, executable
from harness.waiting import eventually

DIRECTORY = pathlib.Path(ROOT, "Tests/Releases/clusters")


def order(version):
    return [int(part) for part in version.split(".")]


class RecordedClusters(unittest.TestCase):
    def start(self, name):
        """Checks every key before the upgrade is finalized, and after that and another crash."""
        self.directory = self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp"))
        self.shape = json.loads((DIRECTORY / f"{name}.json").read_text())
        recorded.unpack(DIRECTORY / f"{name}.tar.gz", self.directory)
        self.cluster = recorded.cluster(executable(), self.directory, self.shape)
        if tokens := self.shape.get("tokens"):
            self.cluster.command("security", "init")
            pathlib.Path(self.directory, "security/admin.token").write_text(tokens["admin"])
            SECURITY.use(f"{self.directory}/security")
            self.addCleanup(SECURITY.__init__)
        self.enterContext(self.cluster)
        self.check_keys()
        self.cluster.ask("/upgrade/finish", method="POST")
        self.cluster.kill()
        self.cluster.start()
        self.check_keys()

    def check_keys(self):
        self.assertGreater(len(self.shape["keys"]), 100)
        for number, (key, expected) in enumerate(self.shape["keys"].items()):
            address = self.cluster.http[self.cluster.nodes[number % 3]]
            status, _, body = request(address, "GET", f"/kv/{key}?timeout=20000")
            self.assertEqual(status, 200 if expected else 404, key)
            if expected:
                found = json.loads(body)
                for field in ("value", "expires_at"):
                    self.assertEqual(found.get(field), expected.get(field), key)
                # A new leader may write a record again.
                self.assertGreaterEqual(order(found["version"]), order(expected["version"]), key)

    def check_tokens(self):
        def status(name, key, address):
            return request(address, "GET", f"/kv/{key}", {"Authorization": f"Bearer {self.shape['tokens'][name]}"})[0]

        for address in self.cluster.http.values():
            cases = [("reader", "key-1"), ("reader", "flushed-1"), ("revoked", "key-1")]
            self.assertEqual([status(*case, address) for case in cases], [200, 403, 401])

    def test_an_embedded_controller_and_its_undo_file(self):
        self.start("embedded-653c7a1e")
        self.cluster.kv("undo", "--yes", f"{self.directory}/undo.kvsnap").check_returncode()
        for key, value in self.shape["undo"].items():
            self.assertEqual(self.cluster.ask(f"/kv/{key}", "worker2")["value"], value)

    def test_replicated_tokens(self):
        self.start("secured-653c7a1e")
        self.check_tokens()

    def test_tokens_that_are_only_in_a_file(self):
        self.start("secured-f6fa3a7")
        self.check_tokens()

    def test_an_interrupted_drain_finishes(self):
        self.start("moving-f6fa3a7")
        eventually(lambda: self.cluster.ask("/nodes/worker4")["replicas"] == 0, "the drain")
        self.check_keys()

    def test_an_unfinalized_upgrade_from_level_5(self):
        self.start("unfinalized-5-653c7a1e")

    def test_an_unfinalized_upgrade_from_level_10(self):
        self.start("unfinalized-10-653c7a1e")
