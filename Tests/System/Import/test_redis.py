"""Imports from Debian's redis-server."""

import contextlib
import itertools
import os
import socketserver
import subprocess
import tempfile
import threading
import time
import unittest

from harness import resp
from harness.http import SECURITY
from harness.ports import free_address, host_port
from harness.processes import inherited
from harness.program import executable
from harness.redis_servers import RedisCluster, ReferenceRedis
from harness.waiting import eventually

LIMIT = 1 << 20
BINARY = b"\xff\x00%\r\n\x1b"
SMALL = [
    ("SET", "", ""),
    ("SET", BINARY, b"\xffkvredis\x01\x01"),
    ("SET", "k" * 2000, "long key"),
    ("HSET", "hash", BINARY, BINARY, "", ""),
    ("RPUSH", "list", "a", "", "a", BINARY),
    ("SADD", "set", 1, 2, BINARY),
    ("ZADD", "zset", "-inf", "a", 0.1, BINARY, 1e300, "c"),
    ("XADD", "stream", "1-1", "a", BINARY, "a", "again"),
    ("XADD", "stream", "18446744073709551615-18446744073709551615", "b", ""),
]


def url(address, credentials="", path="", scheme="redis"):
    return f"{scheme}://{credentials}{host_port(address)}{path}"


def contents(server):
    """Each key's type and value, and whether it expires."""

    def value(key):
        match server.call("TYPE", key):
            case "string":
                return server.call("GET", key)
            case "list":
                return server.call("LRANGE", key, 0, -1)
            case "set":
                return set(server.call("SMEMBERS", key))
            case "hash":
                parts = server.call("HGETALL", key)
                return dict(zip(parts[::2], parts[1::2], strict=True))
            case "zset":
                parts = server.call("ZRANGE", key, 0, -1, "WITHSCORES")
                return list(zip(parts[::2], map(float, parts[1::2]), strict=True))
        return server.call("XRANGE", key, "-", "+")

    return {key: (value(key), server.call("PTTL", key) > 0) for key in server.call("KEYS", "*")}


@contextlib.contextmanager
def proxy(address, hook):
    """Forwards one command at a time. `hook(command, forward)` returns the reply, or raises ConnectionError."""

    def encode(reply):
        match reply:
            case resp.Error(text):
                return f"-{text}\r\n".encode()
            case str():
                return f"+{reply}\r\n".encode()
            case int():
                return b":%d\r\n" % reply
            case bytes():
                return b"$%d\r\n%b\r\n" % (len(reply), reply)
            case list():
                return b"*%d\r\n" % len(reply) + b"".join(map(encode, reply))
        return b"$-1\r\n"

    class Handler(socketserver.StreamRequestHandler):
        disable_nagle_algorithm = True

        def handle(self):
            with resp.Connection(address) as server, contextlib.suppress(ConnectionError):
                while line := self.rfile.readline():
                    lengths = range(int(line[1:]))
                    command = [self.rfile.read(int(self.rfile.readline()[1:]) + 2)[:-2] for _ in lengths]
                    self.wfile.write(encode(hook(command, server.call)))

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield server.server_address
        finally:
            server.shutdown()


class RedisImportTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="kv-import-"))
        limits = {f"worker{number}": {"limits": {"max_value_bytes": LIMIT}} for number in (1, 2)}
        cluster = RedisCluster(executable(build=False), cls.folder, nodes=2, extra=lambda name: limits.get(name, {}))
        cls.cluster = cls.enterClassContext(cluster)
        cls.redis = cls.enterClassContext(ReferenceRedis(cls.folder, "--databases", "20"))

    def setUp(self):
        self.source = self.enterContext(resp.Connection(self.redis.address))
        self.target = self.enterContext(resp.Connection(self.cluster.redis()))
        for server in (self.source, self.target):
            self.assertEqual(server.call("FLUSHALL"), "OK")

    def fill(self, commands):
        self.assertFalse([reply for reply in self.source.pipeline(commands) if isinstance(reply, resp.Error)])

    def kv(self, *arguments, status=0, **variables):
        command = [self.cluster.executable, "import", *arguments]
        done = subprocess.run(command, capture_output=True, text=True, env=inherited() | variables, timeout=600)
        self.assertEqual(done.returncode, status, done.stderr)
        return done.stderr

    def load(self, *options, source=None, to=None, status=0):
        return self.kv(
            source or url(self.redis.address), "--to", url(to or self.cluster.redis()), *options, status=status
        )

    def assert_copied(self):
        self.assertTrue(contents(self.target) == contents(self.source), "the contents differ")

    def test_all_types_with_ttls_and_a_second_run(self):
        self.fill([*SMALL, ("EXPIRE", "hash", 1000), ("EXPIRE", BINARY, 100_000)])
        self.fill(("SET", number, number) for number in range(600))
        self.assertEqual(self.load("--dry-run"), "608 would be written, 0 already present\n")
        self.assertEqual(contents(self.target), {})
        self.assertEqual(self.load(), "608 written, 0 already present\n")
        self.assert_copied()
        for key in ("hash", BINARY):
            times = [server.call("EXPIRETIME", key) for server in (self.source, self.target)]
            self.assertAlmostEqual(*times, delta=60)
        self.assertEqual(self.load(), "0 written, 608 already present\n")

    def test_large_collections(self):
        for number in range(1100):
            self.fill(
                [
                    ("HSET", "hash", number, number),
                    ("RPUSH", "list", number),
                    ("SADD", "set", f"m{number}"),
                    ("ZADD", "zset", number / 7, number),
                    ("XADD", "stream", f"5-{number}", "n", number),
                ]
            )
        # More than one command may write, and than one page may hold.
        self.fill([("RPUSH", "wide", *["x"] * 8), *(("RPUSH", "wide", os.urandom(LIMIT - 100)) for _ in range(34))])
        self.assertIn("6 written", self.load())
        self.assert_copied()
        self.assertIn("0 written, 6 already present", self.load())
        self.target.call("LSET", "list", 1099, "changed")
        self.assertIn("5 already present, 1 skipped", self.load(status=4))

    def test_existing_keys_are_kept_unless_overwritten(self):
        self.fill(SMALL)
        self.load()
        self.target.pipeline(
            [
                ("SET", "", "other"),
                ("HSET", "hash", "", "other"),
                ("LSET", "list", 0, "other"),
                ("SREM", "set", 1),
                ("SADD", "set", 3),
                ("ZADD", "zset", 0.2, BINARY),
                ("SET", "stream", "other"),
                ("EXPIRE", BINARY, 1000),
            ]
        )
        before = contents(self.target)
        report = self.load(status=4)
        self.assertIn('skipped "hash": it exists with a different value', report)
        self.assertIn("0 written, 2 already present, 6 skipped", report)
        self.assertEqual(contents(self.target), before)
        self.assertIn("7 written, 1 already present", self.load("--overwrite"))
        self.assert_copied()

    def test_skipped_data_is_reported(self):
        self.fill(
            [
                ("SET", "fits", "x" * LIMIT),
                ("SET", BINARY, "x" * (LIMIT + 1)),
                ("SET", "huge", "x" * (33 << 20)),
                ("SET", "k" * 70_000, ""),
                ("RPUSH", "list", *range(600), "x" * (LIMIT + 1)),
                ("XADD", "stream", "1-1", "a", "b"),
                ("XGROUP", "CREATE", "stream", "group", 0),
                ("XGROUP", "CREATE", "empty", "group", 0, "MKSTREAM"),
            ]
        )
        for options in (["--dry-run"], []):
            report = self.load(*options, status=1)
            self.assertIn(f'"huge": its value exceeds the limit of {LIMIT} bytes', report)
            self.assertIn('"list": one of its elements exceeds', report)
            self.assertIn("the key exceeds the limit of 65536 bytes", report)
            self.assertIn("0 already present, 4 failed", report)
            self.assertNotIn("\x1b", report)
        self.assertEqual(set(contents(self.target)), {b"fits", b"stream", b"empty"})

    def test_consumer_groups_are_copied_and_compared(self):
        def state(server, key):
            stream = server.call("XINFO", "STREAM", key)
            groups = server.call("XINFO", "GROUPS", key)
            # Redis only estimates the lag, so the expected value is the number of its undelivered entries.
            for group in groups if server is self.source else []:
                delivered = group[group.index(b"last-delivered-id") + 1]
                group[group.index(b"lag") + 1] = len(server.call("XRANGE", key, b"(" + delivered, "+"))
            pending = [server.call("XPENDING", key, group[1], "-", "+", 9_999) for group in groups]
            return stream[:2] + stream[6:], groups, [[row[:2] + row[3:] for row in rows] for rows in pending]

        self.fill(
            [
                *(("XADD", "jobs", number, "n", number) for number in range(1, 621)),
                ("XDEL", "jobs", 620),
                ("XGROUP", "CREATE", "jobs", BINARY, 0),
                ("XGROUP", "CREATE", "jobs", "late", "$", "ENTRIESREAD", 620),
                ("XGROUP", "CREATECONSUMER", "jobs", "late", "idle"),
                ("XREADGROUP", "GROUP", BINARY, "a", "COUNT", 600, "STREAMS", "jobs", ">"),
                ("XCLAIM", "jobs", BINARY, "b", 0, 7, "IDLE", 900_000),
                ("XGROUP", "CREATE", "empty", "group", 0, "MKSTREAM"),
            ]
        )
        self.assertIn("2 written", self.load())
        for key in ("jobs", "empty"):
            self.assertEqual(state(self.target, key), state(self.source, key))
        idle = self.target.call("XPENDING", "jobs", BINARY, "IDLE", 900_000, "-", "+", 9)
        self.assertEqual([row[0] for row in idle], [b"7-0"])
        self.assertIn("0 written, 2 already present", self.load("--overwrite"))
        self.fill([("XACK", "jobs", BINARY, 555), ("XDEL", "jobs", 3)])
        self.target.call("XDEL", "jobs", 3)
        self.assertIn("1 written, 1 already present", self.load("--overwrite"))
        self.assertEqual(self.target.call("XPENDING", "jobs", BINARY)[0], 598)
        self.assertIn("0 written, 2 already present", self.load("--overwrite"))

    def test_a_stream_is_not_imported_without_its_groups(self):
        self.fill([("XADD", "stream", 1, "a", "b"), ("XGROUP", "CREATE", "stream", "group", 0)])
        self.fill([("XGROUP", "CREATE", "empty", "group", 0, "MKSTREAM")])

        def reject_xinfo(command, forward):
            return resp.Error("ERR unknown command") if command[0] == b"XINFO" else forward(*command)

        with proxy(self.redis.address, reject_xinfo) as address:
            report = self.load(source=url(address), status=1)
        for key in ("stream", "empty"):
            self.assertIn(f'cannot import "{key}": its consumer groups cannot be read', report)
        self.assertEqual(contents(self.target), {})

    def test_hash_fields_with_a_ttl_are_rejected(self):
        self.fill([("SET", "a", "1"), ("SELECT", 1), ("HSET", "hash", "a", "1")])

        def newer_server(command, forward):
            keyspace = b"db0:keys=1,expires=0,avg_ttl=0,subexpiry=0\r\ndb1:keys=1,expires=0,avg_ttl=0,subexpiry=10\r\n"
            return keyspace if command[0] == b"INFO" else forward(*command)

        with proxy(self.redis.address, newer_server) as address:
            self.assertIn("hash fields with a TTL", self.load(source=url(address), status=1))
            self.assertEqual(contents(self.target), {})
            self.assertIn("1 written", self.load(source=url(address, path="/0")))

    def start_redis_cluster(self):
        """Two masters with a password, and a connection to each."""
        masters = []
        for slots in ((0, 8191), (8192, 16383)):
            folder, bus = self.enterContext(tempfile.TemporaryDirectory()), free_address()[1]
            server = self.enterContext(ReferenceRedis(folder, "--cluster-enabled", "yes", "--cluster-port", str(bus)))
            connection = self.enterContext(resp.Connection(server.address))
            self.assertEqual(connection.call("CLUSTER", "ADDSLOTSRANGE", *slots), "OK")
            self.assertEqual(connection.call("CONFIG", "SET", "requirepass", "secret"), "OK")
            masters.append((server.address, connection))
        masters[0][1].call("CLUSTER", "MEET", *server.address, bus)
        eventually(lambda: all(b"cluster_state:ok" in one.call("CLUSTER", "INFO") for _, one in masters), "a cluster")
        return masters

    def test_a_redis_cluster_is_imported_only_as_a_whole(self):
        (first, low), (second, high) = self.start_redis_cluster()
        self.assertEqual([low.call("SET", "b", "1"), high.call("RPUSH", "a", "2")], ["OK", 1])
        source = url(first, ":secret@")
        self.assertIn("exactly these sources", self.load(url(first), source=source, status=1))
        self.assertIn("one by one", self.load(url(self.redis.address), status=1))
        advised = self.load(source=source, status=1).split("`")[1].split()
        advised[0] = advised[0].replace("//", "//:secret@")
        low.call("CLUSTER", "SETSLOT", 1, "MIGRATING", high.call("CLUSTER", "MYID"))
        self.assertIn("moving slots", self.load(*advised[1:], source=advised[0], status=1))
        self.assertEqual(contents(self.target), {})
        low.call("CLUSTER", "SETSLOT", 1, "STABLE")
        self.assertIn("2 written", self.load(url(second), source=source))
        self.assertIn("2 already present", self.load(*advised[1:], source=advised[0]))
        self.assertEqual(contents(self.target), contents(low) | contents(high))

    def test_other_types_are_reported(self):
        self.fill([("SET", "json", "{}")])

        def module_type(command, forward):
            return "ReJSON-RL" if command[0] == b"TYPE" else forward(*command)

        with proxy(self.redis.address, module_type) as address:
            self.assertIn('"json": the type ReJSON-RL is not supported', self.load(source=url(address), status=1))

    def test_numbered_databases(self):
        for database in (0, 3, 17):
            self.fill([("SELECT", database), ("SET", "key", database)])
        self.assertIn("cannot import database 17", self.load(status=1))
        self.kv(url(self.redis.address, path="/17"), "--to", url(self.cluster.redis(), path="/5"))
        for database, value in ((0, b"0"), (3, b"3"), (5, b"17")):
            self.assertEqual(self.target.pipeline([("SELECT", database), ("GET", "key")])[1], value)

    def test_a_database_is_not_imported_into_itself(self):
        self.target.call("RPUSH", "list", "a")
        other_node = url(self.cluster.redis("worker2"))
        self.assertIn("into itself", self.kv(other_node + "/0", "--config", self.cluster.path, "--overwrite", status=1))
        self.assertEqual(contents(self.target), {b"list": ([b"a"], False)})

    def test_unknown_and_rejected_writes_do_not_duplicate_elements(self):
        self.fill([("RPUSH", "list", *range(1200))])
        numbers = itertools.count(1)

        def failing(command, forward):
            number = next(numbers) if command[0] == b"EXEC" else 0
            reply = forward("DISCARD") if number in (1, 4, 6) else forward(*command)
            code = {1: "LOADING", 3: "UNCERTAIN", 4: "UNCERTAIN", 6: "ABORTED"}.get(number)
            return resp.Error(f"{code} injected") if code else reply

        with proxy(self.cluster.redis(), failing) as address:
            self.assertIn("1 written", self.load(to=address))
        self.assert_copied()

    def test_an_interrupted_import_leaves_no_partial_collection(self):
        self.fill([("RPUSH", "list", *range(1200))])

        def breaking(command, forward):
            if command[0] == b"RPUSH" and command[2] == b"1000":
                raise ConnectionError
            return forward(*command)

        with proxy(self.cluster.redis(), breaking) as address:
            self.assertIn("run the same command again", self.load(to=address, status=1))
        [(key, (_, expires))] = contents(self.target).items()
        self.assertTrue(key.startswith(b"kv-import:") and expires, key)
        self.load()
        self.assertEqual(self.target.call("LLEN", "list"), 1200)

    def test_keys_that_change_during_the_import(self):
        self.fill([("SADD", "taken", "old"), ("SADD", "expiring", "a"), ("RPUSH", "shrinking", *range(600))])

        def on_source(command, forward):
            if command == [b"LRANGE", b"shrinking", b"500", b"999"] and forward("LLEN", "shrinking") == 600:
                forward("LPOP", "shrinking", 10)
            return 1 if command == [b"PTTL", b"expiring"] else forward(*command)

        def on_target(command, forward):
            if command[0] == b"RENAMENX":
                time.sleep(0.01)
                self.target.call("SET", "taken", "new")
            return forward(*command)

        with proxy(self.redis.address, on_source) as source, proxy(self.cluster.redis(), on_target) as target:
            self.assertIn(
                "1 written, 0 already present, 1 expired, 1 skipped", self.load(source=url(source), to=target, status=4)
            )
        remaining = [b"%d" % number for number in range(10, 600)]
        self.assertEqual(contents(self.target), {b"taken": (b"new", False), b"shrinking": (remaining, False)})

    def test_a_capped_list_is_copied_as_of_one_moment(self):
        self.fill([("RPUSH", "log", *range(1200))])
        numbers = itertools.count(1200)

        def trimming(command, forward):
            if command[0] == b"LRANGE":
                forward("RPUSH", "log", next(numbers))
                forward("LPOP", "log")
            return forward(*command)

        with proxy(self.redis.address, trimming) as address:
            self.assertIn("1 written", self.load(source=url(address)))
        self.assert_copied()

    def test_databases_are_found_without_keyspace_lines(self):
        self.fill([("SELECT", 3), ("SET", "key", "a")])

        def silent(command, forward):
            return b"# Keyspace\r\n" if command[0] == b"INFO" else forward(*command)

        with proxy(self.redis.address, silent) as address:
            self.assertIn("1 written", self.load(source=url(address)))
        self.assertEqual(self.target.pipeline([("SELECT", 3), ("GET", "key")])[1], b"a")

    def test_passwords_work_and_are_never_printed(self):
        address = self.redis.address
        self.fill(
            [("SET", "a", 1), ("ACL", "SETUSER", "reader", "on", ">s3cret/@", "~*", "+@read", "+info", "+@connection")]
        )
        self.assertIn("1 written", self.load(source=url(address, "reader:s3cret%2F@@")))
        for encoding, newline, status in (("utf-8", "\n", 0), ("utf-8-sig", "\r\n", 0), ("utf-16", "\r\n", 1)):
            with tempfile.NamedTemporaryFile("w", encoding=encoding, newline=newline) as file:
                print("s3cret/@", file=file, flush=True)
                report = self.load("--source-password-file", file.name, source=url(address, "reader:@"), status=status)
                self.assertEqual("is not UTF-8 text" in report, status == 1)
        reports = [
            self.load(source=url(address, "reader:s3cret@"), status=1),
            self.load(source=url(free_address(), ":s3cret@"), status=1),
            self.load(source=url(address, ":s3cret@", "/x"), status=64),
            self.load("--lease-ttl", url(address, ":s3cret@"), status=64),
            self.load(url(address, ":s3cret@"), status=1),
            self.kv(url(address, ":s3cret@", scheme="reddis"), status=1),
        ]
        self.assertIn("password or token is wrong", reports[0])
        self.assertEqual([report for report in reports if "s3cret" in report], [])

    def test_tls_and_tokens(self):
        security = os.path.join(self.folder, "security")
        folder = os.path.join(self.folder, "secured")
        cluster = RedisCluster(self.cluster.executable, folder, nodes=1, settings={"security_folder": security})
        cluster.command("security", "init")
        token = cluster.command("security", "add", "importer", "--permissions", "write", "--prefix", "{redis}").strip()
        authority = os.path.join(security, "ca.crt")
        self.addCleanup(vars(SECURITY).update, context=None, headers={})
        SECURITY.use(security)
        self.fill(SMALL)
        with cluster:
            arguments = (url(self.redis.address), "--config", cluster.path)
            self.assertIn("CERTIFICATE_VERIFY_FAILED", self.kv(*arguments, status=1, KV_TOKEN=token))
            self.assertIn("requires a password or token", self.kv(*arguments, status=1, KV_CA=authority))
            self.assertIn("8 written", self.kv(*arguments, KV_CA=authority, KV_TOKEN=token))
            self.load("--source-ca", authority, source=url(cluster.redis(), f":{token}@", "/0", "rediss"))
        self.assert_copied()

    def test_a_server_that_is_not_redis(self):
        self.assertIn("check the port", self.load(to=self.cluster.http["worker1"], status=1))
