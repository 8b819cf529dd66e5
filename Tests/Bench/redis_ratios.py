"""Throughput ratios. Both sides of a ratio use the same load generator and are measured in the same round."""

import itertools
import statistics

import redis_load
import redis_systems
import report
from harness.program import say
from harness.redis_servers import ReferenceRedis
from machine import BenchError
from redis_load import CONNECTIONS, VALUE, call, fill, request
from rounds import alternate

ROWS = {
    "pipeline": ("SET in pipelines of 16 / SET", "pipelined SET", "SET", 3),
    "incr": ("INCR of a hot key / SET", "INCR", "SET", 1),
    "script": ("script on a hot key / SET", "script", "SET", 0.5),
    "get": ("GET / plain Redis", "GET", "plain Redis GET", 0.4),
    "follower": ("SET through a follower / SET", "follower SET", "SET", None),
    "queue": ("LPUSH with BRPOP / durable Redis", "queue", "durable Redis queue", 0.8),
    "zadd": ("ZADD into {small:,} members / SET", "small ZADD", "SET", 0.25),
    "zadd-large": ("ZADD into {large:,} / into {small:,}", "large ZADD", "small ZADD", 0.5),
}
"""The label, the two loads and the target."""

SET = ("SET", "key:__rand_int__", VALUE)
GET = ("GET", "key:__rand_int__")
# A fixed-window rate limiter.
SCRIPT = "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], 60) end return n"


class Benchmark:
    """redis-benchmark takes a number of requests, so each run's rate sets the next run's length."""

    def __init__(self, address, command, keys, pipeline=1):
        self.address, self.command, self.keys, self.pipeline = address, command, keys, pipeline
        self.rate = 0

    def __call__(self, seconds):
        requests = max(int(self.rate * seconds), 10 * CONNECTIONS * self.pipeline)
        self.rate = redis_load.benchmark(self.address, self.command, requests, self.keys, self.pipeline)
        return self.rate


def queue(address, wait):
    """Half of the connections push and half pop. An operation is one job that was pushed and popped."""
    names = (f"queue:{number}" for number in itertools.count())

    def run(seconds):
        name = next(names)
        pair = request(("LPUSH", name, VALUE), wait, counts=False), request(("BRPOP", name, 0), wait)
        streams = [itertools.repeat(pair[number % 2]) for number in range(CONNECTIONS)]
        rate = redis_load.generate(address, streams, seconds).per_second
        call(address, "DEL", name)
        return rate

    return run


def sorted_set(address, members):
    """Every ZADD gives a random member a random score, so the size stays constant."""
    key = f"zset:{members}"
    fill(address, ("ZADD", key), members, lambda number: (number, f"member:{number:012d}"))
    return Benchmark(address, ("ZADD", key, "__rand_int__", "member:__rand_int__"), members)


def prepare(given, leader, follower, plain, durable):
    """The loads of the selected rows, as functions from seconds to operations per second."""
    keys = given.keys
    for address in (leader, plain):
        fill(address, ("MSET",), keys, lambda number: (f"key:{number:012d}", VALUE))
    makers = {
        "pipelined SET": lambda: Benchmark(leader, SET, keys, pipeline=16),
        "INCR": lambda: Benchmark(leader, ("INCR", "hot"), keys),
        "SET": lambda: Benchmark(leader, SET, keys),
        "script": lambda: Benchmark(leader, ("EVALSHA", call(leader, "SCRIPT", "LOAD", SCRIPT).decode(), 1, "n"), keys),
        "follower SET": lambda: Benchmark(follower, SET, keys),
        "small ZADD": lambda: sorted_set(leader, given.elements // 10),
        "large ZADD": lambda: sorted_set(leader, given.elements),
        "GET": lambda: Benchmark(leader, GET, keys),
        "plain Redis GET": lambda: Benchmark(plain, GET, keys),
        "queue": lambda: queue(leader, wait=False),
        "durable Redis queue": lambda: queue(durable, wait=True),
    }
    return {name: make() for name, make in makers.items() if any(name in ROWS[row][1:3] for row in given.rows)}


def measure(given, folder):
    with (
        redis_systems.store(folder) as store,
        redis_systems.DurableRedis(f"{folder}/durable").running() as durable,
        ReferenceRedis(f"{folder}/plain") as plain,
    ):
        cluster, leader = store.cluster, store.cluster.leader()
        follower = cluster.redis(cluster.followers()[0])
        loads = prepare(given, cluster.redis(leader), follower, plain.address, durable.address)

        def run(name, seconds):
            # Deferred work of the previous load must not slow this one.
            store.drain(redis_systems.DRAIN_SECONDS)
            rate = loads[name](seconds)
            if cluster.leader() != leader:
                raise BenchError(f"the leader changed during '{name}'; repeat the run on an idle machine")
            say(f"{name}: {rate:.0f}/s")
            return rate

        say("warming up")
        for name, _ in itertools.product(loads, range(2)):
            run(name, given.seconds / 4)
        say("measuring")
        rounds = alternate(loads, given.rounds, lambda name: run(name, given.seconds))
    head = ["load", "operations/s", "baseline operations/s", "ratio: median (range)", "target"]
    report.show(head, [cells(given, rounds, *ROWS[row]) for row in given.rows])


def cells(given, rounds, label, load, baseline, target):
    rates = [[found[name] for found in rounds] for name in (load, baseline)]
    is_met = target and statistics.median(report.ratios(*rates)) >= target
    verdict = "none" if target is None else f"{target}, {'met' if is_met else 'missed'}"
    return label.format(small=given.elements // 10, large=given.elements), *report.compared(*rates), verdict
