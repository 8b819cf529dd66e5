"""A configuration that contradicts its intent is named by `kv config check` and by the status."""

import json
import pathlib
import subprocess
import tempfile
import unittest

from harness import configuration
from harness.cluster import Cluster
from harness.processes import inherited
from harness.program import executable
from harness.waiting import eventually


class ConfigurationTests(unittest.TestCase):
    def setUp(self):
        self.folder = self.enterContext(tempfile.TemporaryDirectory(prefix="kv-settings-"))
        self.cluster = Cluster(executable(build=False), self.folder, 2, settings={"partitions": 2, "heartbeat_ms": 100})
        self.addCleanup(self.cluster.kill)
        self.content = json.loads(pathlib.Path(self.cluster.path).read_text())

    def restart(self):
        """Returns the warnings of the check, and the status's notes."""
        self.cluster.kill()
        configuration.write(self.cluster.path, self.content)
        command = [self.cluster.executable, "config", "check", self.cluster.path]
        check = subprocess.run(command, cwd=self.folder, env=inherited(), capture_output=True, text=True, check=True)
        self.cluster.start()
        warnings = [line for line in check.stderr.splitlines() if "warning" in line]
        return "\n".join(warnings), "\n".join(self.cluster.ask("/health")["notes"])

    def test_paths_and_limits(self):
        self.content["nodes"][0] |= {"limits": {"max_value_bytes": "8MiB"}}
        self.content["nodes"][1]["backend"]["path"] = "~/kv"
        self.content["controller"]["backend"]["path"] = "${HOME}/kv"
        for path in ("~/kv", "${HOME}/kv"):
            pathlib.Path(self.folder, path).mkdir(0o700, parents=True)
        for text in self.restart():
            self.assertIn("max_value_bytes is 1048576 on worker2 but 8388608 on worker1", text)
        self.cluster.ask("/kv/small", method="PUT", document={"value": "kept"})
        self.cluster.kill()
        self.content["cluster"]["limits"] = self.content["nodes"][0].pop("limits")
        for name, server in (("worker2", self.content["nodes"][1]), ("controller", self.content["controller"])):
            pathlib.Path(self.folder, server["backend"]["path"]).rename(self.cluster.data(name))
            server["backend"]["path"] = self.cluster.data(name)
        self.assertNotRegex("".join(self.restart()), "max_value_bytes")
        for name in self.cluster.http:
            self.cluster.ask("/kv/large", name, "PUT", {"value": "x" * 4_000_000})
        self.assertEqual(self.cluster.ask("/kv/small")["value"], "kept")

    def test_a_changed_name(self):
        self.cluster.start()
        self.cluster.ask("/kv/a", method="PUT", document={"value": "kept"})
        eventually(pathlib.Path(self.cluster.data("worker1"), ".kv/cluster-name").exists, "the saved name")
        self.content["cluster"]["name"] = "other"
        for text in self.restart():
            self.assertRegex(text, r"cluster\.name.* test.* cannot be renamed")
        self.content["cluster"]["name"] = "test"
        self.assertNotIn("cluster.name", "".join(self.restart()))
        self.assertEqual(self.cluster.ask("/kv/a")["value"], "kept")
