"""Values on the command line of `kv put`."""

import pathlib
import subprocess
import tempfile
import unittest

from harness.cluster import Cluster
from harness.processes import inherited
from harness.program import executable


class ValueTests(unittest.TestCase):
    def test_a_value_with_an_at_sign_is_rejected_with_both_forms(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kv-values-")))
        cluster = self.enterContext(Cluster(executable(build=False), folder, 1))
        (folder / "it's").write_text("content")

        def shell(line):
            script = f'kv() {{ "{cluster.executable}" --url {cluster.url()} "$@"; }}; {line}'
            return subprocess.run(
                ["sh", "-c", script], cwd=folder, capture_output=True, text=True, env=inherited(), timeout=300
            )

        for line in ('kv put KEY "@it\'s"', 'kv put KEY -- "@it\'s"'):
            rejected = shell(line)
            self.assertEqual((rejected.returncode, shell("kv get KEY").returncode), (64, 3))
        advice = dict(line.strip().split(":  ") for line in rejected.stderr.splitlines() if ":  " in line)
        for meaning, value in (("the file", "content"), ("the text", "@it's")):
            shell(advice[meaning])
            self.assertEqual(shell("kv get KEY").stdout, value)
