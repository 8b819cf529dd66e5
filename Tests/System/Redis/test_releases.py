"""The Redis databases that released binaries have written. See Tests/Releases/README.md."""

import hashlib
import json
import pathlib

from harness.program import ROOT
from support import Case, reference

READS = {
    "string": ["GET"],
    "list": ["LRANGE", 0, -1],
    "set": ["SORT_RO", "ALPHA"],
    "hash": ["HGETALL"],
    "zset": ["ZRANGE", 0, -1, "WITHSCORES"],
    "stream": ["XRANGE", "-", "+"],
}
NO_EVENTS = ["CONFIG", "SET", "notify-keyspace-events", ""]


def groups(connection, key):
    """Each group with its pending entries, without their idle times."""
    return [
        (group, [(*entry[:2], entry[3]) for entry in connection.call("XPENDING", key, group[1], "-", "+", 1_000)])
        for group in connection.call("XINFO", "GROUPS", key)
    ]


def contents(connection):
    found = {}
    for database in (1, 0):
        connection.call("SELECT", database)
        for key in connection.call("KEYS", "*"):
            kind = connection.call("TYPE", key)
            value = connection.call(READS[kind][0], key, *READS[kind][1:])
            if kind == "hash":
                value = dict(zip(value[::2], value[1::2], strict=True))
            elif kind == "stream":
                value = (value, groups(connection, key))
            # A restore sets expiries relative to its own time.
            found[database, key] = (kind, value, round(connection.call("PEXPIRETIME", key) / 3_600_000))
    return found


class ReleaseTests(Case):
    def test_recorded_databases_are_read_and_written(self):
        snapshots = sorted(pathlib.Path(ROOT, "Tests", "Releases").glob("level-*/redis.kvsnap"))
        self.assertTrue(snapshots)
        for snapshot in snapshots:
            with self.subTest(snapshot.parent.name):
                self.check(snapshot)

    def check(self, snapshot):
        cluster, expected = self.start(), self.connect(reference().address)
        lines = snapshot.with_suffix(".jsonl").read_text().splitlines()
        self.addCleanup(expected.call, *NO_EVENTS)
        expected.pipeline([["FLUSHALL"], NO_EVENTS])
        expected.pipeline([[word.encode("latin-1") for word in json.loads(line)] for line in lines])
        self.output(cluster.executable, "snapshot", "restore", snapshot, "--url", cluster.url())
        actual = self.connect(cluster.redis())
        self.assertEqual(len(contents(expected)), 17 if snapshot.parent.name == "level-8" else 18)
        self.assertEqual(contents(actual), contents(expected))
        changes = [
            ["EVALSHA", hashlib.sha1(b"return 'recorded'").hexdigest(), 0],
            ["CONFIG", "GET", "notify-keyspace-events"],
            ["LTRIM", "list-200", 90, 110],
            ["ZREMRANGEBYRANK", "zset-200", 50, 150],
            ["XADD", "stream-200", "199-*", "f", "v"],
        ]
        self.assertEqual(actual.pipeline(changes), expected.pipeline(changes))
        self.assertEqual(contents(actual), contents(expected))
