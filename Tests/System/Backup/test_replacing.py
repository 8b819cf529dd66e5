"""--replace, --dry-run, rejected records, concurrent writers and Redis databases."""

import tempfile

from contents import checked, records
from fixture import BackupCase, fill, put
from harness.http import request
from harness.interceptor import Interceptor
from harness.redis_servers import RedisCluster
from harness.resp import Connection
from harness.waiting import eventually

RESTORE = "kv snapshot restore"
REPLACE = f"{RESTORE} --replace --yes"
ITEMS = [b"%03d" % number * 10 for number in range(300)]


class ReplaceCase(BackupCase):
    def kv(self, script, status=0):
        return self.shell(self.target.url(), script, status)

    def intercepted(self, script, trigger, action, status):
        """Calls `action` after the write of the value `trigger`, before the command gets the response."""

        def on_write(body, send):
            response = send()
            if body == trigger:
                action()
            return response

        with Interceptor(self.target.http["worker1"]) as proxy:
            proxy.on_write = on_write
            return self.shell(proxy.url, script, status)

    def assert_unchanged(self, script, status, text):
        before = records(self.target)
        output = self.kv(script, status)
        self.assertRegex(output, text)
        self.assertEqual(records(self.target), before)


class KeyTests(ReplaceCase):
    def setUp(self):
        super().setUp()
        self.target = self.cluster(partitions=1)
        fill(self.target, {"a/same": b"1", "a/changed": b"saved", "a/deleted": b"3", "b/changed": b"4"})
        put(self.target, "a/ttl", ttl=36_000)
        self.kv("kv snapshot save a.kvsnap")
        self.saved = records(self.target)

    def test_replace_shows_its_plan_and_needs_confirmation_and_an_intact_snapshot(self):
        self.kv("kv snapshot save --prefix a/ part.kvsnap; kv snapshot save --node worker1 node.kvsnap")
        fill(self.target, {"a/changed": b"new", "a/ttl": b"x", "a/extra": b"5", "b/changed": b"6", "b/extra": b"7"})
        self.target.ask("/kv/a/deleted", method="DELETE")
        changed, counter = records(self.target), put(self.target, "a/same", "1")[0]
        plan = r"create +1 *\noverwrite +3 +a/changed, a/ttl, b/changed\ndelete +2 +a/extra, b/extra\nnone +1"
        self.assert_unchanged(f"{REPLACE} --dry-run a.kvsnap", 0, plan)
        self.assert_unchanged(f"{RESTORE} --replace a.kvsnap", 1, plan + r"(?s:.*)add --yes")
        self.assert_unchanged(f"{RESTORE} --keep --dry-run - < a.kvsnap", 4, "would skip 3 existing keys")
        refusal = r"different +3 .*\nnot in the snapshot +2 +a/extra, b/extra\n(?s:.*)add --replace.* add --keep"
        self.assert_unchanged(f"{RESTORE} a.kvsnap", 4, refusal)
        self.assert_unchanged(f"{REPLACE} --keep a.kvsnap", 64, "cannot be combined")
        self.assert_unchanged(f"head -c -1 a.kvsnap | {REPLACE} -", 1, "truncated")
        self.assert_unchanged(f"{REPLACE} node.kvsnap", 1, "snapshot of one node")
        self.assert_unchanged(f"{REPLACE} --prefix b/ part.kvsnap", 1, "only keys with the prefix")
        self.assertEqual(put(self.target, "a/same", "1")[0], counter)

        self.assertEqual(self.kv(f"{REPLACE} --prefix a part.kvsnap"), "3 written, 1 deleted\n")
        self.assertEqual(records(self.target), self.saved | {key: changed[key] for key in ("b/changed", "b/extra")})
        self.kv(f"{REPLACE} a.kvsnap")
        self.assertEqual(records(self.target), self.saved)

    def test_concurrent_changes_and_lost_ttls_are_reported(self):
        for script in (REPLACE, f"{RESTORE} --overwrite"):
            for action in (lambda: put(self.target, "a/changed"), lambda: self.kv("kv del a/changed")):
                put(self.target, "a/changed", "wrong")
                output = self.intercepted(f"{script} a.kvsnap", b"saved", action, 4)
                self.assertIn("another client changed 1 key during the restore: a/changed;", output)
        put(self.target, "a/ttl")
        output = self.kv(f"{RESTORE} --keep a.kvsnap", 4)
        self.assertIn("1 existing key with a different value or TTL: a/ttl;", output)

    def test_a_put_accepts_any_expiry_time(self):
        def status(query, media_type="text/plain"):
            return request(self.target.http["controller"], "PUT", f"/kv/k?{query}", {"Content-Type": media_type}, b"v")[
                0
            ]

        self.assertLess(status(f"expires_at={2**63 - 1}"), 300)
        for query in ("expires_at=0", f"expires_at={2**63}", f"expires_at={10**11}&ttl=1"):
            self.assertEqual(status(query), 400)
        self.assertEqual(status(f"expires_at={10**11}", "application/json"), 400)
        self.assertEqual(records(self.target)["k"], (b"v", 2**63 - 1))


class RedisTests(ReplaceCase):
    def start(self, **options):
        folder = tempfile.mkdtemp(dir=self.folder)
        self.target = RedisCluster(self.binary, folder, 1, settings={"partitions": 1}, **options)
        self.enterContext(self.target)
        self.redis = self.enterContext(Connection(self.target.redis()))

    def setUp(self):
        super().setUp()
        self.start()
        checked(self.redis, [["RPUSH", "list", *ITEMS], ["SET", "text", "saved", "EXAT", 253_402_300_799]])
        self.kv("kv snapshot save a.kvsnap")

    def assert_restored(self):
        replies = self.redis.pipeline([["LRANGE", "list", 0, -1], ["GET", "text"], ["EXPIRETIME", "text"], ["DBSIZE"]])
        self.assertEqual(replies, [ITEMS, b"saved", 253_402_300_799, 2])

    def test_states_are_never_mixed(self):
        self.redis.call("SET", "text", "new")
        self.kv(f"{RESTORE} --overwrite a.kvsnap")
        self.assert_restored()
        self.assert_unchanged(f"{REPLACE} --prefix '{{redis}}0/' a.kvsnap", 1, "only a part of it")
        for command in (["LSET", "list", 150, "new"], ["RENAME", "list", "other"], ["SWAPDB", 0, 1]):
            checked(self.redis, [command])
            for source in ("a.kvsnap", "- < a.kvsnap", "--dry-run a.kvsnap"):
                self.assert_unchanged(f"{RESTORE} --overwrite {source}", 1, "use --replace --prefix '{redis}'")
            self.kv(f"{REPLACE} --prefix '{{redis}}' a.kvsnap")
            self.assert_restored()
        self.redis.call("FLUSHALL")
        self.kv(f"{RESTORE} --overwrite a.kvsnap", 1)
        self.assertRegex(self.kv(f"{RESTORE} a.kvsnap", 4), "add --replace\n")
        self.kv(f"{REPLACE} a.kvsnap")
        self.assert_restored()

    def test_a_part_of_a_database_that_cannot_be_restored_is_not_a_backup(self):
        advice = "save the whole database with --prefix '{redis}'"
        self.assertIn(advice, self.kv("kv snapshot save --prefix '{redis}0/' part.kvsnap", 1))
        self.assertIn(advice, self.kv("kv snapshot inspect part.kvsnap", 1))
        self.kv("kv snapshot save --prefix '{redis}0/text' text.kvsnap")
        self.kv("kv snapshot save --prefix '{redis}' whole.kvsnap")
        self.redis.call("FLUSHALL")
        self.assertIn(advice, self.kv("kv snapshot save --prefix '{redis}0/text' flushed.kvsnap", 1))
        self.kv(f"{REPLACE} whole.kvsnap")
        self.assert_restored()

    def test_a_restored_database_does_not_differ_from_its_snapshot(self):
        self.redis.call("SET", "text", "new")
        self.assertEqual(self.kv("kv snapshot diff a.kvsnap 2>/dev/null"), "changed\t{redis}0/text\n")
        self.kv(f"{REPLACE} a.kvsnap")
        self.assertEqual(self.kv("kv snapshot diff a.kvsnap 2>/dev/null"), "")

    def test_a_restore_of_partitions_keeps_newer_writes(self):
        fill(self.target, {"lost": b"saved", "rewritten": b"saved"})
        self.kv("kv snapshot save b.kvsnap && kv del lost && kv put rewritten newer")
        checked(self.redis, [["LSET", "list", 150, "newer"]])
        restore = f"{RESTORE} --partitions 0-{len(self.target.ask('/map')['partitions']) - 1}"
        self.assert_unchanged(f"{restore} --dry-run b.kvsnap", 1, "skipped the Redis database redis")
        output = self.kv(f"{restore} - < b.kvsnap", 1)
        self.assertNotIn("--overwrite", output)
        eventually(lambda: "snapshot.restore_end" in str(self.target.ask("/events")), "the report of the restore")
        eventually(lambda: "has not reported that it is complete" in self.kv("kv status"), "the reminder")
        self.assertEqual(self.kv("kv get lost").strip(), "saved")
        self.assertEqual(self.redis.call("LINDEX", "list", 150), b"newer")
        self.kv(f"{restore} b.kvsnap --yes {output.partition('repeat the command with')[2]}")
        self.assert_restored()
        self.assertIn("kept 1 key that already had another value", self.kv(f"{restore} b.kvsnap"))
        self.assertEqual(self.kv("kv get rewritten").strip(), "newer")

    def test_clients_wait_for_an_interrupted_restore_to_be_repeated(self):
        checked(self.redis, [["DEL", "list"], ["SET", "text", "new"], ["SET", "extra", 1]])
        blocked = self.enterContext(Connection(self.target.redis()))
        blocked.send(["BLMOVE", "list", "list", "RIGHT", "RIGHT", 0])
        eventually(lambda: b"blocked_clients:1" in self.redis.call("INFO"), "the client is blocked")

        def interrupt():
            self.kv('kill -KILL "$(cat pid)"')

        script = '(echo $BASHPID > pid; exec "$BINARY" snapshot restore --replace --yes a.kvsnap); exit'
        self.intercepted(script, b"saved", interrupt, 137)
        self.assertNotIn("{redis}0/extra", records(self.target), "the deletes precede the writes")
        self.redis.send(["MGET", "text", "extra"])
        self.assertIn("was interrupted", self.kv(f"{RESTORE} --overwrite a.kvsnap", 1))
        self.assertIn("is being restored", self.kv("kv put plain 1; kv snapshot save half.kvsnap", 1))
        self.kv("cp a.kvsnap good")
        names = ["a.kvsnap.incomplete", "a.kvsnap.incomplete.2"]
        for name in names:
            self.assertIn(f"is saved as {name}\n", self.kv("kv snapshot save --force a.kvsnap", 1))
        self.assertEqual(self.kv("cmp a.kvsnap good; ls -d a.kvsnap.*").split(), names)
        for source in ("half.kvsnap", "- < half.kvsnap", *names):
            self.assertIn("is being restored", self.kv(f"kv snapshot inspect {source}", 1))
        self.kv(f"{REPLACE} a.kvsnap")
        self.assertEqual(self.redis.read(), [b"saved", None])
        self.assertEqual(blocked.read(), ITEMS[-1])
        self.assertIn("saved while it was being restored", self.kv(f"{REPLACE} half.kvsnap", 1))
        self.assertIn("plain", records(self.target))
        self.assert_restored()

    def test_a_database_that_was_changed_over_http_stays_paused(self):
        self.redis.call("SET", "text", "new")
        output = self.intercepted(f"{REPLACE} a.kvsnap", b"saved", lambda: put(self.target, "{redis}0/text"), 4)
        self.assertIn("incomplete and still returns LOADING", output)
        self.redis.send(["GET", "text"])
        self.kv(f"{REPLACE} a.kvsnap")
        self.assertEqual(self.redis.read(), b"saved")

    def test_rejected_keys_are_named_unless_they_would_corrupt_a_collection(self):
        fill(self.target, {"big\n\x1b[2J": b"x" * 70_000, "small": b"1"})
        self.kv("kv snapshot save b.kvsnap")
        self.redis.call("RPUSH", "list", bytes(70_000))
        self.kv("kv snapshot save c.kvsnap")
        self.start(extra=lambda name: {"limits": {"max_value_bytes": 65_536}} if name == "worker1" else {})
        self.assert_unchanged(f"{RESTORE} c.kvsnap", 1, "Raise limits.max_value_bytes")
        self.assert_unchanged(f"{RESTORE} b.kvsnap", 1, 'would reject "big.* --keep')
        output = self.kv(f"{RESTORE} --keep b.kvsnap", 1)
        self.assertRegex(output, r'cannot restore "big[ -~]+\[2J": .*65536')
        self.assertIn("small", records(self.target))
        self.assert_restored()

    def test_a_rejected_reply_is_not_counted_as_present(self):
        checked(self.redis, [["SET", "other", bytes(70_000)], ["GETDEL", "other"]])
        self.kv("kv snapshot save b.kvsnap")
        self.start(extra=lambda name: {"limits": {"max_value_bytes": 65_536}} if name == "worker1" else {})
        output = self.kv(f"{RESTORE} b.kvsnap", 1)
        self.assertRegex(output, r'cannot restore "\{redis\}.*65536')
        self.assertIn("1 rejected", output)
        self.assert_restored()
