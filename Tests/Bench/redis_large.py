"""The time and memory of one large MULTI and one large DEL, at a tenth of a size and at the whole size."""

import concurrent.futures
import time

import redis_systems
import report
from harness import resp
from machine import BenchError
from redis_load import VALUE
from redis_scale import anonymous_mib

SAMPLE_SECONDS = 0.01


def measure(given, folder):
    report.show(["backend", "request", "keys", "seconds", "largest node's peak RssAnon MiB"], rows(given, folder))


def rows(given, folder):
    for backend in given.backends:
        for count in (max(given.keys // 10, 1), given.keys):
            keys = [f"key:{number:012d}" for number in range(count)]
            transaction = [["MULTI"], *(["SET", key, VALUE] for key in keys), ["EXEC"]]
            with redis_systems.store(folder, backend) as store:
                yield backend, "MULTI", f"{count:,}", *run(store.cluster, transaction, ["OK"] * count)
                store.drain(redis_systems.DRAIN_SECONDS)
                yield backend, "DEL", f"{count:,}", *run(store.cluster, [["DEL", *keys]], count)


def run(cluster, commands, expected):
    """Only the last command is timed."""
    with (
        resp.Connection(cluster.redis(cluster.leader()), 600) as redis,
        concurrent.futures.ThreadPoolExecutor() as pool,
    ):
        redis.pipeline(commands[:-1])
        request, peak = resp.encode(commands[-1]), 0
        began = time.perf_counter()
        redis.socket.sendall(request)
        reading = pool.submit(lambda: (redis.read(), time.perf_counter()))
        while concurrent.futures.wait([reading], SAMPLE_SECONDS).not_done or not peak:
            peak = max(peak, *anonymous_mib(cluster))
        reply, ended = reading.result()
    if reply != expected:
        raise BenchError(f"{commands[-1][0]} returned {reply!r:.200}")
    return f"{ended - began:.2f}", peak
