"""Clusters, commands and a proxy for the backup tests."""

import contextlib
import http.server
import os
import subprocess
import tempfile
import threading
import unittest
import urllib.parse

from harness.cluster import Cluster
from harness.http import request
from harness.processes import inherited
from harness.program import executable


def version(text):
    return tuple(map(int, text.split(".")))


def put(cluster, key, value="x", **fields):
    path = f"/kv/{urllib.parse.quote(key)}?timeout=25000"
    return version(cluster.ask(path, method="PUT", document={"value": value} | fields)["version"])


def fill(cluster, values):
    puts = [{"op": "put", "key": key, "value": value.decode()} for key, value in values.items()]
    for at in range(0, len(puts), 200):
        cluster.ask("/batch?timeout=25000", method="POST", document={"operations": puts[at : at + 200]})


def entries(cluster):
    return {entry["key"]: entry for entry in cluster.ask("/keys?limit=1000&values=true")["keys"]}


class BackupCase(unittest.TestCase):
    def setUp(self):
        self.folder = self.enterContext(tempfile.TemporaryDirectory(prefix="kv-backup-"))
        self.binary = executable(build=False)
        self.file = os.path.join(self.folder, "a.kvsnap")

    def cluster(self, nodes=1, partitions=4, backend="lmdb", binary=None, extra=lambda name: {}, **settings):
        folder = tempfile.mkdtemp(dir=self.folder)
        settings |= {"partitions": partitions, "heartbeat_ms": 200}
        return self.enterContext(Cluster(binary or self.binary, folder, nodes, backend, settings, extra))

    def shell(self, url, script, status=0, **variables):
        """Runs a script with `kv` in its path, and returns its output and error output together."""
        done = subprocess.run(
            ["bash", "-eo", "pipefail", "-c", f'kv() {{ "$BINARY" "$@"; }}\n{script}'],
            cwd=self.folder,
            env=inherited() | {"KV_URL": url, "BINARY": self.binary} | variables,
            capture_output=True,
            text=True,
            timeout=600,
        )
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def proxy(self, address, after, around_cut=lambda: None):
        """The URL of a proxy for requests without bodies. It calls `after(query)` with each backup page before relaying
        it, and `around_cut()` before and after each cut."""

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                if is_cut := self.path.startswith("/backup/cut?"):
                    around_cut()
                status, headers, body = request(address, self.command, self.path)
                if is_cut:
                    around_cut()
                if status == 200 and self.path.startswith("/backup/page?"):
                    after(dict(urllib.parse.parse_qsl(self.path.partition("?")[2])))
                with contextlib.suppress(ConnectionError):
                    self.send_response_only(status)
                    for name, value in (headers | {"connection": "close"}).items():
                        self.send_header(name, value)
                    self.end_headers()
                    self.wfile.write(body)

            do_POST = do_DELETE = do_GET  # noqa: N815

        server = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        self.addCleanup(server.shutdown)
        return f"http://127.0.0.1:{server.server_port}"
