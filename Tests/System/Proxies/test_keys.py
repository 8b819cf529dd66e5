"""Every client reaches exactly the key that it names, through real proxies."""

import contextlib
import json
import os
import pathlib
import subprocess
import tempfile
import unittest
from urllib.parse import quote

import kvstore
from harness import proxies
from harness.cluster import Cluster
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

    def test_a_proxy_does_not_change_the_key(self):
        for number, name in enumerate(proxies.NAMES):
            with proxies.proxy(name, self.cluster.http["controller"], keeps_host=name != "apache2") as url:
                keys = proxies.awkward_keys(SEED + number, 60)
                self.check(python, url + proxies.PATHS[number % 2], keys)
                for path in proxies.PATHS:
                    self.check(swift, url + path, keys)
                self.check(cli, f"{url}/store", proxies.awkward_keys(SEED + number, 4))

    def test_the_cli_searches_beyond_one_page(self):
        for start in (0, 1000, 2000):
            puts = [{"op": "put", "key": f"user:{number:04}", "value": "x"} for number in range(start, start + 1000)]
            self.cluster.ask("/batch?timeout=25000", method="POST", document={"operations": puts})
        self.addCleanup(self.cluster.ask, "/keys?all=true&timeout=25000", method="DELETE")

        def ls(*arguments):
            return output([executable(build=False), "ls", "--url", self.cluster.url(), *arguments])

        self.assertEqual(ls("--match", "999").split(), ["user:0999", "user:1999", "user:2999"])
        self.assertEqual(ls("user:2", "--match", "*:?5?7", "--limit", "2").split(), ["user:2507", "user:2517"])
        self.assertEqual(ls("--match", "2999", "--values"), "user:2999\tx\n")
        self.assertEqual(json.loads(ls("--match", "none", "-o", "json"))["keys"], [])
