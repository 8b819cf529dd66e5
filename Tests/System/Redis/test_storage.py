"""Redis data with the rest of the product: HTTP, reclaiming, restarts, backups, full disks and upgrades."""

import json
import os
import threading
import time
import urllib.parse
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from harness import configuration
from harness.program import ROOT
from harness.resp import Connection
from harness.waiting import eventually, problem_of
from support import TINY_PAGES, VALUE_BYTES, Case, SharedCase, count_records, new_cluster

MEMBERS = [b"member-%04d-" % number + b"x" * 40 for number in range(300)]


def fill(connection):
    """Writes a collection of each type that needs several pages."""
    numbered = [word for pair in enumerate(MEMBERS) for word in pair]
    commands = [["RPUSH", "list", *MEMBERS], ["SADD", "set", *MEMBERS], ["HSET", "hash", *numbered]]
    return connection.pipeline([*commands, ["ZADD", "zset", *numbered]])


def contents(connection):
    commands = ("LRANGE list 0 -1", "SMEMBERS set", "HVALS hash", "ZRANGE zset 0 -1")
    return [sorted(reply) for reply in connection.pipeline(command.split() for command in commands)]


class ExpiryTests(SharedCase):
    def test_a_scan_lists_a_key_that_its_script_renews(self):
        """Another key expires during the first attempt, so the second runs with the expiry clock stopped."""
        script = """
            redis.call('PERSIST', 'first')
            for _ = 1, 10000000 do end
            return {#redis.call('KEYS', 'lease'), redis.call('PERSIST', 'lease')}"""
        began = time.monotonic()
        self.redis.call("EVAL", script, 0)
        milliseconds = 1_000 * (time.monotonic() - began)
        for attempts in (1, 1.3, 1.6, 2, 2.5):
            lifetimes = {"first": 0.5 * milliseconds, "lease": attempts * milliseconds}
            self.redis.pipeline([["SET", key, "x", "PX", int(lifetime) + 1] for key, lifetime in lifetimes.items()])
            listed, renewed = self.redis.call("EVAL", script, 0)
            self.assertGreaterEqual(listed, renewed)


class HTTPTests(SharedCase):
    def test_databases_are_separate(self):
        other = self.connect(self.cluster.redis(self.node, "other"))
        self.assertEqual(other.call("SET", "a b\0", "text", "EXAT", 4_000_000_000), "OK")
        self.assertEqual(self.redis.pipeline([["GET", "a b\0"], ["FLUSHALL"]]), [None, "OK"])
        entry = self.cluster.ask("/kv/" + urllib.parse.quote("{other}0/a b%00"))
        self.assertEqual(entry["value"], "text")
        self.assertIn("expires_at", entry)

    def test_a_watch_sees_redis_writes_and_survives_large_ones_to_other_keys(self):
        other = self.connect(self.cluster.redis(self.node, "other"))
        url = self.cluster.url(self.node) + "/watch?prefix=" + urllib.parse.quote("{other}0/watched")
        lines = self.enterContext(urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=120))

        def next_event():
            for _ in range(120):
                kind = next(line for line in lines if line.startswith(b"event:")).split()[1].decode()
                if kind != "heartbeat":
                    return kind, json.loads(next(lines).partition(b":")[2]).get("value")
            return None

        self.assertEqual(next_event(), ("reset", None))
        other.pipeline([["SET", "large", "v" * 300_000], ["MSET", *range(4_000)]])
        self.addCleanup(other.call, "DEL", "large", *range(0, 4_000, 2))
        other.call("INCRBY", "watched", 7)
        self.assertEqual(next_event(), ("put", "7"))
        other.call("DEL", "watched")
        self.assertEqual(next_event(), ("delete", None))


class ReclaimingTests(Case):
    def test_pages_of_removed_collections_are_deleted(self):
        cluster = self.start()
        redis = self.connect(cluster.redis())
        redis.call("SELECT", 1)
        fill(redis)
        # These must outlive the reclaim tasks that their first expiry times leave.
        survivors = [["PEXPIRE", "list", 300], ["PERSIST", "list"], ["PEXPIRE", "set", 300], ["EXPIRE", "set", 10**6]]
        self.assertEqual(redis.pipeline([["MULTI"], *survivors, ["EXEC"]])[-1], [1] * 4)
        kept = count_records(cluster, "!p/")
        redis.call("SELECT", 0)
        for removal in (
            ["DEL list", "UNLINK set", "SET hash string", "RENAME hash zset", "DEL zset"],
            ["PEXPIRE list 300", "PEXPIRE set 300", "PEXPIRE hash 1", "PEXPIRE zset 300", "RENAME zset renamed"],
            ["FLUSHDB"],
        ):
            self.assertEqual(fill(redis), [len(MEMBERS)] * 4)
            self.assertGreater(count_records(cluster, "!p/"), kept)
            redis.pipeline([["MULTI"], *(command.split() for command in removal), ["EXEC"]])
            eventually(lambda: count_records(cluster, "!p/") == kept, f"{removal} frees the pages")
            self.assertEqual(redis.call("KEYS", "*"), [])
        eventually(lambda: count_records(cluster, "0/") == 0, "FLUSHDB deletes the keys")
        redis.call("SELECT", 1)
        self.assertEqual(contents(redis), [MEMBERS] * 4)


class RestartTests(SharedCase):
    def test_everything_survives_a_crash_of_all_nodes(self):
        fill(self.redis)
        digest = self.redis.call("SCRIPT", "LOAD", "return redis.call('expiretime', 'session')")
        self.redis.call("SET", "session", 1, "EXAT", 4_000_000_000)
        self.cluster.kill()
        self.cluster.start()
        self.cluster.await_settled()
        redis = self.connect()
        self.assertEqual(contents(redis), [MEMBERS] * 4)
        self.assertEqual(redis.call("EVALSHA", digest, 0), 4_000_000_000)


class BackupTests(Case):
    ROTATE = """
        local old = redis.call('lpop', 'list')
        local number = redis.call('incr', 'count')
        local new = 'new-' .. number
        redis.call('rpush', 'list', new)
        redis.call('srem', 'set', old)
        redis.call('sadd', 'set', new)
        redis.call('zrem', 'zset', old)
        redis.call('zadd', 'zset', number, new)
        redis.call('hset', 'hash', (number - 1) % 300, new)
        return number
    """
    """Replaces the oldest member in all four collections."""

    def test_a_backup_under_load_restores_one_moment(self):
        source, target = self.start(environment=TINY_PAGES), self.start(backend="sqlite")
        redis, done = self.connect(source.redis()), threading.Event()
        fill(redis)
        # These sort between the pages and the heads, so that the backup fetches the two with different requests.
        redis.pipeline(["SET", f"a{number}", bytes(VALUE_BYTES)] for number in range(4))

        def rotate():
            with Connection(source.redis()) as connection:
                while not done.is_set():
                    self.assertIsInstance(connection.call("EVAL", self.ROTATE, 0), int)

        path = os.path.join(source.folder, "backup.kvsnap")
        with ThreadPoolExecutor() as pool:
            load = pool.submit(rotate)
            try:
                before = int(eventually(lambda: load.done() or redis.call("GET", "count"), "the load starts"))
                self.output(source.executable, "snapshot", "save", path, "--url", source.url())
            finally:
                done.set()
            load.result()
        self.output(target.executable, "snapshot", "restore", path, "--url", target.url())
        restored = self.connect(target.redis())
        count = int(restored.call("GET", "count"))
        self.assertGreaterEqual(count, before)
        # The restored collections must also accept writes, here with another page size.
        for last in (count, count + 1):
            history = MEMBERS + [b"new-%d" % number for number in range(1, last + 1)]
            self.assertEqual(contents(restored), [sorted(history[last:])] * 4)
            self.assertEqual(restored.call("EVAL", self.ROTATE, 0), last + 1)


class DeletionTests(Case):
    def test_a_database_works_after_its_prefix_was_deleted_and_restored(self):
        cluster = self.start()
        redis, path = self.connect(cluster.redis()), os.path.join(cluster.folder, "backup.kvsnap")

        def kv(*arguments):
            self.output(cluster.executable, *arguments, "--url", cluster.url())

        redis.call("FLUSHALL")
        fill(redis)
        kv("snapshot", "save", path)
        redis.pipeline([["FLUSHALL"], ["SET", "later", 1]])
        kv("del", "--prefix", "{redis}", "--timeout", "60s")
        self.assertEqual(redis.call("DBSIZE"), 0)
        kv("snapshot", "restore", path)
        self.assertEqual(contents(redis), [MEMBERS] * 4)
        self.assertEqual(redis.pipeline([["INCR", "later"], ["DBSIZE"]]), [1, 5])


class FullDiskTests(Case):
    def test_reads_and_deletes_still_work(self):
        cluster = self.start()
        fill(self.connect(cluster.redis()))
        with open(cluster.path) as file:
            content = json.load(file)
        content["nodes"][0]["limits"] = {"disk_reserve_bytes": 1 << 50}
        configuration.write(cluster.path, content)
        cluster.stop()
        cluster.start(wait=False)
        eventually(lambda: "disk" in str(problem_of(cluster.find_problem)), "the node reports its full disk")
        redis = self.connect(cluster.redis())
        for command in (["SET", "k", 1], ["RPUSH", "list", 1], ["EVAL", "return redis.call('set', 'k', 1)", 0]):
            self.assert_error(redis.call(*command), "OOM")
        self.assertEqual(contents(redis), [MEMBERS] * 4)
        self.assertEqual(len(redis.call("LPOP", "list", 10)), 10)
        self.assertEqual(redis.call("EVAL", "return #redis.call('spop', KEYS[1], 3)", 1, "set"), 3)
        mixed = "redis.call('lpop', KEYS[1]) return redis.call('rpush', KEYS[1], 1)"
        self.assert_error(redis.call("EVAL", mixed, 1, "list"), "OOM")
        self.assertEqual(redis.call("LRANGE", "list", 0, -1), MEMBERS[10:])
        self.assertEqual(redis.call("SCARD", "set"), len(MEMBERS) - 3)
        self.assertEqual([redis.call("DEL", "list", "set"), redis.call("UNLINK", "hash")], [2, 1])
        self.assertEqual(redis.call("FLUSHDB"), "OK")
        self.assertEqual(redis.call("DBSIZE"), 0)
        eventually(lambda: count_records(cluster, "!p/") == 0, "the pages are deleted")


class UpgradeTests(Case):
    def test_a_cluster_from_before_the_listener_serves_redis(self):
        backends = {"controller": "sqlite", "worker1": "file", "worker2": "sqlite", "worker3": "lmdb"}
        cluster = new_cluster(3, {"partitions": 16}, backend=backends)
        recording = os.path.join(ROOT, "Tests", "Releases", "level-7", "stopped.tar.gz")
        options = ("--xattrs", "--xattrs-include=user.*", "--no-same-owner")
        self.output("tar", *options, "-xzf", recording, "-C", cluster.folder)
        redis = self.connect(self.watch(self.enterContext(cluster)).redis())
        eventually(lambda: redis.call("SET", "k", 1) == "OK", "the listener accepts writes")
