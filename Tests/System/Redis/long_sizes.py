"""Databases and collections that are too large for one transaction."""

import differential
import test_large
from harness.waiting import eventually
from support import TINY_PAGES, Case, count_records, reference


def chunks(count):
    return [range(start, start + 500) for start in range(0, count, 500)]


def collections():
    """With tiny pages, each needs more records than a transaction may write."""
    for chunk in chunks(6_000):
        members = [f"{number:060}" for number in chunk]
        yield from (["SADD", "set", *members], ["RPUSH", "list", *members])
        yield ["ZADD", "zset", *(word for member in members for word in (0, member))]
        yield from (["XADD", "stream", "1-*", "field", member] for member in members)


class SizeTests(Case):
    def check(self, cluster, commands):
        steps = [[[str(word).encode() for word in command]] for command in commands]
        difference, _ = differential.find_difference((cluster.redis(), reference().address), 2, steps)
        self.assertEqual(str(difference), "None")
        self.assertEqual(self.connect(cluster.redis()).call("FLUSHALL"), "OK")
        for prefix in ("!p/", "!r/"):
            eventually(lambda prefix=prefix: count_records(cluster, prefix) == 0, f"{prefix} is empty", patience=300)

    def test_many_keys(self):
        writes = [["MSET", *(f"key{n}" for n in chunk for _ in range(2))] for chunk in chunks(12_000)]
        self.check(self.start(), [*writes, ["KEYS", "key*7"], ["DBSIZE"]])

    def test_removing_more_pages_than_a_transaction_may_write(self):
        removals = ("LTRIM list 10 20", "ZREMRANGEBYRANK zset 5 -5", "SPOP set 6000", "XTRIM stream MAXLEN 3")
        self.check(self.start(environment=TINY_PAGES), [*collections(), *map(str.split, removals)])

    def test_results_with_more_pages_than_a_transaction_may_write(self):
        stores = ("SUNIONSTORE a set", "ZUNIONSTORE b 1 zset", "COPY list c REPLACE")
        self.check(self.start(environment=TINY_PAGES), [*collections(), *map(str.split, stores)])


class FailoverTests(test_large.FailoverTests):
    keys = 250_000
    jobs = 50_000
