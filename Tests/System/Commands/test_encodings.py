"""Files as editors and shells on Windows save them."""

import pathlib
import subprocess
import tempfile
import unittest

from harness.cluster import Cluster
from harness.processes import inherited
from harness.program import executable


class EncodingTests(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kv-encodings-")))

    def kv(self, *arguments, status=0):
        command = [executable(build=False), *arguments]
        done = subprocess.run(command, cwd=self.folder, capture_output=True, text=True, env=inherited(), timeout=300)
        self.assertEqual(done.returncode, status, done.stderr)
        return done

    def check(self, text, *command):
        """The command has the same output for the text in every form, after the advice if it gives any."""
        file = self.folder / "FILE"
        file.write_text(text, "utf-8")
        expected = self.kv(*command, "FILE").stdout
        file.write_text(text, "utf-8-sig", newline="\r\n")
        self.assertEqual(self.kv(*command, "FILE").stdout, expected)
        file.write_text(text, "utf-16", newline="\r\n")
        report = self.kv(*command, "FILE", status=1).stderr
        self.assertIn("is not UTF-8 text", report)
        subprocess.run(report.split("`")[1], shell=True, cwd=self.folder, check=True)
        (self.folder / "NEW_FILE").replace(file)
        self.assertEqual(self.kv(*command, "FILE").stdout, expected)
        return expected

    def test_a_configuration(self):
        self.kv("init")
        self.assertIn("nodes", self.check((self.folder / "cluster.json").read_text(), "config", "show"))

    def test_a_transaction(self):
        cluster = self.enterContext(Cluster(executable(build=False), self.folder, 1))
        self.kv("--url", cluster.url(), "put", "é", "stored")
        text = '{\n  "then": [{"op": "get", "key": "é"}]\n}\n'
        self.assertIn("stored", self.check(text, "--url", cluster.url(), "txn"))
