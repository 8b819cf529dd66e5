"""Imports of recorded and generated files, and round trips through `kv export`."""

import base64
import itertools
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import time
import unittest
import unittest.mock

import kvstore
from harness.interceptor import Interceptor
from harness.processes import inherited
from harness.suite import shared_cluster
from samples import FIXTURES, SPECIAL, VALUES


def lines(pairs):
    return "".join(json.dumps({"key": key, "value": value}, ensure_ascii=False) + "\n" for key, value in pairs).encode()


def recorded(name):
    return (FIXTURES / f"{name}.json").read_bytes()


def fixture(name):
    """A recorded export without its lease and its flags."""
    return re.sub(rb'("(?:lease|flags)": ?)\d+', rb"\g<1>0", recorded(name))


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def etcd(values):
    entries = [
        {"key": encoded(key), "mod_revision": 2} | ({"value": encoded(value)} if value else {})
        for key, value in values.items()
    ]
    return json.dumps({"header": {}, "kvs": entries, "count": len(entries)}).encode()


def consul(key, value, flags=0, **scope):
    return {"key": key, "flags": flags, "value": encoded(value)} | scope


class MigrationTests(unittest.TestCase):
    def setUp(self):
        self.cluster = shared_cluster()
        self.url = self.cluster.url()
        self.store = self.enterContext(kvstore.Client(self.url, timeout=60))
        self.clear()

    def clear(self):
        self.store.batch(map(kvstore.Delete, self.store.keys()))

    def stored(self):
        return {entry.key: entry.value for entry in self.store.entries()}

    def kv(self, *arguments, data=b"", status=0):
        command = [self.cluster.executable, "--url", self.url, *arguments]
        done = subprocess.run(command, input=data, capture_output=True, env=inherited(), timeout=300)
        self.assertEqual(done.returncode, status, done.stderr)
        return done

    def load(self, data, *options, status=0):
        return self.kv("import", "-", *options, data=data, status=status).stderr.decode()

    def rejected(self, data, reason, *options):
        """Returns the error, after checking that not even a valid entry at the beginning was written."""
        before = self.stored()
        error = self.load(
            b'{"key":"first","value":"","encoding":"base64"}' * (reason != "are base64") + data,
            "--overwrite",
            *options,
            status=1,
        )
        self.assertIn("nothing was imported", error)
        self.assertIn(reason, error)
        self.assertEqual(self.stored(), before)
        return error

    def follow(self, data, reason):
        """Runs the command that the rejection advises, and returns the new file's contents."""
        if not shutil.which("jq"):
            self.skipTest("jq is not installed")
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "FILE").write_bytes(data)
        subprocess.run(self.rejected(data, reason).split("`")[1], shell=True, cwd=folder, check=True)
        return (folder / "NEW_FILE").read_bytes()

    def assert_imports(self, data, values, *options):
        self.clear()
        self.assertNotIn("warning", self.load(data, *options))
        self.assertEqual(self.stored(), values)

    def intercept(self, hook):
        proxy = self.enterContext(Interceptor(self.cluster.http["worker1"]))
        proxy.on_write, self.url = hook, proxy.url

    def test_every_format_as_people_save_it(self):
        self.store.batch(kvstore.Put(*item) for item in VALUES.items())
        own = self.kv("export").stdout
        for original in (fixture("etcd"), fixture("consul"), own):
            documents = map(json.loads, own.splitlines() if original is own else [original])
            pretty = "\n".join(json.dumps(one, indent=2, sort_keys=True, ensure_ascii=False) for one in documents)
            marked = ("\ufeff" + pretty.replace("\n", "\r\n")).encode()
            for data in (original, marked, marked * 2):
                with self.subTest(data[:40]):
                    self.clear()
                    self.load(data)
                    self.assertEqual(self.stored(), VALUES)

    def test_utf16_is_rejected_with_a_command_that_converts_it(self):
        for original in (fixture("etcd"), fixture("consul"), lines([("a", "1")])):
            for mark, encoding in itertools.product(("", "\ufeff"), ("utf-16-le", "utf-16-be")):
                report = self.load((mark + original.decode()).encode(encoding), status=1)
                self.assertIn("standard input, line 1: the input is not UTF-8 text", report)
        self.assertEqual(self.stored(), {})
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "FILE").write_text(fixture("etcd").decode(), "utf-16")
        subprocess.run(report.split("`")[1], shell=True, cwd=folder, check=True)
        self.kv("import", folder / "NEW_FILE")
        self.assertEqual(self.stored(), VALUES)

    def test_entries_extracted_from_an_export_are_still_decoded(self):
        for entries in (json.loads(fixture("etcd"))["kvs"], json.loads(fixture("consul"))):
            self.load("\n".join(map(json.dumps, entries)).encode())
            self.assertEqual(self.stored(), VALUES)

    def test_characters_that_span_chunks(self):
        for key in ("a", "ab"):
            self.load(lines([(key, "🙂" * 40_000 + '\\"' * 20_000)]))
            self.assertEqual(self.store.get(key).value.decode(), "🙂" * 40_000 + '\\"' * 20_000)

    def test_empty_exports(self):
        for data in (fixture("etcd-empty"), fixture("consul-empty")):
            self.assertIn("no entries", self.load(data))
        for data in (self.kv("export").stdout, b" \n"):
            self.assertIn("standard input is empty", self.load(data, status=1))
            self.assertIn("no entries", self.load(data, "--allow-empty"))
        self.assertIn(b"without @", self.kv("import", "@export.json", status=1).stderr)

    def test_a_distant_expiry_time_is_shortened(self):
        report = self.load(json.dumps({"key": "c", "value": "", "expires_at": (1 << 63) - 1}).encode())
        self.assertIn('warning: "c": its TTL is shortened to the limit of 100 years', report)
        self.assertAlmostEqual(self.store.get("c").expires_at / 1000 - time.time(), 100 * 365 * 86_400, delta=200_000)

    def test_leases_need_a_ttl(self):
        self.rejected(recorded("etcd"), "--lease-ttl", "--dry-run")
        self.assertIn("truncated", self.rejected(recorded("etcd")[:-2], "line 1"))
        self.assert_imports(recorded("etcd"), VALUES, "--lease-ttl=1h")
        self.assertEqual([entry.key for entry in self.store.entries() if entry.expires_at], [SPECIAL])
        rest = self.follow(recorded("etcd"), f'"{SPECIAL}" has an etcd lease')
        self.assert_imports(rest, {key: value for key, value in VALUES.items() if key != SPECIAL})

    def test_consul_locks_are_left_out_before_flags_are_dropped(self):
        locks = [consul("lock", "host", 0x2DDCCBC058A50C18), consul("semaphore/.lock", "{}", 0xE0F69A2BAA414DE0)]
        data = recorded("consul") + json.dumps(locks).encode()
        data = self.follow(data, '"lock" and 1 other key have the flags of a Consul lock')
        self.assert_imports(self.follow(data, f'"{SPECIAL}" has Consul flags'), VALUES)

    def test_consul_namespaces_are_not_merged(self):
        self.assert_imports(
            json.dumps([consul(key, "1", namespace="team") for key in "ab"]).encode(), {"a": b"1", "b": b"1"}
        )
        self.assert_imports(
            json.dumps([consul("a", "1"), consul("b", "2", namespace="default")]).encode(), {"a": b"1", "b": b"2"}
        )
        for scope, name in (({"namespace": "test"}, "default/test/db"), ({"partition": "eu"}, "eu/default/db")):
            data = json.dumps([consul("db", "1")]) + json.dumps([consul("db", "2", **scope)])
            data = self.follow(data.encode(), "another Consul namespace or partition")
            self.assert_imports(data, {"default/default/db": b"1", name: b"2"})

    def test_exports_without_values_are_rejected(self):
        self.store.put("a", b"kept")
        keys_only = etcd({"a": "", "b": ""})
        self.rejected(etcd({"c": "1"}) + keys_only + etcd({"d": "1"}), "--keys-only")
        self.rejected("\n".join(map(json.dumps, json.loads(keys_only)["kvs"])).encode(), "--keys-only")
        self.rejected(b'[{"key":"a","flags":0}]', "has no values")
        self.rejected(b'{"header":{},"count":2}', "--count-only")
        self.assert_imports(self.follow(keys_only, "--keys-only"), {"a": b"", "b": b""})

    def test_entries_that_could_be_text_or_base64(self):
        self.assert_imports(lines([("city", "Rome")]), {"city": b"Rome"})
        self.assert_imports(self.follow(b'[{"key":"a","value":"test"}]', "could be text or base64"), {"a": b"test"})
        reduced = [(entry["key"], entry.get("value", "")) for entry in json.loads(fixture("etcd"))["kvs"]]
        self.rejected(lines([("Zm9v", "YmFy")]), "are base64")
        self.assert_imports(self.follow(lines(reduced), "are base64"), {key: value.encode() for key, value in reduced})
        self.assert_imports(self.kv("export").stdout, self.stored())

    def test_only_a_large_pipe_needs_temporary_space(self):
        values = {f"key/{number}": str(number % 10) * (1 << 20) for number in range(34)}
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "file").write_bytes(data := lines(values.items()))
        self.rejected(data + recorded("etcd"), "--lease-ttl")
        with unittest.mock.patch.dict(os.environ, TMPDIR=str(folder / "missing")):
            self.assertIn("use TMPDIR", self.load(data, status=1))
            self.assertEqual(self.stored(), {})
            self.assertIn(b"34 would be written", self.kv("import", "--dry-run", folder / "file").stderr)
        self.assert_imports(data, {key: value.encode() for key, value in values.items()})

    def test_existing_keys_and_dry_runs(self):
        before = {"{t}same": b"new", "{t}other": b"old", "single": b"old"}
        self.store.batch(kvstore.Put(*item) for item in before.items())
        data = lines((key, "new") for key in [*before, "{t}absent"])
        self.assertIn("1 would be written, 1 already present, 2 skipped", self.load(data, "--dry-run", status=4))
        self.assertIn("3 would be written", self.load(data, "--dry-run", "--overwrite"))
        self.assertEqual(self.stored(), before)
        self.assertIn('skipped "{t}other"', self.load(data, status=4))
        self.assertEqual(self.stored(), before | {"{t}absent": b"new"})
        self.assertIn("2 written, 2 already present", self.load(data, "--overwrite"))
        self.assertEqual(set(self.stored().values()), {b"new"})

    def test_duplicates_are_applied_in_order(self):
        data = lines([("k", "first"), ("k", "x" * 40_000), ("k", "third"), ("k", "last")])
        self.load(data, status=4)
        self.assertEqual(self.stored(), {"k": b"first"})
        self.load(data, "--overwrite")
        self.assertEqual(self.stored(), {"k": b"last"})

    def test_each_failed_entry_is_named(self):
        bad = [
            {"key": "large", "value": "x" * ((1 << 20) + 1)},
            {"key": "number", "value": 7},
            {"key": "missing"},
            {"key": "typo", "value": "", "expires": 1},
            {"key": "seconds", "value": "", "expires_at": 1_900_000_000},
            {"key": "microseconds", "value": "", "expires_at": 1_900_000_000 * 10**6},
            {"key": "nanoseconds", "value": "", "expires_at": 1_900_000_000 * 10**9},
            {"key": "{odd/valid}large", "value": "x" * ((1 << 20) + 1)},
            {"key": "base64", "value": "!", "encoding": "base64"},
        ]
        data = fixture("etcd-odd") + "\n".join(map(json.dumps, bad)).encode()
        errors = self.load(data + lines([("k" * 480, "x" * (1 << 20))]), status=1)
        for key in (r"odd/\xff", r"odd/\u{0}", "odd/" + "k" * 477, *(entry["key"] for entry in bad)):
            self.assertIn(f'cannot import "{key}"', errors)
        self.assertEqual(self.stored(), {"odd/valid": b"1", "k" * 480: b"x" * (1 << 20)})

    def test_unreadable_files(self):
        for data, message in (
            (fixture("etcd-limit"), "without --limit"),
            (fixture("etcd")[:-2], "truncated"),
            (fixture("consul")[:-2], "truncated"),
            (b'{"key":"a\\', "truncated"),
            (lines([("a", "1")]) + b'{"key":"b,"value":"2"}\n', "line 2: invalid JSON"),
            (b'{"key":"\xe9","value":""}', "not UTF-8 text"),
            (fixture("consul")[:-2] + b",]", "extra comma"),
            (b"app/name\nshop\n", "unknown format"),
            (b'{"name":"shop"}', "unknown format"),
            (b"[" * 100_000, "unknown format"),
        ):
            self.assertIn(message, self.load(data, status=1))
        self.assertEqual(self.stored(), VALUES | {"a": b"1"})

    def test_a_round_trip_keeps_values_and_expiry(self):
        values = {f"in/{{{number % 3}}}{number}": "v" * (number % 600) for number in range(1100)}
        values |= {"in/{0}\u00e9": "composed", "in/{0}e\u0301": "decomposed", "in/bom": "\ufeff\0"}
        self.load(lines([*values.items(), ("out", "")]))
        self.store.put("in/{1}1", b"v", ttl=86_400)
        expires_at = self.store.get("in/{1}1").expires_at
        path = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "keys.jsonl")
        self.kv("export", path, "--prefix", "in/")
        self.kv("export", path, status=1)
        self.clear()
        self.kv("import", path)
        self.assertIn("1 expired", self.load(b'{"key":"old","value":"","expires_at":1000000000000}'))
        self.assertEqual(self.stored(), {key: value.encode() for key, value in values.items()})
        self.assertAlmostEqual(self.store.get("in/{1}1").expires_at, expires_at, delta=300_000)

    def test_a_write_between_the_check_and_the_import_is_kept(self):
        def write_first(body, send):
            if b'"put"' in body:
                self.store.put("{t}b", b"concurrent")
            return send()

        self.intercept(write_first)
        undo = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "undo.kvsnap")
        # Only an import that saves its changes reads the keys before its first attempt.
        for options in ((), ("--undo-file", undo)):
            self.clear()
            self.store.put("{t}a", b"1")
            self.load(lines((f"{{t}}{name}", "1") for name in "abc"), *options, status=4)
            self.assertEqual(self.stored(), {"{t}a": b"1", "{t}b": b"concurrent", "{t}c": b"1"})

    def test_a_delayed_write_does_not_replace_a_newer_value(self):
        delayed = []
        self.intercept(lambda body, send: send() if delayed else delayed.append(send))
        self.load(lines([("{t}a", "1"), ("{t}b", "1")]), "--overwrite")
        self.store.put("{t}a", b"newer")
        delayed[0]().read()
        self.assertEqual(self.stored(), {"{t}a": b"newer", "{t}b": b"1"})
