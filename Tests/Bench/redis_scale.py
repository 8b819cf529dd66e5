"""Memory, disk use and latency with many keys, a large collection and a long-lived queue."""

import itertools
import statistics
import time
import urllib.parse

import redis_load
import redis_systems
import report
from harness import resp
from harness.program import say
from harness.waiting import eventually
from machine import BenchError, folder_bytes, memory
from redis_load import CONNECTIONS, VALUE, call, checked, fill, request

SAMPLES = 10
PAGES, RECLAIM_TASKS = "!p/", "!r/"
COLLECTIONS = {
    "list": ("RPUSH", lambda number: (VALUE,)),
    "hash": ("HSET", lambda number: (f"{number:012d}", VALUE)),
    "set": ("SADD", lambda number: (f"{number:012d}",)),
    "zset": ("ZADD", lambda number: (number, f"{number:012d}")),
}


def anonymous_mib(cluster):
    return [round(memory(cluster.servers[name].pid)["anon"] / report.MEBI) for name in cluster.nodes]


def disk_mib(cluster):
    """Of the largest data directory."""
    while True:
        try:
            return round(max(folder_bytes(cluster.data(name)) for name in cluster.nodes) / report.MEBI)
        except FileNotFoundError as error:
            say(f"measuring the disk again: {error}")


def measure_memory(given, folder):
    with redis_systems.store(folder) as store:
        cluster = store.cluster
        print(f"The leader is {cluster.leader()}.")
        rows = ((state, *anonymous_mib(cluster), disk_mib(cluster)) for state in memory_states(given, store))
        report.show(["state", *(f"{name} RssAnon MiB" for name in cluster.nodes), "disk MiB"], rows)


def memory_states(given, store):
    address = store.cluster.redis(store.cluster.leader())
    yield "empty"
    for first, end in itertools.pairwise(given.keys * part // SAMPLES for part in range(SAMPLES + 1)):
        fill(address, ("MSET",), end - first, lambda number, first=first: (f"key:{first + number:012d}", VALUE))
        yield f"loading, {end:,} keys"
    store.drain(redis_systems.DRAIN_SECONDS)
    yield "flushed"
    for command in (("GET", "key:__rand_int__"), ("SET", "key:__rand_int__", VALUE)):
        rate = redis_load.benchmark(address, command, max(given.keys // 25, CONNECTIONS), given.keys)
        yield f"after random {command[0]}s at {rate:,.0f}/s"


def measure_delete(given, folder):
    head = ["type", "elements", "pages", "DEL ms", "reclaimed after s", "slowest SET during reclaiming ms"]
    with redis_systems.store(folder) as store:
        report.show(head, deletions(given, store, store.cluster))


def deletions(given, store, cluster):
    for kind in given.types:
        command, arguments = COLLECTIONS[kind]
        leader = cluster.leader()
        fill(cluster.redis(leader), (command, kind), given.elements, arguments)
        store.drain(redis_systems.DRAIN_SECONDS)
        pages = count_records(cluster, leader, PAGES)
        if pages == 0:
            raise BenchError("the collection fits into one record; use more --elements")
        yield kind, f"{given.elements:,}", f"{pages:,}", *delete(cluster, leader, kind)
        if left := count_records(cluster, leader, PAGES):
            raise BenchError(f"{left} pages were not reclaimed")


def count_records(cluster, node, prefix):
    query, total = {"prefix": f"{{{cluster.database}}}{prefix}"}, 0
    while True:
        page = cluster.ask(f"/count?{urllib.parse.urlencode(query)}", node)
        total += page["count"]
        if page["next_cursor"] is None:
            return total
        query["cursor"] = page["next_cursor"]


def delete(cluster, leader, key):
    with resp.Connection(cluster.redis(leader)) as connection:

        def timed(*command):
            sent = time.perf_counter()
            checked(connection.call(*command))
            return (time.perf_counter() - sent) * 1e3

        def is_reclaimed():
            latencies.append(timed("SET", "probe", VALUE))
            return count_records(cluster, leader, RECLAIM_TASKS) == 0

        began, latencies = time.perf_counter(), []
        deletion = timed("DEL", key)
        eventually(is_reclaimed, "the pages are reclaimed", redis_systems.DRAIN_SECONDS)
        return f"{deletion:.1f}", f"{time.perf_counter() - began:.1f}", f"{max(latencies):.1f}"


def measure_jobs(given, folder):
    head = ["backend", "jobs", "jobs/s", "command p50 ms", "p99 ms", "largest RssAnon MiB", "largest disk MiB"]
    report.show(head, jobs(given, folder))


def jobs(given, folder):
    """Each connection alternates LPUSH and BRPOP, so the queue keeps its length while its pages are replaced."""
    pair = request(("LPUSH", "queue", VALUE)), request(("BRPOP", "queue", 0))
    each = max(1, given.jobs // SAMPLES // CONNECTIONS)
    for backend in given.backends:
        with redis_systems.store(folder, backend) as store:
            cluster = store.cluster
            address = cluster.redis(cluster.leader())
            fill(address, ("LPUSH", "queue"), given.backlog, lambda number: (VALUE,))
            for sample in range(1, SAMPLES + 1):
                result = redis_load.generate(address, [iter(pair * each) for _ in range(CONNECTIONS)])
                percentiles = statistics.quantiles(result.latencies, n=100)
                yield (
                    backend,
                    f"{sample * each * CONNECTIONS:,}",
                    f"{result.per_second / 2:,.0f}",
                    *(f"{percentiles[percent - 1] * 1e3:.1f}" for percent in (50, 99)),
                    max(anonymous_mib(cluster)),
                    disk_mib(cluster),
                )
            if (length := call(address, "LLEN", "queue")) != given.backlog:
                raise BenchError(f"the queue has {length} elements instead of {given.backlog}")
