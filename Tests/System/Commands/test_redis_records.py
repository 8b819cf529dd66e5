"""The CLI's treatment of the stored records of a Redis database."""

import itertools
import json
import subprocess
import tempfile
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

from harness import resp
from harness.http import JSON, request
from harness.interceptor import Interceptor
from harness.processes import inherited
from harness.program import executable
from harness.redis_servers import RedisCluster
from harness.waiting import eventually

JOBS = [b"job-%056d" % number for number in range(200)]
QUEUE = "{jobs}0/queue"


class RedisRecordTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="kv-records-"))
        cluster = RedisCluster(executable(build=False), folder, 1, settings={"partitions": 4}, databases=("jobs",))
        cls.cluster = cls.enterClassContext(cluster)

    def setUp(self):
        self.url = self.cluster.url()
        self.redis = self.enterContext(resp.Connection(self.cluster.redis()))
        self.kv("del", "--all", "--internal")
        self.fill()

    def fill(self):
        # The last element is long enough for a record of its own.
        commands = [("RPUSH", "queue", *JOBS), ("SET", "text", "a"), ("ZADD", "ranks", 1, "x" * 3000)]
        self.assertEqual(self.redis.pipeline(commands), [200, "OK", 1])

    def run_kv(self, *arguments, data="", status=0):
        command = [self.cluster.executable, "--url", self.url, "--timeout", "30s", *arguments]
        done = subprocess.run(command, input=data, capture_output=True, text=True, env=inherited(), timeout=300)
        self.assertEqual(done.returncode, status, done.stderr)
        return done

    def kv(self, *arguments, **options):
        return self.run_kv(*arguments, **options).stdout

    def error(self, *arguments, data="", status=1):
        return self.run_kv(*arguments, data=data, status=status).stderr

    def stored(self, prefix):
        return [entry["key"] for entry in self.cluster.ask("/keys?limit=1000&prefix=" + quote(prefix))["keys"]]

    def assert_intact(self):
        self.assertEqual(
            self.redis.pipeline([("LRANGE", "queue", 0, -1), ("ZRANGE", "ranks", 0, -1)]), [JOBS, [b"x" * 3000]]
        )

    def test_internal_records_are_hidden_unless_requested(self):
        self.redis.pipeline([("SWAPDB", 1, 2), ("SCRIPT", "LOAD", "return 1")])
        for key in ("{app}!root", "{app}!p/1"):
            self.kv("put", key, "mine")
        visible = ["{app}!p/1", "{app}!root", QUEUE, "{jobs}0/ranks", "{jobs}0/text"]
        self.assertEqual(self.kv("ls").split(), visible)
        self.assertEqual([entry["key"] for entry in json.loads(self.kv("ls", "-o", "json"))["keys"]], visible)
        self.assertEqual(self.kv("ls", "{jobs}", "--limit", "1"), QUEUE + "\n")
        self.assertEqual([self.kv("count"), self.kv("del", "--prefix", "{j", "--dry-run")], ["5\n", "3\n"])
        self.assertEqual(self.kv("ls", "--internal").split(), self.stored(""))
        self.assertEqual(self.kv("count", "{jobs}!p/"), f"{len(self.stored('{jobs}!p/'))}\n")
        self.assertEqual([self.kv("del", "--prefix", "{app}!"), self.kv("del", "--all")], ["2\n", "3\n"])
        self.assertEqual(self.stored(""), [])

    def test_a_watch_hides_internal_records(self):
        command = [self.cluster.executable, "--url", self.url, "watch", "--count", "2", "-o", "json"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=inherited()) as watch:
            self.addCleanup(watch.kill)
            self.assertEqual(watch.stderr.readline(), b"watching\n")
            self.redis.call("RPUSH", "queue", "last")
            self.redis.call("SET", "text", "b")
            lines = watch.communicate(timeout=300)[0].splitlines()
        self.assertEqual([json.loads(line)["key"] for line in lines], [QUEUE, "{jobs}0/text"])

    def test_writes_that_would_damage_a_database_are_rejected(self):
        page = self.stored("{jobs}!p/")[0]
        for arguments in (
            ("del", page),
            ("del", "--prefix", "{jobs}!p/"),
            ("del", "--prefix", "{jobs}!"),
            ("put", "{jobs}!root", "x"),
            ("put", QUEUE, "x"),
            ("ttl", page, "1"),
            ("ttl", QUEUE, "1"),
            ("txn", "--del", QUEUE),
            ("txn", "--del", page),
            ("incr", page),
            ("session", page + "=x", "--", "true"),
            ("del", "--prefix", "{jobs}!p/", "--dry-run"),
        ):
            self.assertIn("--internal", self.error(*arguments))
        self.error("del", QUEUE, "--if-version", "1.1.999", status=4)
        self.assert_intact()
        self.kv("put", "{jobs}0/text", "b")
        self.assertEqual(self.redis.call("GET", "text"), b"b")

    def writes(self, key):
        """A request for each way to write the key over HTTP."""
        name, put = quote(key, safe=""), {"op": "put", "key": key, "value": "1"}
        return [
            ("PUT", f"/kv/{name}", {"value": "1"}),
            ("PUT", f"/kv/{name}?trace=true", {"value": "1", "keep_ttl": True}),
            ("POST", f"/kv/{name}/increment", {}),
            ("PUT", f"/ttl/{name}", {"ttl": 600}),
            ("DELETE", f"/ttl/{name}", {}),
            ("POST", "/batch", {"operations": [put]}),
            ("POST", "/batch?stream=true", {"operations": [{"op": "delete", "key": key}]}),
            ("POST", "/txn", {"then": [put]}),
            ("POST", "/txn", {"if": [{"key": key, "absent": True}], "else": [put]}),
            ("POST", "/session", {"ttl": 600, "operations": [put]}),
            ("DELETE", f"/keys?prefix={name}", {}),
            ("DELETE", f"/kv/{name}", None),
        ]

    def statuses(self, key, headers):
        return {
            request(address, method, path, JSON | headers, None if body is None else json.dumps(body).encode())[0]
            for address in self.cluster.http.values()
            for method, path, body in self.writes(key)
        }

    def test_every_write_route_protects_internal_records(self):
        self.redis.pipeline([("SWAPDB", 1, 2), ("SCRIPT", "LOAD", "return 1")])
        keys = [self.stored("{jobs}" + section)[0] for section in ("!d/", "!p/", "!root", "!s/")]
        before = self.kv("export", "--internal")
        for key in keys:
            self.assertEqual(self.statuses(key, {}) | self.statuses(key, {"X-KV-Internal": "false"}), {403}, key)
        self.assertEqual(self.kv("export", "--internal"), before)
        self.assert_intact()
        for key in ("{app}!root", "{app}!p/1"):
            self.assertEqual(self.statuses(key, {}), {200, 204}, key)
        self.assertEqual(self.statuses(keys[3], {"X-KV-Internal": "true"}), {200, 204})
        self.cluster.ask("/keys?prefix=" + quote("{jobs}"), method="DELETE")
        self.assertEqual(self.stored(""), [])

    def test_a_root_alone_is_protected(self):
        self.redis.call("SWAPDB", 1, 2)
        for section in ("!d/", "!p/"):
            self.kv("del", "--internal", "--prefix", "{jobs}" + section)
        self.assertEqual(self.statuses("{jobs}!root", {}), {403})

    def test_changes_of_internal_records_can_be_undone(self):
        script = self.redis.call("SCRIPT", "LOAD", "return 1")
        self.redis.call("DEL", "queue", "ranks")
        for section in ("!d/", "!p/", "!r/"):
            self.kv("del", "--internal", "--prefix", "{jobs}" + section)
        key = self.stored("{jobs}!s/")[0]
        self.assertTrue(key.endswith(script.decode()))
        folder = self.enterContext(tempfile.TemporaryDirectory())
        for number, arguments in enumerate((("--internal", key), ("--prefix", "{jobs}"))):
            self.kv("del", *arguments, "--undo-file", f"{folder}/{number}")
            self.assertEqual(self.stored("{jobs}!s/"), [])
            self.kv("undo", "--yes", f"{folder}/{number}")
            self.assertEqual(self.kv("get", key), "return 1")

    def test_du_counts_pages_under_their_key(self):
        # More pages than one page of a listing.
        self.redis.call("RPUSH", "long", *(b"%04d" % number * 800 for number in range(1100)))
        entries = json.loads(self.kv("ls", "--internal", "--values", "-o", "json", "{jobs}0/"))["keys"]
        pages = json.loads(self.kv("du", "{jobs}!p/", "-o", "json"))["bytes"]
        keys = json.loads(self.kv("du", "{jobs}0/", "-o", "json"))
        self.assertEqual(keys["bytes"], pages + sum(len(entry["key"]) + entry["size"] for entry in entries))
        self.assertEqual([each["key"][8:] for each in keys["largest"]], ["long", "queue", "ranks", "text"])
        others = json.loads(self.kv("du", "{jobs}!d/", "-o", "json"))["bytes"]
        for prefix in ((), ("{jobs}",)):
            usage = json.loads(self.kv("du", *prefix, "-o", "json"))
            self.assertEqual((usage["keys"], usage["bytes"]), (4, keys["bytes"] + others))
            self.assertEqual(usage["largest"], keys["largest"])

    def test_deleting_a_collection_leaves_a_task_for_its_pages(self):
        self.kv("del", QUEUE)
        self.assertEqual(self.kv("del", "--prefix", "{jobs}0/"), "2\n")
        # The leader looks for tasks once a minute, or when a command has written one.
        self.fill()
        self.redis.call("DEL", "queue", "ranks")
        eventually(lambda: not self.stored("{jobs}!p/") + self.stored("{jobs}!r/"), "the pages are reclaimed")

    def test_a_collection_written_during_the_delete_of_its_database_is_reported(self):
        def write_after_delete(_, send):
            response = send()
            self.redis.call("RPUSH", f"late-{next(numbers)}", *JOBS)
            return response

        numbers = itertools.count()
        proxy = self.enterContext(Interceptor(self.cluster.http["worker1"]))
        proxy.on_write, self.url = write_after_delete, proxy.url
        self.assertIn("clients wrote to the Redis database", self.error("del", "--prefix", "{jobs}", status=6))

    def test_an_export_of_a_busy_database_can_be_imported(self):
        def rotate():
            with resp.Connection(self.cluster.redis()) as redis:
                while not stop.is_set():
                    redis.call("LMOVE", "busy", "busy", "LEFT", "RIGHT")

        # More than one page of a listing lies between the pages and the head.
        self.redis.call("MSET", *(word for number in range(1100) for word in (f"a{number}", "")))
        self.redis.call("RPUSH", "busy", *JOBS)
        stop = threading.Event()
        with ThreadPoolExecutor() as pool:
            rotation = pool.submit(rotate)
            try:
                data = self.kv("export")
            finally:
                stop.set()
            rotation.result()
        self.assertNotIn("!d/", data)
        self.kv("del", "--prefix", "{jobs}")
        self.kv("import", "-", data=data)
        self.assertEqual(sorted(self.redis.call("LRANGE", "busy", 0, -1)), JOBS)
        self.assert_intact()

    def test_an_import_needs_matching_pages_and_no_other_data(self):
        self.assertIn("outside the prefix", self.error("export", "--prefix", "{jobs}0/"))
        old = self.kv("export").splitlines(keepends=True)
        self.assertIn("0 written", self.error("import", "-", data="".join(old), status=0))
        self.redis.call("LSET", "queue", 0, "changed")
        new = self.kv("export").splitlines(keepends=True)
        self.assertIn("has other data", self.error("import", "-", "--overwrite", data="".join(old)))
        text = json.dumps({"key": QUEUE, "value": "x"})
        self.assertIn("large Redis collection", self.error("import", "-", "--overwrite", data=text))
        self.assertEqual(self.kv("export"), "".join(new))

        self.kv("del", "--prefix", "{jobs}")
        mixed = [line for line in old if "!p/" in line] + [line for line in new if "!p/" not in line]
        self.assertIn(f'matching pages of "{QUEUE}"', self.error("import", "-", data="".join(mixed)))
        self.error("import", "-", data="".join(old)[:-5])
        self.assertEqual(self.stored("{jobs}"), [])
        self.redis.call("FLUSHALL")
        self.assertIn("would not see it", self.error("import", "-", data=text))
