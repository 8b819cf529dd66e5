"""Redis workloads for the nemesis.

Each has `roles`, which are functions that one client calls repeatedly. `prepare` runs before the faults, and `check`
after them. Both get a `read(*command)` that returns a successful reply. `check` yields violations."""

import itertools
import time

from harness import resp
from redis_checker import check_additions, check_bank, check_counter, check_lock, check_pipelines
from redis_client import outcome
from redis_history import ACKNOWLEDGED, REJECTED, Call
from redis_queue_checker import check_queue


def integers(replies):
    return [int(reply or 0) for reply in replies]


def text(reply):
    return reply.decode() if isinstance(reply, bytes) else None


def final(kind, argument, result):
    """A read after all clients have stopped."""
    now = time.monotonic()
    return Call(kind, now, now, argument, result)


class Workload:
    def prepare(self, read):
        """Most workloads start with an empty database."""


class Counter(Workload):
    name = "counter"

    def __init__(self):
        self.roles = [self.step] * 4

    def step(self, client):
        if client.rng.random() < 0.8:
            client.perform("incr", None, ("INCR", "counter"))
        else:
            client.perform("get", None, ("GET", "counter"), lambda reply: int(reply or 0))

    def check(self, calls, read):
        return check_counter([*calls, final("get", None, int(read("GET", "counter") or 0))])


class Pipelines(Workload):
    """Every pipeline increments new keys, so that a repeat shows even if its outcome was uncertain."""

    name = "pipelines"

    def __init__(self):
        self.roles, self.latest = [self.write, self.write, self.look], None

    @staticmethod
    def keys(pipeline):
        return [f"step:{pipeline}:{index}" for index in range(4)]

    def write(self, client):
        self.latest = pipeline = client.token()
        *steps, values = client.send(*(("INCR", key) for key in self.keys(pipeline)), ("MGET", *self.keys(pipeline)))
        for index, reply in enumerate(steps):
            client.record("step", (pipeline, index), reply)
        # Program order places the read after the writes.
        client.record("look", pipeline, values, integers).start = client.end

    def look(self, client):
        if pipeline := self.latest:
            replies = client.send(*(("GET", key) for key in reversed(self.keys(pipeline))))
            error = next((reply for reply in replies if outcome(reply) != ACKNOWLEDGED), None)
            client.record("look", pipeline, error or replies[::-1], integers)

    def check(self, calls, read):
        pipelines, looks = sorted({call.argument[0] for call in calls if call.kind == "step"}), []
        for first in range(0, len(pipelines), 100):
            batch = pipelines[first : first + 100]
            values = iter(integers(read("MGET", *(key for pipeline in batch for key in self.keys(pipeline)))))
            looks += [final("look", pipeline, [next(values) for _ in self.keys(pipeline)]) for pipeline in batch]
        return check_pipelines(calls + looks)


class Bank(Workload):
    """Transfers by MULTI, by a script and by WATCH. The script must survive failovers, because it is loaded once."""

    name = "bank"
    ACCOUNTS = tuple(f"account:{number}" for number in range(5))
    OPENING = (1_000,) * len(ACCOUNTS)
    SCRIPT = """
        redis.call('DECRBY', KEYS[ARGV[2] + 2], ARGV[4])
        redis.call('INCRBY', KEYS[ARGV[3] + 2], ARGV[4])
        return {redis.call('RPUSH', KEYS[1], ARGV[1]), redis.call('MGET', unpack(KEYS, 2))}"""

    def __init__(self):
        self.roles, self.digest = [self.multi, self.script, self.watch, self.watch, self.audit], None

    def prepare(self, read):
        read("MSET", *itertools.chain.from_iterable(zip(self.ACCOUNTS, self.OPENING, strict=True)))
        self.digest = read("SCRIPT", "LOAD", self.SCRIPT)

    def draw(self, client):
        return client.token(), *client.rng.sample(range(len(self.ACCOUNTS)), 2), client.rng.randrange(1, 100)

    @staticmethod
    def state(replies):
        return replies[-2], integers(replies[-1])

    def execute(self, client, transfer, *writes):
        commands = (*writes, ("RPUSH", "ledger", transfer[0]), ("MGET", *self.ACCOUNTS))
        reply = client.send(("MULTI",), *commands, ("EXEC",))[-1]
        if reply == resp.NullArray():
            client.record("transfer", transfer, reply).outcome = REJECTED
        else:
            client.record("transfer", transfer, reply, self.state)

    def multi(self, client):
        _, source, target, amount = transfer = self.draw(client)
        debit, credit = ("DECRBY", self.ACCOUNTS[source], amount), ("INCRBY", self.ACCOUNTS[target], amount)
        self.execute(client, transfer, debit, credit)

    def script(self, client):
        transfer, keys = self.draw(client), ("ledger", *self.ACCOUNTS)
        client.perform("transfer", transfer, ("EVALSHA", self.digest, len(keys), *keys, *transfer), self.state)

    def watch(self, client):
        _, source, target, amount = transfer = self.draw(client)
        keys = self.ACCOUNTS[source], self.ACCOUNTS[target]
        replies = client.send(("UNWATCH",), ("WATCH", *keys), ("MGET", *keys))
        if all(outcome(reply) == ACKNOWLEDGED for reply in replies):
            first, second = integers(replies[-1])
            self.execute(client, transfer, ("SET", keys[0], first - amount), ("SET", keys[1], second + amount))

    def audit(self, client):
        reply = client.send(("MULTI",), ("LLEN", "ledger"), ("MGET", *self.ACCOUNTS), ("EXEC",))[-1]
        client.record("audit", None, reply, self.state)

    def check(self, calls, read):
        ledger = read_list(read, "ledger")
        audit = final("audit", None, (len(ledger), integers(read("MGET", *self.ACCOUNTS))))
        return check_bank([*calls, audit], self.OPENING, ledger)


class Lock(Workload):
    name = "lock"
    LEASE_SECONDS = 4
    RELEASE = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0"

    def __init__(self):
        self.roles = [self.contend] * 3

    def contend(self, client):
        token = client.token()
        command = ("SET", "lock", token, "NX", "EX", self.LEASE_SECONDS)
        call = client.perform("acquire", token, command, lambda reply: reply == "OK")
        if call.result:
            time.sleep(client.rng.choice((0, 0, 0.05, 1)))
        if call.result is not False:
            client.perform("release", token, ("EVAL", self.RELEASE, 1, "lock", token), bool)

    def check(self, calls, read):
        # The servers use the wall clock, which may drift against the history's monotonic clock.
        yield from check_lock(calls, self.LEASE_SECONDS - 0.1)
        if not any(call.result for call in calls):
            yield "idle: no client acquired the lock"


class Queue(Workload):
    """Consumers leave about `backlog` elements: none, so that they block, or enough for a tree of many pages."""

    def __init__(self, name, backlog):
        self.name, self.backlog, self.length, self.initial = name, backlog, backlog, []
        self.roles = [self.push, self.push, self.pop, self.pop, self.move]

    def prepare(self, read):
        elements = [self.element(f"initial:{number}") for number in range(self.backlog)]
        for first in range(0, self.backlog, 100):
            read("LPUSH", self.name, *elements[first : first + 100])
        self.initial = [final("push", element, None) for element in elements]

    @staticmethod
    def element(token):
        return token.ljust(100, ".")

    def push(self, client):
        element = self.element(client.token())
        self.length = client.perform("push", element, ("LPUSH", self.name, element)).result or self.length

    def pop(self, client):
        if self.length >= self.backlog:
            command = ("BRPOP", self.name, client.rng.choice((0.01, 2)))
            client.perform("pop", None, command, lambda reply: text(reply[1]) if isinstance(reply, list) else None)

    def move(self, client):
        if self.length >= self.backlog:
            command = ("BLMOVE", self.name, f"{self.name}:moved", "RIGHT", "LEFT", client.rng.choice((0.01, 2)))
            client.perform("move", None, command, text)

    def check(self, calls, read):
        remaining, moved = (read_list(read, key)[::-1] for key in (self.name, f"{self.name}:moved"))
        return check_queue(self.initial + calls, remaining, moved)


class Additions(Workload):
    """Adds unique elements to a hash, a set, a sorted set and a stream. Every acknowledged one must still be there."""

    name = "additions"

    def __init__(self):
        self.roles = [self.add] * 2

    def add(self, client):
        token, value = client.token(), client.rng.randrange(1 << 30)
        key, command = client.rng.choice(
            (
                ("hash", ("HSET", "hash", token, value)),
                ("set", ("SADD", "set", f"{token} {value}")),
                ("zset", ("ZADD", "zset", value, token)),
                ("stream", ("XADD", "stream", "*", token, value)),
            )
        )
        client.perform("add", (key, token, value), command)

    def check(self, calls, read):
        fields, scores = read("HGETALL", "hash"), read("ZRANGE", "zset", 0, -1, "WITHSCORES")
        pairs = {
            "hash": zip(fields[::2], fields[1::2], strict=True),
            "set": (member.split() for member in read("SMEMBERS", "set")),
            "zset": zip(scores[::2], scores[1::2], strict=True),
            "stream": (entry for _, entry in read("XRANGE", "stream", "-", "+")),
        }
        stored = [(key, token.decode(), int(value)) for key in pairs for token, value in pairs[key]]
        return check_additions(calls, stored)


def read_list(read, key):
    pages = (read("LRANGE", key, first, first + 999) for first in range(0, read("LLEN", key), 1_000))
    return [element.decode() for page in pages for element in page]


def all_workloads():
    return [Counter(), Pipelines(), Bank(), Lock(), Queue("short-queue", 0), Queue("long-queue", 3_000)]
