"""A session deletes what its put wrote although a proxy lost the response, and never another writer's key."""

import http.server
import itertools
import subprocess
import tempfile
import threading
import unittest

import kvstore
from harness.cluster import Cluster
from harness.http import request
from harness.processes import inherited
from harness.program import executable

TTL = 600


class LossyProxy(http.server.BaseHTTPRequestHandler):
    """Responds to the next put with 502. The server's `fault` gets a function that forwards the put."""

    def respond(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))) or None
        fields = {name: value for name, value in self.headers.items() if name.lower() not in ("host", "content-length")}

        def forward():
            return request(self.server.target, self.command, self.path, fields, body, timeout=60)

        if self.server.fault and b'"put"' in (body or b""):
            fault, self.server.fault = self.server.fault, None
            fault(forward)
            status, headers, data = 502, {}, b""
        else:
            status, headers, data = forward()
        self.send_response_only(status)
        headers.pop("transfer-encoding", None)
        for name, value in (headers | {"content-length": len(data), "connection": "close"}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_POST = do_DELETE = respond  # noqa: N815


def applied(forward):
    forward()


def dropped(_):
    pass


class SessionTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="kv-lost-"))
        cluster = cls.enterClassContext(Cluster(executable(build=False), folder, 1, settings={"partitions": 2}))
        cls.direct = cls.enterClassContext(kvstore.Client(cluster.url(), timeout=60))
        cls.direct.put("ready", b"")
        cls.proxy = cls.enterClassContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), LossyProxy))
        cls.proxy.target, cls.proxy.fault = cluster.http["worker1"], None
        threading.Thread(target=cls.proxy.serve_forever, daemon=True).start()
        cls.addClassCleanup(cls.proxy.shutdown)
        cls.url = f"http://127.0.0.1:{cls.proxy.server_port}"
        cls.store = cls.enterClassContext(kvstore.Client(cls.url, discover=False, timeout=60))

    def test_python(self):
        cases = itertools.product((applied, dropped), (None, b"old", b"new"), (None, b"new", b"other"))
        for number, (fault, earlier, rival) in enumerate(cases):
            with self.subTest(fault=fault.__name__, earlier=earlier, rival=rival):
                with self.store.session(ttl=TTL) as session:
                    key = f"python/{number}"
                    if earlier:
                        session.put(key, earlier)
                    self.proxy.fault = fault
                    self.assertRaises(kvstore.OutcomeUnknown, session.put, key, b"new")
                    if rival:
                        self.direct.put(key, rival, ttl=TTL)
                self.assertEqual(getattr(self.direct.get(key), "value", None), rival)

    def test_the_cli(self):
        def replaced(value, ttl):
            return lambda forward: (forward(), self.direct.put("cli/a", value, ttl=ttl))

        for fault, left in ((applied, None), (replaced(b"other", TTL), b"other"), (replaced(b"new", 2 * TTL), b"new")):
            with self.subTest(left=left):
                self.direct.delete("cli/a")
                self.proxy.fault = fault
                command = [executable(build=False), "session", "--url", self.url, "--timeout", "60s", "--ttl", str(TTL)]
                ended = subprocess.run(
                    [*command, "cli/a=new", "--", "true"],
                    env=inherited(),
                    capture_output=True,
                    timeout=120,
                    check=False,
                )
                self.assertEqual(ended.returncode, 6, ended.stderr)
                self.assertEqual(getattr(self.direct.get("cli/a"), "value", None), left)
