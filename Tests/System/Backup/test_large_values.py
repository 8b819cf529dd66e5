"""Redis values exceed HTTP's limit by default, and every tool that copies data must still carry them."""

import random
import tempfile
import urllib.parse

from contents import REDIS_VALUE_BYTES, checked
from fixture import BackupCase
from harness.configuration import CONTROLLER
from harness.http import request
from harness.ports import host_port
from harness.redis_servers import RedisCluster
from harness.resp import Connection

MIB = 1 << 20
STRING = random.Random(0).randbytes(REDIS_VALUE_BYTES)
ELEMENT = STRING[64:]
RAW = {"Content-Type": "application/octet-stream"}


def put(cluster, name, key, value):
    return request(cluster.http[name], "PUT", f"/kv/{urllib.parse.quote(key)}?timeout=60000", RAW, value)[0]


class LargeValueTests(BackupCase):
    def start(self, **options):
        folder = tempfile.mkdtemp(dir=self.folder)
        settings = {"partitions": 1, "fail_after_ms": 20_000}
        cluster = self.enterContext(RedisCluster(self.binary, folder, 1, settings=settings, **options))
        return cluster, self.enterContext(Connection(cluster.redis()))

    def assert_copied(self, redis):
        self.assertTrue(checked(redis, [["GET", "page"], ["HGET", "hash", "field"]]) == [STRING, ELEMENT])

    def test_snapshots_and_imports_from_redis(self):
        (source, original), (target, copy) = self.start(backend="sqlite"), self.start()
        checked(original, [["SET", "page", STRING], ["HSET", "hash", "field", ELEMENT]])
        self.assertIn(str(REDIS_VALUE_BYTES), original.call("APPEND", "page", "x").text)
        self.shell(source.url(), "kv snapshot save a.kvsnap")

        self.shell(target.url(), "kv snapshot restore --dry-run a.kvsnap; kv snapshot restore - < a.kvsnap")
        self.assert_copied(copy)
        checked(copy, [["FLUSHALL"]])
        self.shell(target.url(), "kv snapshot restore --replace --yes a.kvsnap")
        self.assert_copied(copy)

        checked(copy, [["FLUSHALL"]])
        self.shell(
            target.url(), f"kv import redis://{host_port(source.redis())} --to redis://{host_port(target.redis())}"
        )
        self.assert_copied(copy)

    def test_exports(self):
        # A debug binary is too slow at JSON for the full size.
        (cluster, redis), value = self.start(), STRING[: MIB + 1]
        checked(redis, [["SET", "page", value], ["RPUSH", "list", value]])
        self.shell(cluster.url(), "kv export --timeout 60s > a.jsonl; kv del --prefix '{redis}'")
        output = self.shell(cluster.url(), "kv import --dry-run a.jsonl; kv import --timeout 60s a.jsonl")
        self.assertNotIn("warning", output)
        self.assertTrue(checked(redis, [["GET", "page"], ["LPOP", "list"]]) == [value, value])

    def test_http_has_the_higher_limit_only_for_redis_records_even_without_a_listener(self):
        cluster = self.cluster(partitions=1, fail_after_ms=20_000)
        for name in (CONTROLLER, "worker1"):
            self.assertIn(put(cluster, name, "{jobs}0/page", STRING), (200, 201))
            self.assertEqual(put(cluster, name, "{jobs}0/page", STRING + b"x"), 413)
            self.assertEqual(put(cluster, name, "{jobs}page", STRING[: MIB + 1]), 413)

    def test_a_configured_max_value_bytes_applies_to_redis(self):
        cluster, redis = self.start(
            extra=lambda name: {} if name == CONTROLLER else {"limits": {"max_value_bytes": MIB}}
        )
        self.assertIn(f"{MIB} bytes", redis.call("SET", "page", STRING[: MIB + 1]).text)
        self.assertEqual(put(cluster, "worker1", "{redis}0/page", STRING[: MIB + 1]), 413)
