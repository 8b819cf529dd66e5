"""Imports of recorded and generated files, and round trips through `kv export`."""

import itertools
import json
import os
import pathlib
import subprocess
import tempfile
import time
import unittest

import kvstore
from harness.interceptor import Interceptor
from harness.processes import inherited
from harness.suite import shared_cluster
from samples import FIXTURES, SPECIAL, VALUES


def lines(pairs):
    return "".join(json.dumps({"key": key, "value": value}, ensure_ascii=False) + "\n" for key, value in pairs).encode()


def fixture(name):
    return (FIXTURES / f"{name}.json").read_bytes()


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

    def test_consul_namespaces_and_distant_expiry_times(self):
        entries = [
            {"key": "a", "flags": 0, "value": "", "namespace": "default", "partition": "default"},
            {"key": "b", "flags": 0, "value": "", "namespace": "team"},
            {"key": "c", "value": "", "expires_at": (1 << 63) - 1},
        ]
        self.assertEqual(
            self.load("\n".join(map(json.dumps, entries)).encode()).splitlines(),
            [
                'warning: "b": its Consul namespace "team" is not imported',
                'warning: "c": its TTL is shortened to the limit of 100 years',
                "3 written, 0 already present",
            ],
        )
        self.assertAlmostEqual(self.store.get("c").expires_at / 1000 - time.time(), 100 * 365 * 86_400, delta=200_000)

    def test_leases_and_flags(self):
        self.assertIn(f'"{SPECIAL}": its Consul flags', self.load(fixture("consul")))
        self.assertIn(f'"{SPECIAL}": it had an etcd lease', self.load(fixture("etcd")))
        self.assertEqual(self.load(fixture("etcd"), "--lease-ttl=1h", "--overwrite"), "1 written, 7 already present\n")
        self.assertEqual([entry.key for entry in self.store.entries() if entry.expires_at], [SPECIAL])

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
            {"key": "{odd/valid}large", "value": "x" * ((1 << 20) + 1)},
            {"key": "base64", "value": "!", "encoding": "base64"},
        ]
        data = fixture("etcd-odd") + "\n".join(map(json.dumps, bad)).encode() + b'[{"key":"ambiguous","value":"shop"}]'
        errors = self.load(data + lines([("k" * 480, "x" * (1 << 20))]), status=1)
        for key in (r"odd/\xff", r"odd/\u{0}", "odd/" + "k" * 477, "ambiguous", *(entry["key"] for entry in bad)):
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
        def write_after_read(body, send):
            response = send()
            if b'"get"' in body:
                self.store.put("{t}b", b"concurrent")
            return response

        self.store.put("{t}a", b"1")
        self.intercept(write_after_read)
        self.load(lines((f"{{t}}{name}", "1") for name in "abc"), status=4)
        self.assertEqual(self.stored(), {"{t}a": b"1", "{t}b": b"concurrent", "{t}c": b"1"})

    def test_a_delayed_write_does_not_replace_a_newer_value(self):
        delayed = []
        self.intercept(lambda body, send: send() if delayed else delayed.append(send))
        self.load(lines([("{t}a", "1"), ("{t}b", "1")]), "--overwrite")
        self.store.put("{t}a", b"newer")
        delayed[0]().read()
        self.assertEqual(self.stored(), {"{t}a": b"newer", "{t}b": b"1"})
