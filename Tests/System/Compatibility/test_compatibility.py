"""Changes a small interface of each kind, and checks exactly which changes are reported."""

import contextlib
import io
import json
import pathlib
import random
import subprocess
import tempfile
import types
import unittest

import baselines
import interfaces
import swift_api
from facts import breaking_changes

COMMAND = """{"commandName": "del", "arguments": [
    {"kind": "option", "names": [{"kind": "long", "name": "url"}], "isOptional": true, "isRepeating": false}]}"""
OPENAPI = """{"paths": {"/kv": {"put": {
    "requestBody": {"content": {"json": {"schema": {"required": [], "properties": {"ttl": {"maximum": 60}}}}}},
    "responses": {"200": {"content": {"json": {"schema": {"$ref": "#/Written"}}}}}}}},
    "Written": {"required": ["version"], "properties": {"version": {"type": "string"}}}}"""
PYTHON = """__all__ = ["Client"]
class Client:
    def put(self, key, value, *, ttl=None): pass
"""
SWIFT = """public enum Outcome { case applied }
public protocol Backend { func read() }
public struct Client { public var size = 0; public func put(_ key: String, limit: Int = 1 << 2) {} }
"""


def python_facts(source):
    module = types.ModuleType("example")
    exec(source, vars(module))
    return interfaces.module_facts(module)


def swift_facts(source, dependency=""):
    with tempfile.TemporaryDirectory() as directory:
        for name, text in (("Moved", dependency), ("Library", source)):
            if text:
                pathlib.Path(directory, f"{name}.swift").write_text(text)
                command = ["swiftc", "-emit-module", "-parse-as-library", "-I", ".", f"{name}.swift"]
                subprocess.run(command, cwd=directory, check=True)
        return swift_api.module_facts("Library", ["-I", directory, "-experimental-allowed-reexported-modules=Moved"])


class CompatibilityTests(unittest.TestCase):
    def check(self, extract, source, *cases):
        """Each case is a text, its replacement, and a fact that must be reported, or None if nothing may be."""
        released = set(extract(source))
        for old, new, expected in cases:
            with self.subTest(new):
                self.assertIn(old, source)
                changes = breaking_changes(released, set(extract(source.replace(old, new))))
                facts = [change.partition(": ")[2] for change in changes]
                if expected is None:
                    self.assertEqual(facts, [])
                else:
                    self.assertIn(expected, facts)

    def test_cli(self):
        self.check(
            lambda text: interfaces.command_facts(json.loads(text)),
            COMMAND,
            ('"del"', '"delete"', "del"),
            ('"del"', '"delete", "aliases": ["del"]', None),
            ("url", "address", "del --url VALUE"),
            ("true", "false", "del requires --url"),
        )

    def test_routes_and_schemas(self):
        self.check(
            lambda text: interfaces.openapi_facts(json.loads(text)),
            OPENAPI,
            ("put", "post", "PUT /kv"),
            ("[]", '["ttl"]', "PUT /kv body json requires ttl"),
            ("60", "59", "PUT /kv body json.ttl requires maximum 59"),
            ("60", "600", None),
            ('["version"]', "[]", "output Written always has version"),
            ('["version"]', '["version", "key"]', None),
            ('"string"', '["string", "null"]', "output Written.version: string"),
        )

    def test_python(self):
        self.check(
            python_facts,
            PYTHON,
            ("key, value", "value, key", "example.Client.put argument 1 key"),
            ("*,", "*, node,", "example.Client.put requires node"),
            ("*,", "*, node=None,", None),
        )

    def test_swift(self):
        self.check(
            swift_facts,
            SWIFT,
            ("applied", "applied, unknown", "Library.Outcome requires handling unknown"),
            ("read()", "read(); func sync()", "Library.Backend requires implementing func sync()"),
            ("read() }", "read(); func sync() }; extension Backend { public func sync() {} }", None),
            (") {}", ") throws {}", "Library.Client.put: func put(_: String)"),
            ("var size", "let size", "Library.Client.size is settable"),
            ("key: String", "name: String, ttl: Int? = nil", None),
        )

    def test_a_moved_swift_type_must_be_reexported(self):
        released = swift_facts(SWIFT)
        self.assertEqual(swift_facts("@_exported import Moved", SWIFT), released)
        self.assertIn(
            "removed or changed: Library.Outcome", breaking_changes(released, swift_facts("import Moved", SWIFT))
        )


def random_interface(draw):
    facts = set()
    for subject in "abcd":
        if draw.random() < 0.8:
            facts |= {subject, f"{subject} requires maximum {draw.choice([1, 2, 2, 2, 3])}"}
            facts |= {f"{subject} requires {detail}" for detail in "xy" if draw.random() < 0.15}
    return facts


class BaselineTests(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.output = self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        self.first, self.second = self.directory / "first", self.directory / "second"
        baselines.record(self.first, [], {"cli": {"get", "del"}})

    def test_a_release_that_breaks_an_older_one_is_not_recorded(self):
        self.assertTrue(baselines.record(self.second, [self.first], {"cli": {"get"}}))
        self.assertIn("removed or changed: del", self.output.getvalue().splitlines())
        self.assertFalse(self.second.exists())
        self.assertEqual((self.first / "cli.txt").read_text(), "del\nget\n")

    def test_an_older_baseline_keeps_only_its_differences(self):
        (self.first / "accepted.txt").write_text("removed or changed: del")
        self.assertFalse(baselines.record(self.second, [self.first], {"cli": {"get", "put"}}))
        self.assertEqual((self.first / "cli.txt").read_text(), "del\n")
        self.assertEqual((self.second / "cli.txt").read_text(), "get\nput\n")
        self.assertFalse(baselines.compare([self.first, self.second], {"cli": {"get", "put"}}))
        self.assertTrue(baselines.compare([self.first, self.second], {"cli": {"put"}}))

    def test_the_differences_give_the_verdict_of_complete_baselines(self):
        verdicts = set()
        for seed in range(60):
            draw, complete = random.Random(seed), {}
            for number in range(draw.randint(2, 4)):
                facts = random_interface(draw)
                for directory, released in complete.items():
                    with (directory / "accepted.txt").open("a") as reviewed:
                        reviewed.writelines(f"{change}\n" for change in breaking_changes(released, facts))
                newest = self.directory / f"{seed}-{number}"
                newest.mkdir()
                self.assertFalse(baselines.record(newest, list(complete), {"cli": facts}), seed)
                complete[newest] = facts
            for _ in range(20):
                current = facts | random_interface(draw) if draw.random() < 0.5 else random_interface(draw)
                expected = any(
                    set(breaking_changes(released, current)) - baselines.read(directory / "accepted.txt")
                    for directory, released in complete.items()
                )
                self.assertEqual(baselines.compare(list(complete), {"cli": current}), expected, seed)
                verdicts.add(expected)
        self.assertEqual(verdicts, {False, True})
