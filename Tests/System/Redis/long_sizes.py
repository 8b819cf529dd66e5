"""Databases and collections that are too large for one transaction."""

import differential
from harness.waiting import eventually
from support import TINY_PAGES, Case, count_records, reference


def chunks(count):
    return [range(start, start + 500) for start in range(0, count, 500)]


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

    def test_results_of_more_pages_than_a_transaction_may_write(self):
        commands = []
        for chunk in chunks(6_000):
            members = [f"{number:060}" for number in chunk]
            commands += [["SADD", "set", *members], ["RPUSH", "list", *members]]
        results = (
            "SUNIONSTORE union set absent",
            "ZUNIONSTORE zset 1 set",
            "SORT list DESC STORE sorted",
            "COPY list copy",
            "LTRIM list 10 20",
            "ZREMRANGEBYRANK zset 5 -5",
        )
        self.check(self.start(environment=TINY_PAGES), [*commands, *map(str.split, results)])
