"""A crash of the installed binary ends the process, and leads to its source lines."""

import contextlib
import os
import pathlib
import re
import signal
import subprocess
import tempfile
import unittest

from harness.cluster import Cluster
from harness.processes import inherited, output
from harness.program import ROOT, executable, is_optimized

FAULTS = {signal.SIGSEGV: "*(volatile int *)0 = 0", signal.SIGABRT: "abort()"}


@unittest.skipUnless(is_optimized(), "needs the release binary")
class CrashTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.directory = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="kv-crashes-")))
        cls.kv = str(cls.directory / "kv")
        output([f"{ROOT}/Sources/Packaging/strip", executable(), cls.kv])

    def crash(self, number, stderr):
        """Starts a node that crashes when it locks its data directory."""
        library = self.directory / "crash.so"
        source = f"#include <stdlib.h>\nint flock(int file, int operation) {{ {FAULTS[number]}; return 0; }}"
        subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-", "-o", library], input=source.encode(), check=True)
        command = Cluster(self.kv, self.directory, nodes=1).servers["worker1"].command
        environment = inherited() | {"LD_PRELOAD": str(library)}
        return subprocess.run(command, env=environment, cwd=self.directory, stderr=stderr, text=True, timeout=120)

    def test_the_printed_command_names_the_line_that_crashed(self):
        for number in FAULTS:
            with self.subTest(number):
                crashed = self.crash(number, subprocess.PIPE)
                self.assertEqual(crashed.returncode, -number)
                [advice] = re.findall(rf"^kv crashed with signal {number:d}\. .*?: (.*)", crashed.stderr, re.MULTILINE)
                stack = output(["env", f"PATH={self.directory}:{os.environ['PATH']}", "sh", "-c", advice])
                file, line = re.search(r"/(Sources/\S+\.swift):(\d+)", stack).groups()
                self.assertIn("flock(", pathlib.Path(ROOT, file).read_text().splitlines()[int(line) - 1], stack)

    def test_a_blocked_log_does_not_keep_the_process_running(self):
        reader, writer = os.pipe()
        self.addCleanup(os.close, reader)
        self.addCleanup(os.close, writer)
        os.set_blocking(writer, False)
        with contextlib.suppress(BlockingIOError):
            while True:
                os.write(writer, b"\n")
        os.set_blocking(writer, True)
        self.assertEqual(self.crash(signal.SIGSEGV, writer).returncode, 128 + signal.SIGSEGV)
