"""Prefix deletes, counts, TTLs and single-key watches, through the Python client and the CLI."""

import json
import os
import subprocess
import unittest

from harness import processes
from harness.waiting import eventually
from kvstore import Client, Conflict, Invalid, OutcomeUnknown, Put, Refused, Reset
from scripted import Mock, answer, problem
from store import Store


class EverydayTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.store = Store()
        cls.addClassCleanup(cls.store.stop)
        cls.store.start()
        cls.store.await_settled()
        cls.client = cls.enterClassContext(Client(cls.store.front, timeout=60))

    def command(self, *arguments):
        return [self.store.executable, "--url", self.store.url(), "--timeout", "60s", *arguments]

    def kv(self, *arguments, status=0, stdin=b""):
        """Standard output followed by standard error."""
        done = subprocess.run(self.command(*arguments), input=stdin, capture_output=True, env=processes.inherited())
        self.assertEqual(done.returncode, status, done.stderr)
        return (done.stdout + done.stderr).decode()

    def test_prefix_delete_spans_pages_and_spares_neighbors(self):
        keys = ["p", "p0", "p+/", "p /", *(f"p /{index}" for index in range(2100))]
        self.assertFalse([each for each in self.client.batch(Put(key, b"") for key in keys) if each.error])
        self.assertEqual(self.kv("del", "--prefix", "p /", "--dry-run").split()[0], "2101")
        self.assertEqual(self.client.count("p /"), 2101)
        self.assertEqual(self.client.delete_prefix("p /20"), 111)
        self.assertEqual(self.kv("del", "--prefix", "p /"), "1990\n")
        self.assertEqual(list(self.client.keys("p")), ["p", "p+/", "p0"])
        self.assertEqual(self.kv("count", "p"), "3\n")

    def test_deleting_everything_must_be_explicit(self):
        self.client.put("kept", b"")
        for arguments in ([], ["--prefix", ""], ["kept", "--all"], ["kept", "--dry-run"]):
            self.kv("del", *arguments, status=64)
        self.assertRaises(Invalid, self.client.delete_prefix, "")
        self.assertIsNotNone(self.client.get("kept"))
        self.kv("del", "--all")
        self.assertEqual(self.client.count(), 0)

    def test_ttl(self):
        value = os.urandom(1 << 20)
        old = self.client.put("t/..", value, ttl=600)
        renewed = self.client.set_ttl("t/..", 7200, if_version=old)
        entry = self.client.get("t/..")
        self.assertEqual((entry.value, entry.version, entry.expires_at), (value, renewed.version, renewed.expires_at))
        self.assertRaises(Conflict, self.client.set_ttl, "t/..", None, if_version=old)
        self.kv("put", "--keep-ttl", "t/..", stdin=value[::-1])
        self.assertEqual(self.client.ttl("t/..").expires_at, renewed.expires_at)
        self.kv("txn", "--keep-ttl", "--put-file", "t/..=-", stdin=value[:9])
        kept = self.client.get("t/..")
        self.assertEqual((kept.value, kept.expires_at), (value[:9], renewed.expires_at))
        self.kv("put", "--keep-ttl", "t/..", stdin=value[::-1])
        self.assertIn(int(self.kv("ttl", "t/..")), range(601, 7201))
        self.assertEqual(self.kv("ttl", "--remove", "t/.."), "none\n")
        self.assertEqual(self.client.get("t/..").value, value[::-1])
        self.kv("ttl", "t/..", "1ms")
        eventually(lambda: self.client.ttl("t/..") is None, "the key expires")
        self.assertIsNone(self.client.set_ttl("t/..", 60))
        self.kv("ttl", "t/..", "1m", status=3)

    def test_a_key_watch_delivers_only_its_key_from_the_call_on(self):
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "env": processes.inherited()}
        cli = processes.spawn(self.command("watch", "--key", "{w}", "--count", "1"), **pipes)
        self.assertEqual(cli.stderr.readline(), b"watching\n")
        with self.client.watch_key("{w}") as watch:
            self.client.put("{w}2", b"other")
            self.client.put("{w}", b"first")
            self.assertEqual(next(watch), Reset())
            self.client.put("{w}", b"second")
            self.assertEqual(next(watch).value, b"first")
        self.assertEqual(cli.communicate()[0], b"put\t{w}\tfirst\n")

    def test_the_last_watched_change_of_a_transaction_is_marked(self):
        with self.client.watch("{m}in") as watch:
            self.client.transaction(then=[Put(key, b"") for key in ("{m}in1", "{m}in2", "{m}out")])
            self.client.put("{m}in3", b"")
            changes = (change for change in watch if change != Reset())
            self.assertEqual([next(changes).last for _ in range(3)], [False, True, True])

    def test_transaction_options(self):
        self.kv("txn", "--put", "{x}a=@text", "--put-file", "{x}b=-", "--put", "{x}c=", "--ttl", "1h", stdin=b"\xff\0")
        entries = list(self.client.entries("{x}"))
        self.assertEqual([entry.value for entry in entries], [b"@text", b"\xff\0", b""])
        self.assertTrue(all(entry.expires_at for entry in entries))
        self.assertEqual(self.kv("txn", "--get", "{x}a", "--del", "{x}a"), "{x}a\t\n{x}a\t@text\n")
        self.assertEqual(self.kv("txn", "--get", "{x}a", "--get", "{x}c"), "{x}a\t\n{x}c\t\n{x}a does not exist\n")
        body = {"if": [{"key": "{x}a", "exists": True}], "else": [{"op": "delete", "key": "{x}c"}]}
        self.assertIn("the else branch was applied", self.kv("txn", "-", status=4, stdin=json.dumps(body).encode()))


class RejectionTests(unittest.TestCase):
    def test_a_partial_delete_is_not_reported_as_not_applied(self):
        page = answer(200, b'{"count":7,"next_cursor":"YQ"}', "application/json")
        with Mock(page, problem(403, "forbidden", "not_applied")) as mock, mock.client() as client:
            self.assertRaisesRegex(OutcomeUnknown, "at least 7", client.delete_prefix, "a")
            self.assertIn("cursor=YQ", mock.requests[1][0])

    def test_tokens_stay_within_their_prefix(self):
        store = Store(nodes=1, is_secure=True)
        self.addCleanup(store.stop)
        store.command("security", "init")

        def connect(rights):
            token = store.command("security", "add", rights, "--permissions", rights, "--prefix", "jobs/").strip()
            ca = os.path.join(store.folder, "security", "ca.crt")
            return self.enterContext(Client(store.front, ca=ca, token=token, timeout=60))

        reader, writer = connect("read"), connect("write")
        store.start(wait=False)
        writer.put("jobs/1", b"")
        for call in (
            lambda: writer.delete_prefix("jobs"),
            lambda: writer.delete_prefix("", all=True),
            lambda: writer.count(),
            lambda: writer.ttl("other"),
            lambda: writer.set_ttl("other", 1),
            lambda: next(writer.watch_key("other")),
            lambda: reader.delete_prefix("jobs/"),
            lambda: reader.set_ttl("jobs/1", None),
        ):
            self.assertRaises(Refused, call)
        self.assertEqual((reader.count("jobs/"), writer.delete_prefix("jobs/")), (1, 1))
