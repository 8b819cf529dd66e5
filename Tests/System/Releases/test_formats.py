"""A store gets a new disk format only if its directory can no longer be opened by the previous release."""

import contextlib
import pathlib
import sqlite3
import subprocess
import tempfile
import unittest

from harness.program import ROOT, executable


class ConversionFormats(unittest.TestCase):
    def test_a_conversion_to_sqlite_follows_the_level_of_its_source(self):
        for level, wanted in ((8, 1), (9, 2)):
            with self.subTest(level), tempfile.TemporaryDirectory() as directory:
                recording = pathlib.Path(ROOT, "Tests", "Releases", f"level-{level}", "stopped.tar.gz")
                subprocess.run(["tar", "--no-same-owner", "-xzf", recording, "data/worker3"], cwd=directory, check=True)
                command = [executable(), "backend", "convert", "--from", "data/worker3", "--to", "sqlite:new"]
                result = subprocess.run(command, cwd=directory, capture_output=True, text=True)
                self.assertEqual(result.returncode, 0, result.stderr)
                with contextlib.closing(sqlite3.connect(f"{directory}/new/kv.sqlite3")) as database:
                    self.assertEqual(database.execute("PRAGMA user_version").fetchone(), (wanted,))
                    query = "SELECT CAST(value AS TEXT) FROM records WHERE key = 'stopped-counter'"
                    self.assertEqual(database.execute(query).fetchall(), [("41",)])
