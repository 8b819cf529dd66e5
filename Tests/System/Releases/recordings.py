"""Runs clusters on the data directories in Tests/Releases, and checks their keys. See the README there."""

import contextlib
import json
import pathlib
import signal
import sqlite3
import subprocess
import tempfile
import unittest
import urllib.parse

from harness import recorded
from harness.http import SECURITY, request
from harness.program import ROOT, executable
from harness.waiting import eventually, problem_of

RELEASES = pathlib.Path(ROOT, "Tests/Releases")
LEVEL = 11
"""The level to which older data is migrated."""
KILL_POINTS = [*range(1, 25), 28, 34, 42, 55, 75, 110, 170, 280]
"""The first syncs are those of the migration's own steps. The later ones belong to the journal and the first flush."""


def all_names():
    paths = [*RELEASES.glob("level-*/stopped.tar.gz"), *RELEASES.glob("level-*/killed.tar.gz")]
    return sorted(str(path.relative_to(RELEASES))[:-7] for path in [*paths, *RELEASES.glob("clusters/*.tar.gz")])


def order(version):
    return [int(part) for part in version.split(".")]


def read_shape(name):
    """`level-N` lists only values, so versions and expiries come from its SQLite node, without the product's help."""
    content = json.loads((RELEASES / f"{name}.json").read_text())
    if name.startswith("clusters/"):
        return content
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:
        recorded.unpack(RELEASES / f"{name}.tar.gz", directory)
        with contextlib.closing(sqlite3.connect(f"{directory}/data/worker2/kv.sqlite3")) as database:
            columns = "key, ballot_counter || '.' || ballot_node || '.' || sequence, expires_at_ms"
            rows = {key: rest for key, *rest in database.execute(f"SELECT {columns} FROM records")}
    keys = {}
    for key, value in content.items():
        version, expiry = rows.get(urllib.parse.unquote(key), ("0.0.0", 0))
        keys[key] = None if value is None else {"value": value, "version": version, "expires_at": expiry or None}
    # The journal of a killed node can have a later put of the same key.
    return {"nodes": 3, "keys": keys, "expiries_may_be_later": name.endswith("killed")}


class RecordedCase(unittest.TestCase):
    def unpack(self, name, binary=None):
        """Prepares `self.cluster`, but starts nothing."""
        self.directory = self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp"))
        self.shape = read_shape(name)
        recorded.unpack(RELEASES / f"{name}.tar.gz", self.directory)
        self.cluster = recorded.cluster(binary or executable(), self.directory, self.shape)
        self.addCleanup(self.cluster.kill)
        if tokens := self.shape.get("tokens"):
            self.cluster.command("security", "init")
            pathlib.Path(self.directory, "security/admin.token").write_text(tokens["admin"])
            SECURITY.use(f"{self.directory}/security")
            self.addCleanup(SECURITY.__init__)

    def check_keys(self, nodes=None):
        nodes = nodes or self.cluster.nodes[:3]
        self.assertGreater(len(self.shape["keys"]), 50)
        self.assertTrue(any(expected and expected.get("expires_at") for expected in self.shape["keys"].values()))
        for number, (key, expected) in enumerate(self.shape["keys"].items()):
            status, _, body = request(self.cluster.http[nodes[number % len(nodes)]], "GET", f"/kv/{key}?timeout=20000")
            self.assertEqual(status, 200 if expected else 404, key)
            if not expected:
                continue
            found = json.loads(body)
            self.assertEqual(found.get("value"), expected.get("value"), key)
            if self.shape.get("expiries_may_be_later") and expected["expires_at"]:
                self.assertGreaterEqual(found["expires_at"], expected["expires_at"], key)
            else:
                self.assertEqual(found.get("expires_at"), expected.get("expires_at"), key)
            # A new leader may write a record again.
            self.assertGreaterEqual(order(found["version"]), order(expected["version"]), key)

    def marker(self, name):
        return pathlib.Path(self.cluster.data(name), ".kv/backend").read_text().split()[1]

    def is_migrated(self):
        return not self.cluster.find_problem() and self.cluster.ask("/upgrade")["level"] >= LEVEL

    def check_migration(self):
        """Checks every key after the migration, and again after a crash. No node may have needed a rebuild."""
        self.cluster.start()
        eventually(self.is_migrated, "the migration")
        self.check_keys()
        self.cluster.kill()
        self.cluster.start()
        self.check_keys()
        for name in self.cluster.nodes:
            self.assertGreaterEqual(int(self.marker(name)), LEVEL)
            self.assertEqual(list(pathlib.Path(self.cluster.data(name)).glob(".kv-old*")), [])
            self.assertNotRegex(pathlib.Path(self.cluster.servers[name].log).read_text(), "corrupt|quarantin")

    def migrate_under_crashes(self):
        """Kills each process at its first sync, restarts it, kills it at its second, and so on, until all survive."""
        library = f"{self.directory}/kill_at_sync.so"
        source = pathlib.Path(__file__).with_name("kill_at_sync.c")
        subprocess.run(["cc", "-shared", "-fPIC", source, "-o", library], check=True)
        points = {server: iter(KILL_POINTS) for server in self.cluster.servers.values()}

        def restart_and_check():
            for server, remaining in points.items():
                if not server.runs:
                    self.assertIn(server.ended_by_itself(), (None, -signal.SIGKILL), server.starts and server.log_end())
                    server.environment = {"LD_PRELOAD": library, "KILL_AT_SYNC": str(next(remaining, 0))}
                    server.start()
            return problem_of(self.is_migrated) is True

        eventually(restart_and_check, "the migration", patience=600)
        self.assertGreater(min(server.starts for server in points), 3)
        self.cluster.kill()
        for server in points:
            server.environment = {}
        self.check_migration()

    def files(self, name):
        paths = pathlib.Path(self.cluster.data(name)).rglob("*")
        return {path: path.is_file() and path.read_bytes() for path in paths}

    def check_refusal(self, name, other):
        """Starts this release on a stopped process's data, next to `other`, which runs an old one."""
        server, before = self.cluster.servers[name], self.files(name)
        binary, server.command[0] = server.command[0], executable()
        server.start()
        self.assertNotIn(server.await_exit(120), (None, 0))
        server.command[0] = binary
        for part in (f"{other} runs 0.6.0 or older", "`kv upgrade finish`", "stop all processes"):
            self.assertIn(part, server.log_end(3))
        if name == "controller":
            # It has opened its backend to read the map's level.
            self.assertEqual(self.marker(name), "1")
        else:
            self.assertEqual(self.files(name), before)
