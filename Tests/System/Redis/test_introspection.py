"""INFO, CLIENT and SLOWLOG, as monitoring tools read them."""

from harness.waiting import eventually
from support import SharedCase, info, reference


def client_fields(line):
    return dict(field.split("=", 1) for field in line.decode().split())


class IntrospectionTests(SharedCase):
    def test_info_counts_the_keys_of_each_database(self):
        self.redis.pipeline([["MSET", "a", 1, "b", 2], ["SELECT", 3], ["SADD", "s", 1, 2], ["SET", "t", 1, "EX", 900]])

        def counts():
            return {name: value.split(",avg")[0] for name, value in info(self.redis).items() if name.startswith("db")}

        eventually(lambda: counts() == {"db0": "keys=2,expires=0", "db3": "keys=2,expires=1"}, "INFO has the keys")
        self.redis.call("FLUSHALL")
        eventually(lambda: counts() == {}, "INFO has no keys")

    def test_info_counts_connections_and_commands(self):
        def totals():
            lines = self.redis.call("INFO", "stats", "commandstats").decode().splitlines()
            found = dict(line.split(":", 1) for line in lines if ":" in line)
            calls = found.get("cmdstat_hstrlen", "calls=0").split(",")[0].removeprefix("calls=")
            return int(found["total_connections_received"]), int(found["total_commands_processed"]), int(calls)

        before = totals()
        self.connect().pipeline([["HSTRLEN", "k", "f"]] * 3)
        self.assertEqual([after - count for after, count in zip(totals(), before, strict=True)], [1, 4, 3])
        state = info(self.redis)
        self.assertEqual(int(state["process_id"]), self.cluster.servers[self.node].process.pid)
        self.assertTrue(1 << 20 < int(state["used_memory"]) <= int(state["used_memory_rss"]))

    def test_client_info_has_the_fields_of_redis(self):
        ours, theirs = (
            client_fields(self.connect(each).call("CLIENT", "INFO")) for each in (self.address, reference().address)
        )
        self.assertEqual(list(ours)[: len(theirs)], list(theirs))
        same = ("name", "flags", "db", "sub", "psub", "ssub", "multi", "events", "cmd", "user", "redir", "resp")
        self.assertEqual([ours[name] for name in same], [theirs[name] for name in same])

    def test_client_kill_replies_as_redis_does(self):
        def replies(address):
            caller, *victims = (self.connect(address) for _ in range(4))
            first, second, third = (client_fields(each.call("CLIENT", "INFO")) for each in victims)
            victims[2].call("SUBSCRIBE", "news")
            options = (
                *(first["addr"], first["addr"], f"ID {second['id']} TYPE pubsub", f"ID {third['id']} TYPE pubsub"),
                *(f"ADDR {second['addr']} LADDR {second['laddr']} USER default", "TYPE master", "TYPE x", "ID 0"),
                *("SKIPME x", "ID 1 TYPE", f"ID {caller.call('CLIENT', 'ID')}"),
            )
            found = [caller.call("CLIENT", "KILL", *each.split()) for each in options]
            for victim in victims:
                self.assert_closed(victim)
            return found + [caller.call("CLIENT", "LIST", *each.split()) for each in ("TYPE replica", "TYPE x", "x")]

        self.assertEqual(replies(self.address), replies(reference().address))

    def test_slowlog_entries_look_like_those_of_redis(self):
        def entry(address):
            client = self.connect(address)
            client.pipeline([["CLIENT", "SETNAME", "app"], ["CONFIG", "SET", "slowlog-log-slower-than", 0]])
            try:
                client.call("EXISTS", "x" * 200, *range(40))
                ((_, _, _, arguments, origin, name),) = client.call("SLOWLOG", "GET", 1)
            finally:
                client.call("CONFIG", "SET", "slowlog-log-slower-than", 10_000)
            self.assertEqual(origin.decode(), client_fields(client.call("CLIENT", "INFO"))["addr"])
            return arguments, name

        self.assertEqual(entry(self.address), entry(reference().address))
