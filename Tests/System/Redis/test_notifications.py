"""Keyspace notifications: the same events as in Redis, expiry, failovers, and the applications that use them."""

import os

import differential
from generator import Generator
from harness.waiting import eventually
from support import Case, SharedCase, first_seed, reference

SETTING = "notify-keyspace-events"
MARKER = b"__key-marker"
CHANNEL_BYTES = 1 << 10


def message(subscriber):
    """The next channel and message."""
    return tuple(subscriber.read()[-2:])


def is_comparable(channel, text):
    """Redis notices a past expiry time later, 7.0 creates consumers later than 7.2, and `spare` is the harness's."""
    words = {channel.partition(b":")[2], text}
    return len(channel) <= CHANNEL_BYTES and not words & {b"expired", b"xgroup-createconsumer", b"spare"}


def events_by_step(subscriber, steps):
    """The harness repeats our SPOP in Redis as SREM."""
    for _ in steps:
        events = []
        while (event := message(subscriber))[0] != MARKER:
            if is_comparable(*event):
                events.append(tuple(part.replace(b"spop", b"srem") for part in event))
        yield events


class NotificationTests(SharedCase):
    def setUp(self):
        super().setUp()
        self.addCleanup(self.redis.call, "CONFIG", "SET", SETTING, "")

    def subscribe(self, *patterns, address=None):
        subscriber = self.connect(address)
        subscriber.pipeline(["PSUBSCRIBE", pattern] for pattern in patterns)
        return subscriber

    def test_random_programs_have_the_same_events_as_in_redis(self):
        addresses = self.address, reference().address
        for address in addresses:
            connection = self.connect(address)
            self.assertEqual(connection.call("CONFIG", "SET", SETTING, "KEAn"), "OK")
            self.addCleanup(connection.call, "CONFIG", "SET", SETTING, "")
        subscribers = [self.subscribe("__key*", address=address) for address in addresses]
        for seed in range(first_seed, first_seed + 2):
            steps = Generator(seed).program(500)
            marked = [part for step in steps for part in (step, [[b"PUBLISH", MARKER, b""]])]
            self.assertIsNone(differential.find_difference(addresses, 2, marked)[0], f"--seed {seed}")
            streams = [list(events_by_step(subscriber, steps)) for subscriber in subscribers]
            self.assertGreater(sum(map(len, streams[1])), 300)
            for step, ours, theirs in zip(steps, *streams, strict=True):
                self.assertEqual(ours, theirs, f"--seed {seed}: {list(map(differential.show, step))}")

    def test_events_that_the_random_programs_skip(self):
        self.redis.call("CONFIG", "SET", SETTING, "Kst")
        subscriber = self.subscribe("__keyspace@0__:*")
        commands = "SADD s a, SPOP s, XGROUP CREATE x g 0 MKSTREAM, XGROUP CREATECONSUMER x g a, "
        commands += "XGROUP CREATECONSUMER x g a, XREADGROUP GROUP g b STREAMS x >, XGROUP DESTROY x g"
        self.redis.pipeline(command.split() for command in commands.split(","))
        expected = b"sadd spop xgroup-create xgroup-createconsumer xgroup-createconsumer xgroup-destroy".split()
        self.assertEqual([message(subscriber)[1] for _ in expected], expected)

    def test_spring_session_sees_sessions_expire_and_end(self):
        self.assertEqual(self.redis.call("CONFIG", "GET", SETTING), [SETTING.encode(), b""])
        self.assertEqual(self.redis.call("CONFIG", "SET", SETTING, "Egx"), "OK")
        subscriber = self.connect(self.cluster.redis(self.cluster.leader()))
        subscriber.pipeline(["SUBSCRIBE", f"__keyevent@0__:{event}"] for event in ("del", "expired"))
        for name, lifetime in ((b"ended", 600_000), (b"idle", 50)):
            session, timer = b"spring:session:sessions:" + name, b"spring:session:sessions:expires:" + name
            self.redis.pipeline([["HMSET", session, "a", 1], ["APPEND", timer, ""], ["PEXPIRE", timer, lifetime]])
        self.assertEqual(message(subscriber), (b"__keyevent@0__:expired", b"spring:session:sessions:expires:idle"))
        self.assertEqual(self.redis.call("HGETALL", "spring:session:sessions:idle"), [b"a", b"1"])
        self.redis.call("DEL", "spring:session:sessions:expires:ended")
        self.assertEqual(message(subscriber), (b"__keyevent@0__:del", b"spring:session:sessions:expires:ended"))

    def test_traefik_sees_new_routes(self):
        self.assertEqual(self.redis.call("config", "set", SETTING, "KEA"), "OK")
        subscriber, key = self.subscribe("__keyspace*:traefik*"), b"traefik/http/routers/app/rule"
        self.connect(self.cluster.redis(self.cluster.leader())).pipeline([["SET", "other", 1], ["SET", key, "rule"]])
        self.assertEqual(message(subscriber), (b"__keyspace@0__:" + key, b"set"))
        self.assertEqual(self.redis.call("MGET", key), [b"rule"])

    def test_each_key_expires_once_before_and_after_a_failover(self):
        self.redis.pipeline([["CONFIG", "SET", SETTING, "Ex"], ["FLUSHALL"]])
        subscriber = self.subscribe("__key*")
        keys = [b"plain", b"\xff%", b"long" * 2_000, *(b"%d" % number for number in range(100))]

        def store(lifetime):
            self.redis.pipeline(["SET", key, "v" * 5_000, "PX", lifetime] for key in keys)

        def assert_expired():
            self.assertCountEqual([message(subscriber) for _ in keys], [(b"__keyevent@0__:expired", k) for k in keys])
            self.redis.pipeline([["MGET", *keys], ["PUBLISH", MARKER, ""]])
            self.assertEqual(message(subscriber)[0], MARKER)

        store(50)
        assert_expired()
        leader = self.cluster.leader()
        store(600_000)
        with self.killed(leader):
            self.assert_closed(subscriber)
            subscriber = self.subscribe("__key*")
            self.redis.pipeline(["PEXPIRE", key, 50] for key in keys)
            assert_expired()
            self.assertEqual(self.redis.call("CONFIG", "GET", "notify*"), [SETTING.encode(), b"xE"])

    def test_a_failover_disconnects_only_the_subscribers_to_events(self):
        self.redis.call("CONFIG", "SET", SETTING, "KEA")
        routes, everything, news = (self.subscribe(pattern) for pattern in ("__keyspace@0__:routes/*", "*set", "news*"))
        self.redis.call("SET", "other", 1)
        self.assertEqual(message(everything), (b"__keyevent@0__:set", b"other"))
        with self.killed(self.cluster.leader()):
            self.assert_closed(routes)
            self.assert_closed(everything)
            eventually(lambda: self.redis.call("PUBLISH", "news", "text") == 1, "the subscription is restored")
            self.assertEqual(message(news), (b"news", b"text"))


class BackupTests(Case):
    def test_a_snapshot_has_the_setting(self):
        cluster = self.start()
        redis, snapshot = self.connect(cluster.redis()), os.path.join(cluster.folder, "backup.kvsnap")
        replies = redis.pipeline([["MULTI"], ["CONFIG", "SET", SETTING, "Kl"], ["CONFIG", "GET", SETTING], ["EXEC"]])
        self.assertEqual(replies[-1], ["OK", [SETTING.encode(), b"lK"]])
        self.output(cluster.executable, "snapshot", "save", snapshot, "--url", cluster.url())
        redis.call("CONFIG", "SET", SETTING, "")
        restore = "snapshot", "restore", snapshot, "--replace", "--prefix", "{redis}", "--yes"
        self.output(cluster.executable, *restore, "--url", cluster.url())
        self.assertEqual(redis.call("CONFIG", "GET", SETTING), [SETTING.encode(), b"lK"])
