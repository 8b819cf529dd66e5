"""Random programs give the same replies and contents here as on redis-server."""

import unittest

import differential
import grammar
from comparison import agree, is_sample
from generator import Generator, name_of
from harness.resp import Aggregate, Error, NullArray
from support import TINY_PAGES, Case, SharedCase, first_seed, reference


class DifferentialTests(SharedCase):
    def test_the_programs_cover_every_command(self):
        listed = {row[0].decode() for row in self.redis.call("COMMAND")}
        steps = (step for seed in range(4) for step in Generator(seed).program(300))
        self.assertEqual({name_of(command) for step in steps for command in step}, listed - grammar.NOT_DATA)

    def test_arities_and_key_positions(self):
        names = sorted({*grammar.SYNTAX, *grammar.TRANSACTIONS} - {"zrank", "zrevrank"})  # Changed in Redis 7.2.
        names = [name for name in names if name not in ("xgroup", "xinfo")]  # Redis lists their keys by subcommand.
        theirs = self.connect(reference().address).call("COMMAND", "INFO", *names)
        for ours, row in zip(self.redis.call("COMMAND", "INFO", *names), theirs, strict=True):
            with self.subTest(row[0]):
                self.assertEqual(ours[:2] + ours[3:6], row[:2] + row[3:6])

    def test_through_a_follower(self):
        self.assert_like_redis(self.address, range(4), 600)

    def test_consumer_groups(self):
        for seed in range(first_seed, first_seed + 2):
            generator = Generator(seed, only=grammar.STREAMS | grammar.GROUPS)
            report = differential.check((self.address, reference().address), 2 + seed % 2, generator.program(800))
            self.assertIsNone(report, f"--seed {seed}, {report}")


class BackendTests(Case):
    def check(self, backend, seeds):
        cluster = self.start(backend=backend, environment=TINY_PAGES)
        self.assert_like_redis(cluster.redis(), seeds, 600)
        # A clean shutdown flushes the write buffer, so these reads reach the backend.
        cluster.stop()
        cluster.start()
        ours, theirs = self.connect(cluster.redis()), self.connect(reference().address)
        self.assertEqual(str(differential.compare_contents(ours, theirs)), "None")

    def test_tiny_pages_on_file(self):
        self.check("file", (4,))

    def test_tiny_pages_on_sqlite(self):
        self.check("sqlite", (5, 6))

    def test_tiny_pages_on_lmdb(self):
        self.check("lmdb", (7, 8, 9))


class ComparisonTests(unittest.TestCase):
    """The comparison tolerates only what may differ."""

    def test_wrong_replies(self):
        for command, ours, theirs in (
            ("get k", "OK", b"OK"),
            ("get k", b"1.0", b"1"),
            ("get k", Error("ERR a"), Error("ERR b")),
            ("lpop k 1", None, NullArray()),
            ("lrange k 0 1", [b"a", b"b"], [b"b", b"a"]),
            ("smembers k", [b"a"], Aggregate("~", [b"a"])),
            ("hgetall k", [b"a", b"1", b"b", b"2"], [b"a", b"2", b"b", b"1"]),
            ("zscore k m", b"0.2", b"0.10000000000000001"),
            ("ttl k", -1, 5),
            ("ttl k", 10_000, 20_000),
            ("expiretime k", 4_000_000_001, 4_000_000_002),
            ("sscan k 0", [b"0", []], [b"0", [b"a"]]),
        ):
            self.assertFalse(agree(command.encode().split(), ours, theirs), (command, ours))

    def test_wrong_samples(self):
        command, population = [b"srandmember", b"k", b"2"], [b"a", b"b", b"c"]
        self.assertTrue(is_sample(command, [b"c", b"a"], [b"a", b"b"], population))
        for ours in ([b"a"], [b"a", b"a"], [b"a", b"d"]):
            self.assertFalse(is_sample(command, ours, [b"a", b"b"], population), ours)
