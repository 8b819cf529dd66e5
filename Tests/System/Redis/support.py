"""The cluster that most Redis tests share, and their common steps."""

import contextlib
import functools
import os
import tempfile
import unittest
import urllib.parse

import differential
from generator import Generator
from harness import processes
from harness.configuration import CONTROLLER
from harness.http import request
from harness.program import executable
from harness.redis_servers import RedisCluster, ReferenceRedis
from harness.resp import Connection, Error
from harness.waiting import eventually

VALUE_BYTES = 1 << 20
TINY_PAGES = {"TEST_REDIS_PAGE_BYTES": "64"}

first_seed = int(os.environ.get("TEST_SEED", 0))
_directory = tempfile.TemporaryDirectory(prefix="kv-redis-")


binary = functools.cache(executable)


def node_limits(**limits):
    """An `extra` for a cluster. Values have the same limit as in the reference, which also keeps the tests small."""
    return lambda name: {} if name == CONTROLLER else {"limits": {"max_value_bytes": VALUE_BYTES} | limits}


def new_cluster(nodes=1, settings=None, **options):
    """A cluster that is not started yet."""
    folder = tempfile.mkdtemp(dir=_directory.name)
    options.setdefault("extra", node_limits())
    return RedisCluster(binary(), folder, nodes, settings={"partitions": 4} | (settings or {}), **options)


@functools.cache
def shared_cluster():
    cluster = new_cluster(3, databases=("redis", "other"))
    cluster.start()
    cluster.await_settled()
    return cluster


@functools.cache
def reference():
    # A high `hz` makes short timeouts expire promptly. SORT ALPHA follows the locale.
    redis = ReferenceRedis(_directory.name, "--hz", "500", "--proto-max-bulk-len", str(VALUE_BYTES))
    redis.server.environment["LC_ALL"] = "C"
    redis.start()
    return redis


def info(connection):
    lines = connection.call("INFO").decode().splitlines()
    return dict(line.split(":", 1) for line in lines if ":" in line)


def metrics(cluster, name):
    """The samples of a node, by name with labels."""
    lines = request(cluster.http[name], "GET", "/metrics")[2].decode().splitlines()
    samples = (line.rpartition(" ") for line in lines if line and not line.startswith("#"))
    return {sample: float(value) for sample, _, value in samples}


def count_records(cluster, prefix):
    """The number of the database's stored records with this prefix."""
    query, total = {"prefix": f"{{{cluster.database}}}{prefix}", "timeout": 25_000}, 0
    while True:
        page = cluster.ask("/count?" + urllib.parse.urlencode(query), cluster.nodes[0])
        total, query["cursor"] = total + page["count"], page["next_cursor"]
        if query["cursor"] is None:
            return total


class Case(unittest.TestCase):
    def start(self, nodes=1, **options):
        """Starts a cluster for this test alone."""
        return self.watch(self.enterContext(new_cluster(nodes, **options)))

    def watch(self, cluster):
        """Fails the test if a server crashes."""
        for server in cluster.servers.values():
            self.addCleanup(server.check)
        return cluster

    def connect(self, address, **options):
        return self.enterContext(Connection(address, **options))

    def output(self, *command, **options):
        return processes.output(list(map(str, command)), timeout=300, **options)

    def assert_error(self, reply, code, text=""):
        self.assertIsInstance(reply, Error)
        self.assertEqual(reply.code, code, reply.text)
        self.assertIn(text, reply.text)

    def assert_closed(self, connection):
        with self.assertRaises(ConnectionError):
            self.fail(f"the connection is open, and sent {connection.read()!r:.200}")

    def assert_like_redis(self, address, seeds, length):
        """Odd seeds use RESP3."""
        for seed in (first_seed + offset for offset in seeds):
            program = Generator(seed).program(length)
            with self.subTest(seed=seed):
                if report := differential.check((address, reference().address), 2 + seed % 2, program):
                    self.fail(f"--seed {first_seed}, program {seed}, {report}")


class SharedCase(Case):
    """`redis` is connected to a node that does not lead the database, which is empty."""

    def setUp(self):
        self.cluster = shared_cluster()
        self.cluster.start()
        self.watch(self.cluster)
        observers = [self.connect(self.cluster.redis(name)) for name in self.cluster.nodes]
        eventually(lambda: all(info(each)["blocked_clients"] == "0" for each in observers), "earlier waiters are gone")
        self.node = self.cluster.followers()[0]
        self.address = self.cluster.redis(self.node)
        self.url = "redis://{}:{}".format(*self.address)
        self.redis = self.connect(self.address)
        self.assertEqual(self.redis.call("FLUSHALL"), "OK")

    def connect(self, address=None, **options):
        return super().connect(address or self.address, **options)

    @contextlib.contextmanager
    def killed(self, name):
        self.cluster.servers[name].kill()
        try:
            yield
        finally:
            self.cluster.start()
            self.cluster.await_settled()

    def block(self, name, *command):
        """A new connection to a node, on which `command` is blocked."""
        observer, connection = self.connect(self.cluster.redis(name)), self.connect(self.cluster.redis(name))
        before = int(info(observer)["blocked_clients"])
        connection.send(command)
        eventually(lambda: int(info(observer)["blocked_clients"]) > before, "the client is blocked")
        return connection
