"""Changes a small interface of each kind, and checks exactly which changes are reported."""

import json
import pathlib
import subprocess
import tempfile
import types
import unittest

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
