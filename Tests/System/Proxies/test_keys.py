"""Every client reaches exactly the key that it names, through real proxies and on older nodes."""

import contextlib
import http.client
import http.server
import json
import os
import pathlib
import subprocess
import tempfile
import threading
import unittest
from urllib.parse import quote

import kvstore
from harness import proxies
from harness.cluster import Cluster
from harness.ports import LOOPBACK
from harness.processes import end, inherited, output, spawn
from harness.program import executable

SEED = int(os.environ.get("TEST_SEED", "1"))


@contextlib.contextmanager
def cli(url):
    arguments = {"put": ["put", "1"], "incr": ["incr"], "expire": ["ttl", "1h"], "get": ["get"], "del": ["del"]}

    def run(operation, key):
        command, *rest = arguments[operation]
        return output([executable(build=False), command, "--url", url, "--", key, *rest]).strip()

    yield run


@contextlib.contextmanager
def swift(url):
    command = [pathlib.Path(executable(build=False)).with_name("kv-client-driver"), "30", "given", url]
    with spawn(command, env=inherited(), text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:

        def run(operation, key):
            print(operation, quote(key, safe=""), file=process.stdin, flush=True)
            if (result := process.stdout.readline().strip()).startswith(("failed", "unknown")):
                raise OSError(result)
            return result

        try:
            yield run
        finally:
            end(process)


@contextlib.contextmanager
def python(url):
    with kvstore.Client(url, discover=False, timeout=30) as client:
        calls = {
            "put": lambda key: client.put(key, b"1"),
            "incr": client.increment,
            "expire": lambda key: client.set_ttl(key, 3600),
            "get": lambda key: client.get(key).value.decode(),
            "del": client.delete,
        }
        yield lambda operation, key: calls[operation](key)


class OlderNode(http.server.BaseHTTPRequestHandler):
    """Rejects a key in the query, and a search, as 0.5.0 does. Forwards everything else."""

    protocol_version = "HTTP/1.1"

    def forward(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        path = self.path.replace("/kv/increment?key=", "/kv/other?").replace("match=", "unknown=")
        with contextlib.closing(http.client.HTTPConnection(*self.server.node, timeout=60)) as connection:
            connection.request(self.command, path.replace("/?key=", "/?name="), body or None, dict(self.headers))
            response = connection.getresponse()
            self.send_response_only(response.status)
            for name, value in response.getheaders():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(response.read())

    do_GET = do_POST = do_PUT = do_DELETE = forward  # noqa: N815


class KeyTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="kv-proxies-"))
        cls.cluster = cls.enterClassContext(Cluster(executable(build=False), folder, 1, settings={"partitions": 2}))

    def stored(self):
        page = self.cluster.ask("/keys?values=true", "worker1")
        return {entry["key"]: (entry["value"], "expires_at" in entry) for entry in page["keys"]}

    def check(self, client, url, keys):
        with self.subTest(client=client.__name__, url=url), client(url) as run:
            self.cluster.ask("/keys?all=true", method="DELETE")
            for key in keys:
                for operation in ("put", "incr", "expire"):
                    run(operation, key)
                self.assertEqual(self.stored(), {key: ("2", True)})
                self.assertEqual(run("get", key), "2")
                run("del", key)
                self.assertEqual(self.stored(), {}, key)

    def older_node(self):
        server = self.enterContext(http.server.ThreadingHTTPServer((LOOPBACK, 0), OlderNode))
        server.node = self.cluster.http["worker1"]
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        self.addCleanup(server.shutdown)
        return server.server_address

    def test_a_proxy_does_not_change_the_key(self):
        for number, name in enumerate(proxies.NAMES):
            with proxies.proxy(name, self.cluster.http["controller"]) as url:
                keys = proxies.awkward_keys(SEED + number, 60)
                self.check(python, url, keys)
                for path in proxies.PATHS:
                    self.check(swift, url + path, keys)
                self.check(cli, f"{url}/store", proxies.awkward_keys(SEED + number, 4))

    def test_an_older_node_gets_the_key_in_the_path(self):
        for client in (cli, swift, python):
            self.check(client, "http://{}:{}".format(*self.older_node()), ["/app/db", "a b%"])

    def test_an_older_node_behind_a_proxy_gets_no_other_key(self):
        with proxies.proxy("nginx", self.older_node()) as url:
            for client in (cli, swift, python):
                self.check(client, url, ["a b"])
                with client(url) as run, self.assertRaisesRegex((OSError, kvstore.Invalid), "connect directly"):
                    run("put", "/app/db")
                self.assertEqual(self.stored(), {})

    def test_the_cli_searches_new_and_older_nodes(self):
        for start in (0, 1000, 2000):
            puts = [{"op": "put", "key": f"user:{number:04}", "value": "x"} for number in range(start, start + 1000)]
            self.cluster.ask("/batch?timeout=25000", method="POST", document={"operations": puts})
        self.addCleanup(self.cluster.ask, "/keys?all=true&timeout=25000", method="DELETE")
        for url in (self.cluster.url(), "http://{}:{}".format(*self.older_node())):

            def ls(*arguments, url=url):
                return output([executable(build=False), "ls", "--url", url, *arguments])

            self.assertEqual(ls("--match", "999").split(), ["user:0999", "user:1999", "user:2999"])
            self.assertEqual(ls("user:2", "--match", "*:?5?7", "--limit", "2").split(), ["user:2507", "user:2517"])
            self.assertEqual(ls("--match", "2999", "--values"), "user:2999\tx\n")
            self.assertEqual(json.loads(ls("--match", "none", "-o", "json"))["keys"], [])
