"""Restores data directories of real nodes while the controller is down."""

import json
import pathlib
import shutil
import tempfile
import unittest

from harness.cluster import Cluster
from harness.embedded import EmbeddedCluster
from harness.http import JSON, request
from harness.processes import output
from harness.program import executable
from harness.waiting import eventually

VICTIM, WITNESS, UNINFORMED = "worker1", "worker2", "worker3"


class RollbackTest(unittest.TestCase):
    kind = Cluster

    def setUp(self):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        self.cluster = self.enterContext(self.kind(executable(), directory, backend="file", settings={"partitions": 4}))
        self.servers, self.backup = self.cluster.servers, f"{directory}/backup"
        self.put("old")
        if "controller" in self.servers:
            self.servers["controller"].kill()

    def call(self, name, method, path, *content):
        try:
            status, _, body = request(self.cluster.http[name], method, path, *content)
        except OSError:
            return None, ""
        return status, body.decode()

    def put(self, value):
        body = json.dumps({"value": value}).encode()
        eventually(lambda: self.call(VICTIM, "PUT", "/kv/key", JSON, body)[0] == 200, "the put succeeds")

    def assert_value(self, name, value):
        def read():
            status, body = self.call(name, "GET", "/kv/key")
            return status == 200 and json.loads(body)["value"]

        self.assertEqual(eventually(read, f"{name} serves the key"), value)

    def await_rejection(self):
        eventually(lambda: "rolled back" in self.call(VICTIM, "GET", "/health")[1], "the rollback is reported")
        self.assertEqual(self.call(VICTIM, "GET", "/kv/key")[0], 503)

    def restart(self, name):
        self.servers[name].kill()
        self.servers[name].start()

    def saved_position(self):
        """The victim's position in the witness's metadata, which the file backend stores as plain files."""
        victim = self.cluster.ask("/health", VICTIM)["id"]
        path = pathlib.Path(self.cluster.data(WITNESS), ".backend-metadata", "node.peer_marks")
        marks = json.loads(path.read_bytes()[4:]) if path.exists() else []  # A checksum comes first.
        return next((mark["position"] for mark in marks if mark["node"] == victim), 0)

    def position(self):
        lines = self.call(VICTIM, "GET", "/metrics")[1].splitlines()
        return next(int(line.split()[-1]) for line in lines if line.startswith("kv_journal_durable"))

    def roll_back(self, restarts):
        """Leaves the latest value only on the witness, which then crashes and restarts."""
        self.servers[UNINFORMED].kill()
        self.servers[VICTIM].pause()
        output(["cp", "-a", self.cluster.data(VICTIM), self.backup])
        self.servers[VICTIM].resume()
        for _ in range(restarts):
            self.restart(VICTIM)
            self.put("new")
        self.put("new")
        copied = self.position()
        self.put("new")
        eventually(lambda: self.saved_position() > copied, "the witness saves the position")
        self.servers[VICTIM].kill()
        shutil.rmtree(self.cluster.data(VICTIM))
        shutil.move(self.backup, self.cluster.data(VICTIM))
        self.restart(WITNESS)
        self.servers[VICTIM].start()
        self.await_rejection()

    def check_rejection_and_rebuild(self):
        self.roll_back(restarts=0)
        self.servers[WITNESS].kill()
        self.restart(VICTIM)
        self.servers[UNINFORMED].start()
        self.await_rejection()
        status = eventually(lambda: self.call(UNINFORMED, "GET", "/kv/key")[0], "the uninformed node responds")
        self.assertEqual(status, 503)
        self.cluster.start()
        self.assert_value(VICTIM, "new")


class Embedded(RollbackTest):
    kind = EmbeddedCluster

    def test_a_copy_from_the_last_boot_stays_out_until_it_is_rebuilt(self):
        self.check_rejection_and_rebuild()

    def test_recovery_finds_the_restored_node_without_a_majority(self):
        self.roll_back(restarts=1)
        self.assertIsNone(json.loads(request(self.cluster.control[WITNESS], "GET", "/health")[2]).get("active"))
        done = self.cluster.kv("recover", "--yes", "--accept-loss", through=VICTIM)
        self.assertRegex(done.stdout, f"{VICTIM} +restored", done.stderr)
        self.cluster.await_active()
        self.assert_value(VICTIM, "new")


class Separate(RollbackTest):
    def test_a_copy_from_the_last_boot_stays_out_until_it_is_rebuilt(self):
        self.check_rejection_and_rebuild()

    def test_recovery_readmits_a_restored_node(self):
        self.roll_back(restarts=2)
        shutil.rmtree(self.cluster.data("controller"))
        self.cluster.start(wait=False)
        self.assert_value(UNINFORMED, "new")
        eventually(lambda: "kv recover" in self.call("controller", "GET", "/health")[1], "a recovery is needed")
        recover = [executable(), "recover", "--url", self.cluster.url()]
        self.assertRegex(output(recover), f"{VICTIM} +restored")
        output([*recover, "--yes", "--restored", VICTIM, UNINFORMED, "--accept-loss"])
        self.cluster.await_healthy()
        self.cluster.kill()
        for name in self.cluster.nodes:
            self.servers[name].start()
        for name in self.cluster.nodes:
            self.assert_value(name, "new")

    def test_crashes_and_a_backend_conversion_are_not_rollbacks(self):
        self.servers[UNINFORMED].kill()
        for name in (VICTIM, WITNESS, VICTIM):
            self.restart(name)
            self.put(name)
        eventually(self.saved_position, "the witness saves a position")
        self.assertEqual(self.servers[VICTIM].stop(), 0)
        path = pathlib.Path(self.cluster.path)
        configuration = json.loads(path.read_text())
        configuration["nodes"][0]["backend"] = {"type": "sqlite", "path": self.backup}
        path.write_text(json.dumps(configuration))
        output(
            [executable(), "backend", "convert", "--from", self.cluster.data(VICTIM), "--to", f"sqlite:{self.backup}"]
        )
        self.servers[VICTIM].start()
        self.assert_value(VICTIM, VICTIM)
