"""Blocking pops and pub/sub across nodes."""

import select

from harness.resp import Aggregate, NullArray
from harness.waiting import eventually
from support import SharedCase, info


class BlockingTests(SharedCase):
    def test_waiters_are_served_in_arrival_order(self):
        names = [*self.cluster.nodes, *reversed(self.cluster.nodes)]
        waiters = [self.block(name, "BLPOP", "jobs", 0) for name in names]
        for number, waiter in enumerate(waiters[:2]):
            self.redis.call("RPUSH", "jobs", number)
            self.assertEqual(waiter.read(), [b"jobs", b"%d" % number])
        # One push serves the oldest waiters. Its elements are in their order only within a node.
        self.redis.call("RPUSH", "jobs", 2, 3, 4)
        received = [waiter.read()[1] for waiter in waiters[2:5]]
        self.assertCountEqual(received, [b"2", b"3", b"4"])
        self.assertLess(received[0], received[1])
        self.redis.call("RPUSH", "jobs", 5, "spare")
        self.assertEqual(waiters[5].read(), [b"jobs", b"5"])
        self.assertEqual(self.redis.call("LRANGE", "jobs", 0, -1), [b"spare"])

    def test_waiters_outlast_the_leader(self):
        waiters = [self.block(name, "BLPOP", "jobs", 0) for name in self.cluster.followers() * 2]
        with self.killed(self.cluster.leader()):
            self.assertEqual(self.redis.call("RPUSH", "jobs", *range(5)), 5)
            self.assertCountEqual([waiter.read()[1] for waiter in waiters], [b"0", b"1", b"2", b"3"])
            self.assertEqual(self.redis.call("LRANGE", "jobs", 0, -1), [b"4"])

    def test_a_waiter_on_a_killed_node_does_not_hold_up_the_next(self):
        other = self.cluster.followers()[1]
        self.block(other, "BLPOP", "jobs", 0)
        waiter = self.block(self.node, "BLPOP", "jobs", 0)
        with self.killed(other):
            self.redis.call("RPUSH", "jobs", "job")
            self.assertEqual(waiter.read(), [b"jobs", b"job"])

    def test_a_disconnected_waiter_takes_nothing(self):
        self.block(self.node, "BLPOP", "jobs", 0).close()
        eventually(lambda: info(self.redis)["blocked_clients"] == "0", "the node notices the disconnection")
        waiter = self.block(self.cluster.leader(), "BLPOP", "jobs", 0)
        self.redis.call("RPUSH", "jobs", "first", "second")
        self.assertEqual(waiter.read(), [b"jobs", b"first"])
        self.assertEqual(self.redis.call("LRANGE", "jobs", 0, -1), [b"second"])

    def test_every_kind_of_write_wakes_a_waiter(self):
        mover = self.block(self.cluster.nodes[0], "BLMOVE", "a", "b", "LEFT", "LEFT", 0)
        popper = self.block(self.cluster.nodes[1], "BRPOP", "unused", "b", 0)
        scorer = self.block(self.cluster.nodes[2], "BZPOPMIN", "z", 0)
        self.redis.call("EVAL", "redis.call('rpush', 'a', 'job')", 0)
        self.assertEqual([mover.read(), popper.read()], [b"job", [b"b", b"job"]])
        self.redis.pipeline([["ZADD", "new", 1, "member"], ["RENAME", "new", "z"]])
        self.assertEqual(scorer.read(), [b"z", b"member", b"1"])

    def test_commands_after_a_blocked_one_wait_for_it(self):
        waiter = self.block(self.node, "BLPOP", "jobs", 0)
        waiter.send(["SET", "after", 1], ["BLPOP", "jobs", 0.05], ["PING"])
        self.assertEqual(self.redis.pipeline([["GET", "after"], ["RPUSH", "jobs", "job"]]), [None, 1])
        self.assertEqual([waiter.read() for _ in range(4)], [[b"jobs", b"job"], "OK", NullArray(), "PONG"])


class PubSubTests(SharedCase):
    def subscriber(self, name, command="SUBSCRIBE", channel=b"news"):
        connection = self.connect(self.cluster.redis(name))
        self.assertEqual(connection.call(command, channel), [command.lower().encode(), channel, 1])
        return connection

    def test_messages_reach_every_node_in_order(self):
        subscribers = [self.subscriber(name) for name in self.cluster.nodes]
        by_pattern = self.subscriber(self.cluster.nodes[0], "PSUBSCRIBE", b"n*")
        messages = [b"%d\0" % number for number in range(50)]
        self.redis.call("PUBLISH", "unrelated", "unseen")
        counts = self.redis.pipeline(["PUBLISH", "news", message] for message in messages)
        self.assertGreaterEqual(min(counts), 4)
        for message in messages:
            self.assertEqual([subscriber.read() for subscriber in subscribers], [[b"message", b"news", message]] * 3)
            self.assertEqual(by_pattern.read(), [b"pmessage", b"n*", b"news", message])

    def test_only_committed_messages_of_the_same_database_arrive(self):
        subscriber = self.subscriber(self.cluster.leader())
        self.connect(self.cluster.redis(self.node, "other")).call("PUBLISH", "news", "elsewhere")
        self.redis.pipeline([["MULTI"], ["PUBLISH", "news", "discarded"], ["DISCARD"]])
        self.redis.pipeline([["WATCH", "k"], ["SET", "k", 1], ["MULTI"], ["PUBLISH", "news", "aborted"], ["EXEC"]])
        self.redis.call("EVAL", "redis.call('publish', 'news', 'committed')", 0)
        self.assertEqual(subscriber.read(), [b"message", b"news", b"committed"])

    def test_only_resp3_subscribers_may_run_commands(self):
        self.assert_error(self.subscriber(self.node).call("GET", "k"), "ERR", "allowed in this context")
        subscriber = self.connect()
        subscriber.call("HELLO", 3)
        self.assertEqual(subscriber.call("SUBSCRIBE", "three"), Aggregate(">", [b"subscribe", b"three", 1]))
        self.assertEqual(subscriber.call("INCR", "n"), 1)
        self.redis.call("PUBLISH", "three", "text")
        self.assertEqual(subscriber.read(), Aggregate(">", [b"message", b"three", b"text"]))

    def test_subscriptions_end_with_their_connection(self):
        subscriber = self.subscriber(self.cluster.followers()[1], channel=b"brief")
        self.assertEqual(self.redis.call("PUBSUB", "NUMSUB", "brief"), [b"brief", 1])
        subscriber.close()
        eventually(lambda: self.redis.call("PUBSUB", "CHANNELS", "brief") == [], "the subscription ends")

    def test_subscriptions_outlast_the_leader(self):
        subscriber = self.subscriber(self.cluster.followers()[1])

        def is_delivered():
            self.redis.call("PUBLISH", "news", "again")
            return select.select([subscriber.socket], [], [], 0.2)[0]

        with self.killed(self.cluster.leader()):
            eventually(is_delivered, "a message arrives")
            self.assertEqual(subscriber.read(), [b"message", b"news", b"again"])
