"""`kv du`, `kv top` and counts, on real processes."""

import base64
import json
import urllib.parse

from harness import resp
from harness.case import Case
from harness.configuration import CONTROLLER
from harness.ports import free_address, host_port
from harness.processes import output


class UsageTests(Case):
    def put(self, values):
        items = [{"op": "put", "key": key, "value": value} for key, value in values.items()]
        for first in range(0, len(items), 1_000):
            found = self.cluster.ask("/batch?timeout=60000", "worker1", "POST", {"operations": items[first:][:1_000]})
            self.assertEqual({result["status"] for result in found["results"]}, {200})

    def top(self, field, *options):
        return {row["name"]: row for row in json.loads(self.kv("top", "-o", "json", "--limit", "100", *options))[field]}

    def test_du_and_top_show_a_token_only_what_it_may_read(self):
        cluster = self.start(secure=True)
        admin = self.environment["KV_TOKEN"]
        jobs = self.kv("security", "add", "jobs", "--permissions", "write", "--prefix", "jobs/", "--timeout", "60s")
        self.put({"jobs/a:1": "12345", "jobs/a:2": "é" * 3_000, "jobs/b": "", "secret/1": "x" * 70_000, "plain": "1"})
        usage = json.loads(self.kv("du", "-o", "json", "--limit", "2"))
        self.assertEqual((usage["keys"], usage["bytes"]), (5, 76_041))
        self.assertEqual(
            [tuple(row.values()) for row in usage["prefixes"]], [(70_008, 1, "secret/"), (6_027, 3, "jobs/")]
        )
        self.assertEqual(usage["largest"], [{"key": "secret/1", "size": 70_000}, {"key": "jobs/a:2", "size": 6_000}])
        self.assertRegex(self.kv("du"), r"1 +\(other keys\)\n.* 5 +\(total\)")
        self.assertRegex(self.kv("status"), r"RESERVED +FREE")
        self.assertGreater(cluster.ask("/nodes/worker1")["bytes_free"], 0)

        def requests():
            self.use(admin)
            cluster.ask("/kv/secret/1", "worker2")
            self.use(jobs)
            cluster.ask("/kv/jobs/b", CONTROLLER, "PUT", {"value": ""})

        self.use(jobs)
        self.until(lambda: all(cluster.ask("/whoami", name) for name in cluster.http), "the token")
        self.assertEqual(self.kv("du", "-o", "raw"), "6021\t2\tjobs/a:\n6027\t3\tjobs/")
        requests()
        seen = json.loads(self.kv("top", "-o", "json", "--limit", "100"))
        self.assertEqual({row["name"][:5] for row in seen["keys"]}, {"jobs/"})
        self.assertEqual(([row["name"] for row in seen["tokens"]], seen["clients"]), (["jobs"], []))
        requests()
        self.use(admin)
        seen = json.loads(self.kv("top", "-o", "json", "--limit", "100"))
        self.assertIn("secret/1", [row["name"] for row in seen["keys"] if row["reads"]])
        self.assertEqual({row["name"] for row in seen["tokens"]}, {"admin", "jobs"})
        self.assertEqual([row["name"] for row in seen["clients"]], ["127.0.0.1"])
        cluster.ask("/kv/plain", "worker3")
        self.assertEqual(list(self.top("nodes", "--node", "worker3")), ["worker3"])

    def test_top_names_redis_keys_and_the_clients_behind_the_controller(self):
        address = free_address()
        cluster = self.start(
            extra=lambda name: {"redis": [{"listen": host_port(address)}]} if name == "worker1" else {}
        )
        with resp.Connection(address) as redis:
            self.assertEqual([redis.call("SELECT", 2), redis.call("INCR", b"hits\xff")][1], 1)
        self.assertEqual(self.top("keys")["{redis}2/hits%FF"]["kind"], "redis")
        output(["curl", "-sS", "--interface", "127.0.0.9", f"{cluster.url()}/kv/absent"])
        output(["curl", "-sS", "--interface", "127.0.0.8", f"{cluster.url('worker2')}/keys?prefix=a"])
        self.assertLessEqual({"127.0.0.8", "127.0.0.9"}, set(self.top("clients")))
        self.assertIn("a (prefix)", self.kv("top"))
        cluster.servers["worker3"].kill()
        self.assertEqual(json.loads(self.kv("top", "-o", "json"))["missing"], ["worker3"])
        cluster.servers[CONTROLLER].kill()
        self.kv("top", fails="run `kv top --node NAME --url URL`")
        cluster.ask("/keys?prefix=local&consistency=local&node=worker2", "worker2")
        self.assertIn("local", self.top("keys", "--node", "worker2", "--url", cluster.url("worker2")))

    def test_counts_agree_with_listings_for_new_and_released_cursors(self):
        cluster = self.start()
        keys = sorted([f"{{big}}{number:05}" for number in range(9_000)] + [f"k/{number}" for number in range(2_000)])
        self.put(dict.fromkeys(keys, ""))

        def count(cursor="", **query):
            total = 0
            while cursor is not None:
                page = cluster.ask("/count?" + urllib.parse.urlencode(query | {"cursor": cursor}), "worker2")
                total, cursor = total + page["count"], page["next_cursor"]
            return total

        self.assertEqual([count(), count(prefix="{big}"), count(prefix="k/1")], [11_000, 9_000, 1_111])
        self.assertEqual(count(start="k/5", end="{big}05000"), sum("k/5" <= key < "{big}05000" for key in keys))
        self.assertEqual(count(base64.urlsafe_b64encode(keys[1_499].encode()).decode().rstrip("=")), 9_500)
        partition = cluster.ask("/map?key=%7Bbig%7D")["partition"]
        within = base64.urlsafe_b64encode(bytes([0, 3, 0, partition]) + b"{big}00099").decode().rstrip("=")
        self.assertEqual(count(within, prefix="{big}"), 8_900)
        with self.assertRaisesRegex(OSError, "the cursor belongs to a count"):
            cluster.ask(f"/keys?prefix=%7Bbig%7D&cursor={within}", "worker2", "DELETE")
