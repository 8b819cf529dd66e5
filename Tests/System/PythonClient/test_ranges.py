"""Random ranges against a sorted list, through the Python client and the CLI."""

import random
import unittest

import kvstore
from harness.processes import output
from harness.suite import shared_cluster

LETTERS = "\x01\x02/a\x7f\x80\u07ff\u0800\ud7ff\ue000\uffff\U00010000\U0010ffff"
"""The neighbours of every gap and every change of length in UTF-8."""
PREFIX = "ranges/"


class RangeTests(unittest.TestCase):
    def setUp(self):
        self.cluster, self.random = shared_cluster(), random.Random(1)
        self.store = self.enterContext(kvstore.Client(self.cluster.url(), timeout=60))

    def draw(self):
        key = PREFIX + "".join(self.random.choices(LETTERS, k=self.random.randint(1, 4)))
        longest = (key + LETTERS[-1] * 120).encode()[:480].decode(errors="ignore")
        return longest if self.random.random() < 0.1 else key

    def test_listings_and_counts_have_exactly_the_keys_of_the_range(self):
        keys = sorted({self.draw() for _ in range(2500)})
        self.addCleanup(self.store.delete_prefix, PREFIX)
        self.assertFalse([result for result in self.store.batch(kvstore.Put(key, b"") for key in keys) if result.error])
        for number in range(100):
            start, end = (self.random.choice(["", "a", "z", *(self.draw() for _ in range(6))]) for _ in range(2))
            limit = self.random.choice([None, 0, 1, 7, 1001])
            inside = [key for key in keys if start <= key and (not end or key < end)]
            groups = sorted({PREFIX + "".join(key.removeprefix(PREFIX).partition("/")[:2]) for key in inside})
            bounds = {"start": start, "end": end}
            with self.subTest(**bounds, limit=limit):
                self.assertEqual(self.store.count(PREFIX, **bounds), len(inside))
                self.assertEqual([one.key for one in self.store.entries(PREFIX, **bounds, limit=limit)], inside[:limit])
                self.assertEqual(list(self.store.keys(PREFIX, **bounds, delimiter="/", limit=limit)), groups[:limit])
                if number % 10 == 0:
                    options = [PREFIX, "--start", start, "--end", end, "--url", self.cluster.url()]
                    self.assertEqual(int(output([self.cluster.executable, "count", *options])), len(inside))
                    self.assertEqual(output([self.cluster.executable, "ls", *options]).split(), inside)

    def test_invalid_bounds_and_limits_are_rejected(self):
        for options in ({"start": "x" * 481}, {"end": "\0"}, {"limit": -1}, {"limit": "1"}):
            with self.subTest(**options), self.assertRaises(kvstore.Invalid):
                list(self.store.keys(**options))
