"""Builds Examples/LMDBStore as the outside package that it is, and uses it as docs/writing-a-backend.md says."""

import pathlib
import re
import subprocess

from case import MIB, BackendCase
from harness.program import ROOT
from harness.waiting import eventually

PACKAGE = pathlib.Path(ROOT, "Examples/LMDBStore")
BUILD = pathlib.Path(ROOT, ".build/example")


def swift(*arguments):
    command = ["swift", *arguments, "--package-path", PACKAGE, "--scratch-path", BUILD, "-debug-info-format", "none"]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if done.returncode or "warning:" in done.stdout:
        raise AssertionError(done.stdout)
    return done.stdout


class ExampleTests(BackendCase):
    @classmethod
    def setUpClass(cls):
        swift("build", "--build-tests")

    def test_the_guide_shows_the_code_of_the_package(self):
        guide = pathlib.Path(ROOT, "docs/writing-a-backend.md").read_text()
        shown = re.findall(r"^```\w+ (\S+\.\w+)\n(.*?)^```", guide, re.MULTILINE | re.DOTALL)
        files = [PACKAGE / "Package.swift", *PACKAGE.glob("Sources/*/*"), *PACKAGE.glob("Tests/*/*")]
        self.assertEqual(dict(shown), {str(path.relative_to(PACKAGE)): path.read_text() for path in files})

    def test_its_own_test_reports_skipped_cases(self):
        output = swift("test", "--skip-build")
        self.assertRegex(output, r"skipped: .*no worker is configured")
        self.assertRegex(output, r"passed after .* with \d+ warnings")

    def test_it_passes_the_suite_and_runs_a_node(self):
        library = str(BUILD / "debug/libkv_example.so")
        self.start({"type": "plugin", "library": library})
        self.write()
        self.restart("worker1")
        self.check()
        self.kv("del", "long")
        eventually(lambda: self.cluster.ask("/nodes/worker1").get("bytes_reusable", 0) > 3 * MIB, lambda: "free pages")
        self.cluster.stop()
        output = self.kv("backend", "verify", "--plugin", library, "--path", self.folder)
        self.assertRegex(output, r"passed +after a power cut|ptrace")
        self.assertIn(", 0 failed", output)
