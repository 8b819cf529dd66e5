"""Other origins, and what common HTTP clients send by default."""

import json
import tempfile
import time
import unittest

from harness.cluster import Cluster
from harness.http import request
from harness.program import executable

APP = "https://app.example.com"
JSON = {"Content-Type": "application/json"}


class RequestTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="kv-origins-"))
        settings = {"partitions": 2, "allowed_origins": ["https://App.example.com:443/"]}
        cls.cluster = cls.enterClassContext(Cluster(executable(build=False), folder, 1, settings=settings))

    def ask(self, method, path, headers=None, body=None, name="worker1"):
        status, fields, content = request(self.cluster.http[name], method, path, headers, body and body.encode())
        return status, fields, json.loads(content) if content else None

    def test_only_a_listed_origin_may_write_and_read_responses(self):
        preflight = {"Access-Control-Request-Method": "PUT", "Access-Control-Request-Headers": "authorization,if-match"}
        hints = {"Sec-Fetch-Site": "same-origin", "X-Forwarded-Host": "app.example.com.evil.test"}
        for name in self.cluster.http:
            status, fields, _ = self.ask("OPTIONS", "/kv/a", {"Origin": APP} | preflight, name=name)
            self.assertEqual((status, fields["access-control-allow-origin"]), (204, APP))
            self.assertEqual(fields["access-control-allow-headers"], "authorization,if-match")
            status, fields, _ = self.ask("PUT", "/kv/a", {"Origin": APP} | JSON, '{"value": "ours"}', name)
            self.assertEqual((status, fields["access-control-allow-origin"]), (200, APP))
            self.assertNotIn("access-control-allow-credentials", fields)
            for origin in (f"{APP}.evil.test", f"{APP}:444", "http://app.example.com", "null"):
                for method, expected in (("OPTIONS", 403), ("DELETE", 403), ("GET", 200)):
                    status, fields, _ = self.ask(method, "/kv/a", {"Origin": origin} | preflight | hints, name=name)
                    self.assertEqual(status, expected)
                    self.assertNotIn("access-control-allow-origin", fields)

    def test_an_ambiguous_body_is_rejected(self):
        text, envelope = {"Content-Type": "text/plain;charset=UTF-8"}, '{"value": "x", "ttl": 60}'
        raw = {"Content-Type": "application/octet-stream"}
        cases = [
            (text, envelope, True),
            ({"Content-Type": "text/json"}, envelope, True),
            (text, json.dumps({"value": "x" * 100_000}), True),
            ({}, '{"value": 42}', True),
            ({}, "", True),
            (text, '{"value": "x", "unit": "m"}', False),
            (text, '{"ttl": 60}', False),
            (text, "", False),
            (raw, envelope, False),
        ]
        for headers, body, is_ambiguous in cases:
            for path in ("/kv/b", "/kv/b?ttl=600"):
                self.ask("PUT", "/kv/b", raw, "old")
                status, _, response = self.ask("PUT", path, headers, body)
                if is_ambiguous:
                    self.assertEqual((status, self.ask("GET", "/kv/b")[2]["value"]), (415, "old"), body[:40])
                    self.assertIn("application/octet-stream", response["detail"])
                    self.ask("PUT", path, raw, body)
                self.assertEqual(self.ask("GET", "/kv/b")[2]["value"], body)

    def test_an_expiry_in_seconds_is_rejected(self):
        raw = {"Content-Type": "text/plain"}
        self.ask("PUT", "/kv/c", raw, "old")
        cases = {0: "omit it", 3600: "send ttl=3600", 10**9 - 1: "send ttl="}
        cases |= {seconds: f"send {seconds}000" for seconds in (10**9, int(time.time()) + 3600, 10**11 - 1)}
        for number, advice in cases.items():
            status, _, problem = self.ask("PUT", f"/kv/c?expires_at={number}", raw, "new")
            self.assertEqual(status, 400)
            self.assertIn(advice, problem["detail"])
        self.assertEqual(self.ask("GET", "/kv/c")[2]["value"], "old")
        self.assertEqual(self.ask("PUT", f"/kv/c?expires_at={10**11}", raw, "new")[0], 200)

    def test_python_booleans_and_bare_versions_are_accepted(self):
        version = self.ask("PUT", "/kv/d", JSON, '{"value": "1"}')[2]["version"]
        self.assertEqual(self.ask("GET", "/keys?prefix=d&values=True")[2]["keys"][0]["value"], "1")
        self.assertEqual(self.ask("DELETE", "/keys?prefix=d&dry_run=True")[2]["count"], 1)
        for status in (200, 412):
            self.assertEqual(self.ask("PUT", "/kv/d", JSON | {"If-Match": version}, '{"value": "2"}')[0], status)

    def test_a_key_is_named_only_once(self):
        for path in ("/kv/e?key=f", "/kv/?key=e&key=f", "/kv/?key=", "/kv/?key=%ff", "/ttl/e?key=f"):
            self.assertEqual(self.ask("DELETE", path)[0], 400, path)
