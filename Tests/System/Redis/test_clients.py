"""Unmodified clients: redis-cli, redis-py and Django."""

import subprocess
from concurrent.futures import ThreadPoolExecutor

import django
import redis
from django.conf import settings
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import cache
from django.test import override_settings
from harness.resp import encode
from harness.waiting import eventually
from redis.exceptions import LockNotOwnedError
from redis.sentinel import MasterNotFoundError, Sentinel
from support import SharedCase

settings.configure(SECRET_KEY="test", USE_TZ=True)
django.setup()


class CommandLineTests(SharedCase):
    def cli(self, *arguments, **options):
        return self.output("redis-cli", "-u", self.url, *arguments, **options)

    def test_commands(self):
        self.assertEqual(self.cli("SET", "greeting", "hello"), "OK\n")
        self.assertEqual(self.cli("-n", 1, "--no-raw", "GET", "greeting"), "(nil)\n")
        self.assertEqual(self.cli(input="HSET h a 1\nGET greeting\n"), "1\nhello\n")
        self.assertEqual(self.cli("-3", "--no-raw", "HGETALL", "h"), '1# "a" => "1"\n')

    def test_mass_insertion_and_scan(self):
        keys = [f"key:{number}" for number in range(500)]
        commands = b"".join(encode(["SET", key, key]) for key in keys)
        command = ["redis-cli", "-u", self.url, "--pipe", "--pipe-timeout", "120"]
        done = subprocess.run(command, input=commands, capture_output=True, timeout=300, check=True)
        self.assertIn(b"errors: 0, replies: 500", done.stdout)
        self.assertEqual(set(self.cli("--scan", "--pattern", "key:*").split()), set(keys))


class RedisPyTests(SharedCase):
    def client(self, name=None, **options):
        return self.enterContext(redis.Redis(*self.cluster.redis(name or self.node), socket_timeout=120, **options))

    def test_both_protocols(self):
        for protocol in (2, 3):
            with self.subTest(protocol=protocol):
                client = self.client(protocol=protocol, db=protocol, client_name="tests")
                self.assertTrue(client.set(b"\xff\0", b"\0\r\n", ex=100_000))
                self.assertEqual(client.mget(b"\xff\0", "absent"), [b"\0\r\n", None])
                client.hset("hash", mapping={"a": 1, "b": 2})
                self.assertEqual(client.hgetall("hash"), {b"a": b"1", b"b": b"2"})
                client.zadd("scores", {"a": 0.1})
                self.assertEqual(client.zscore("scores", "a"), 0.1)
                self.assertEqual(set(client.scan_iter(count=1)), {b"\xff\0", b"hash", b"scores"})
                self.assertIn(client.client_getname(), ("tests", b"tests"))
                self.assertEqual(client.info()["redis_version"], "7.2.4")
                self.assertRaisesRegex(redis.ResponseError, "WRONGTYPE", client.incr, "hash")

    def test_pipelines_keep_program_order(self):
        for transaction in (False, True):
            pipeline, key = self.client().pipeline(transaction), f"counter-{transaction}"
            for _ in range(200):
                pipeline.incr(key).get(key)
            self.assertEqual(list(map(int, pipeline.execute())), [n for n in range(1, 201) for _ in range(2)])

    def test_watch_sees_a_write_through_another_node(self):
        with self.client().pipeline() as pipeline:
            pipeline.watch("balance")
            self.client(self.cluster.leader()).set("balance", 1)
            pipeline.multi()
            self.assertRaises(redis.WatchError, pipeline.set("balance", 2).execute)
        self.assertEqual(self.redis.call("GET", "balance"), b"1")

    def on_every_node(self, work, times):
        clients = [self.client(name) for name in self.cluster.nodes]
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda client: [work(client) for _ in range(times)], clients))

    def test_optimistic_increments_lose_nothing(self):
        def increment(pipeline):
            value = int(pipeline.get("n") or 0)
            pipeline.multi()
            pipeline.set("n", value + 1)

        self.on_every_node(lambda client: client.transaction(increment, "n"), 10)
        self.assertEqual(self.redis.call("GET", "n"), b"30")

    def test_a_lock_excludes_holders_on_other_nodes(self):
        def increment(client):
            with client.lock("lock", timeout=600, sleep=0.01):
                client.set("n", int(client.get("n") or 0) + 1)

        self.on_every_node(increment, 10)
        self.assertEqual(self.redis.call("GET", "n"), b"30")

    def test_an_expired_lock_has_a_new_owner(self):
        first, second = (self.client(name).lock("lock", timeout=600) for name in self.cluster.nodes[:2])
        self.assertTrue(first.acquire())
        self.assertFalse(second.acquire(blocking=False))
        first.extend(0.05, replace_ttl=True)
        self.assertTrue(second.acquire(blocking_timeout=120))
        self.assertRaises(LockNotOwnedError, first.release)
        self.assertTrue(second.owned())

    def test_a_script_loaded_on_one_node_runs_on_all(self):
        digest = self.client().script_load("return redis.call('incr', KEYS[1])")
        self.assertEqual([self.client(name).evalsha(digest, 1, "n") for name in self.cluster.nodes], [1, 2, 3])

    def test_sentinel_finds_a_live_node(self):
        sentinel = Sentinel([self.cluster.redis(name) for name in self.cluster.nodes], socket_timeout=120)
        for connection in sentinel.sentinels:
            self.addCleanup(connection.close)
        self.assertRaises(MasterNotFoundError, sentinel.discover_master, "unknown")
        leader = self.cluster.leader()
        eventually(lambda: sentinel.discover_master("redis") == self.cluster.redis(leader), "Sentinel names the leader")
        master = self.enterContext(sentinel.master_for("redis"))
        self.assertEqual(master.incr("n"), 1)
        with self.killed(leader):
            survivors = [self.cluster.redis(name) for name in self.cluster.nodes if name != leader]
            eventually(lambda: sentinel.discover_master("redis") in survivors, "Sentinel names a live node")
            self.assertEqual(master.incr("n"), 2)


class DjangoTests(SharedCase):
    def setUp(self):
        super().setUp()
        backend = {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": f"{self.url}/1"}
        self.enterContext(override_settings(CACHES={"default": backend | {"OPTIONS": {"socket_timeout": 120}}}))

    def test_cache(self):
        cache.set_many({"a": [1, 2], "n": 1}, 600)
        self.assertEqual(cache.get_many(["a", "n", "absent"]), {"a": [1, 2], "n": 1})
        self.assertFalse(cache.add("a", "other"))
        self.assertEqual(cache.incr("n", 4), 5)
        self.assertTrue(cache.touch("a", 1))
        eventually(lambda: cache.get("a") is None, "the entry expires")
        self.redis.call("SET", "in database 0", 1)
        cache.clear()
        self.assertIsNone(cache.get("n"))
        self.assertEqual(self.redis.call("DBSIZE"), 1)

    def test_sessions(self):
        session = SessionStore()
        session["user"] = "ada"
        session.save()
        first_key = session.session_key
        session.cycle_key()
        self.assertEqual(SessionStore(session.session_key)["user"], "ada")
        self.assertFalse(session.exists(first_key))
        second_key = session.session_key
        session.flush()
        self.assertNotIn("user", SessionStore(second_key))
