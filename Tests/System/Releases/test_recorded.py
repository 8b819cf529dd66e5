"""The clusters that released binaries left in special states. See Tests/Releases/README.md."""

from harness.http import request
from harness.waiting import eventually
from recordings import RecordedCase


class RecordedClusters(RecordedCase):
    def start(self, name):
        self.unpack(f"clusters/{name}")
        self.check_migration()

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
