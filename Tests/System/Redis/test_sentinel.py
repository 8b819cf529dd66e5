"""Sentinel clients follow a failover. Each class sends the commands of one library, and reacts as its source does."""

from harness.resp import Aggregate, Connection
from harness.waiting import eventually
from support import SharedCase, info

NAME = "redis"
SWITCH = b"+switch-master"


def items(reply):
    return reply.items if isinstance(reply, Aggregate) else reply


def fields(reply):
    return dict(reply.items if isinstance(reply, Aggregate) else zip(reply[::2], reply[1::2], strict=True))


def address(host, port):
    return host.decode(), int(port)


class Client:
    """`master` is where it sends commands. It has reached its Sentinels in the given order."""

    def __init__(self, test, sentinels):
        self.test, self.sentinels = test, sentinels
        self.start()

    def open(self, target, *greeting):
        connection = self.test.connect(target)
        connection.pipeline([command.split() for command in greeting])
        return connection

    def ask(self, sentinel):
        return address(*sentinel.call("SENTINEL", "get-master-addr-by-name", NAME))

    def next_switch(self):
        *_, channel, message = items(self.events.read())
        name, *_, host, port = words = message.split(b" ")
        self.test.assertEqual((channel, name.decode(), len(words)), (SWITCH, NAME, 5))
        return address(host, port)


class Jedis(Client):
    """Asks each Sentinel once, and from then on believes only messages."""

    def start(self):
        for sentinel in reversed(self.sentinels):
            self.events = self.open(sentinel, "CLIENT SETINFO LIB-NAME jedis")
            self.master = self.ask(self.events)
            self.events.call("SUBSCRIBE", SWITCH)

    def follow(self):
        self.master = self.next_switch()


class Lettuce(Client):
    """A master-replica connection, which subscribes to all channels and reloads its topology after a switch."""

    def start(self):
        self.events = self.open(self.sentinels[0], "HELLO 3")
        self.events.call("PSUBSCRIBE", "*")
        self.load()

    def load(self):
        sentinel = self.open(self.sentinels[0], "HELLO 3")
        master, replicas = sentinel.pipeline([["SENTINEL", "MASTER", NAME], ["SENTINEL", "REPLICAS", NAME]])
        self.test.assertEqual(replicas, [])
        self.master = address(fields(master)[b"ip"], fields(master)[b"port"])

    def follow(self):
        self.next_switch()
        self.load()


class IORedis(Client):
    """With `failoverDetector`, it reconnects after a switch. It checks the master's role."""

    def start(self):
        self.events = self.open(self.sentinels[0])
        self.events.call("SUBSCRIBE", SWITCH)
        self.master = self.ask(self.open(self.sentinels[0]))

    def follow(self):
        self.next_switch()
        self.master = self.ask(self.open(self.sentinels[0]))
        state = info(self.open(self.master))
        self.test.assertEqual((state["loading"], state["role"]), ("0", "master"))


class GoRedis(Client):
    """Finds the other Sentinels, and subscribes at one."""

    def start(self):
        sentinel = self.open(self.sentinels[0], "HELLO 3")
        self.master = self.ask(sentinel)
        others = map(fields, sentinel.call("SENTINEL", "sentinels", NAME))
        self.test.assertCountEqual([address(each[b"ip"], each[b"port"]) for each in others], self.sentinels[1:])
        self.events = self.open(self.sentinels[0], "HELLO 3")
        self.events.call("SUBSCRIBE", SWITCH, "+replica-reconf-done")
        self.events.read()

    def follow(self):
        self.master = self.next_switch()


class StackExchange(Client):
    """Takes the type of each server from INFO. It sends SENTINEL MASTERS to a master too."""

    PROBE = ("SENTINEL MASTERS", "INFO replication")

    def start(self):
        self.sentinel = self.open(self.sentinels[0], "HELLO 3", *self.PROBE)
        self.events = self.open(self.sentinels[0])
        self.events.call("SUBSCRIBE", SWITCH)
        self.attach()

    def attach(self):
        self.test.assertIn("redis_mode:sentinel", str(self.sentinel.call("INFO", "server")))
        self.master = self.ask(self.sentinel)
        master = self.open(self.master, "CLIENT SETNAME app", "CONFIG GET databases", *self.PROBE)
        self.test.assertIn(b"redis_mode:standalone", master.call("INFO", "server"))
        self.test.assertEqual(master.call("ROLE")[0], b"master")

    def follow(self):
        self.next_switch()
        self.attach()


def await_agreement(cluster):
    """Waits until all listeners know each other and name the leader's. Returns the leader."""

    def named(name):
        with Connection(cluster.redis(name)) as connection:
            master = fields(connection.call("SENTINEL", "MASTER", NAME))
        return address(master[b"ip"], master[b"port"]), int(master[b"num-other-sentinels"])

    def agreed():
        leader = cluster.leader()
        expected = (cluster.redis(leader), len(cluster.nodes) - 1)
        return leader if all(named(name) == expected for name in cluster.nodes) else None

    return eventually(agreed, "all listeners name the leader's")


class SentinelTests(SharedCase):
    def test_clients_cannot_publish_sentinel_messages(self):
        subscriber, client = self.connect(), self.connect()
        subscriber.call("PSUBSCRIBE", "*")
        for channel in SWITCH, "+sdown", "-sdown":
            for command in ["PUBLISH"], ["EVAL", "return redis.call('PUBLISH', ARGV[1], ARGV[2])", 0]:
                self.assertIn("reserved for Sentinel", client.call(*command, channel, "forged").text)
        self.assertEqual(client.call("PUBLISH", "+15550100", "mine"), 1)
        messages = iter(lambda: items(subscriber.read())[2:], [b"+15550100", b"mine"])
        self.assertNotIn(b"forged", [message for _, message in messages])

    def test_clients_leave_a_killed_master(self):
        self.cluster.await_settled()
        leader = await_agreement(self.cluster)
        dead = self.cluster.redis(leader)
        sentinels = [self.cluster.redis(name) for name in self.cluster.nodes if name != leader] + [dead]
        clients = [library(self, sentinels) for library in Client.__subclasses__()]
        with self.killed(leader):
            for number, client in enumerate(clients, 1):
                with self.subTest(type(client).__name__):
                    client.follow()
                    while client.master == dead:
                        client.follow()
                    self.assertEqual(self.connect(client.master).call("INCR", "n"), number)
