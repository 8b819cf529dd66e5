"""Gets and puts of keys that are not in memory, and their effect on the latency of a key that is."""

import os
import struct
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from statistics import median

import generator
import page_cache
import report
from harness.http import Connection
from harness.ports import LOOPBACK
from harness.program import say
from machine import BenchError

WARM, COLD, SLOW = "warm page cache", "cold page cache", "1 ms lookups"
RUNS = ((WARM, "get", 5), (WARM, "put", 5), (SLOW, "get", 45), (SLOW, "put", 35), (COLD, "get", 5), (COLD, "put", 5))
"""Each run gets its own percentage of the keys. Cold runs are short, because they warm the cache."""
CACHED_KEY = "/kv/cached"


class SlowLookups:
    """Controls native/slow_lookups.c in all nodes of a cluster, from their next start."""

    def __init__(self, store):
        self.path = os.path.join(store.folder, "slow-lookups")
        with open(self.path, "wb") as file:
            file.write(bytes(16))
        library = generator.compile_c("slow_lookups.so", "-shared", "-fPIC", "slow_lookups.c", "-ldl", "-lsqlite3")
        for node in store.members:
            node.environment = {"LD_PRELOAD": library, "SLOW_LOOKUPS": self.path}

    def set_delay(self, micros):
        """Returns the number of lookups that were delayed since the last call."""
        with open(self.path, "r+b", buffering=0) as file:
            _, delayed = struct.unpack("=qq", file.read())
            os.pwrite(file.fileno(), struct.pack("=qq", micros, 0), 0)
        return delayed


def measure(store, given):
    """Yields a result for each of RUNS."""
    lookups = SlowLookups(store)
    say(f"{store.name}: loading {given.keys:,} keys")
    store.start()
    store.ask(CACHED_KEY, method="PUT", document={"value": "cached"})
    store.load(given.keys, given.value_bytes)
    store.drain()
    # The restart empties the nodes' version caches. No key is requested twice afterwards.
    store.stop()
    store.start()
    keys = range(0)
    for scenario, what, percent in RUNS:
        keys = range(keys.stop, keys.stop + given.keys * percent // 100)
        result = {"backend": store.name, "scenario": scenario, "operation": what}
        store.drain()
        store.await_healthy()
        if scenario == COLD:
            try:
                result["still_cached"] = max(page_cache.evict(n.pid, store.data(n.name)) for n in store.members)
            except PermissionError:
                say(f"WARNING: skipped cold {what}s on {store.name}: evicting mapped files needs CAP_SYS_NICE")
                continue
        before = page_cache.bytes_read(store.pids)
        lookups.set_delay(1000 if scenario == SLOW else 0)
        result |= load_and_probe(store, given, what, keys)
        result |= {"delayed": lookups.set_delay(0), "bytes_read": page_cache.bytes_read(store.pids) - before}
        if (scenario, what) == (SLOW, "get") and result["delayed"] < result["requests"]:
            raise BenchError(f"{store.name}: only {result['delayed']} lookups of {result['requests']} gets were slow")
        if (scenario, what) == (COLD, "get") and result["bytes_read"] == 0:
            raise BenchError(f"{store.name}: the cold run read nothing from the disk")
        say(f"{store.name}, {scenario}: {result['per_second']:,.0f} {what}s/s")
        yield result
    store.stop()


def load_and_probe(store, given, what, keys):
    """Runs the load while one more client reads the cached key."""
    latencies = []
    with closing(Connection((LOOPBACK, store.ports[0]))) as probe, ThreadPoolExecutor(1) as pool:
        probe.json("GET", CACHED_KEY)
        options = {"value_bytes": given.value_bytes, "once": keys}
        load = pool.submit(generator.generate, store, what, given.keys, given.seconds, 0, "http", **options)
        while not latencies or not load.done():
            time.sleep(0.01)
            started = time.perf_counter()
            if probe.json("GET", CACHED_KEY)["value"] != "cached":
                raise BenchError(f"{store.name}: the cached key has the wrong value")
            latencies.append(time.perf_counter() - started)
        return load.result() | {"cached_key_ms": median(latencies) * 1000, "cached_key_samples": len(latencies)}


def table(results):
    def check(result):
        if result["scenario"] == SLOW:
            return f"{result['delayed'] / result['requests']:.1f} slow lookups per request"
        evicted = f"{1 - result['still_cached']:.1%} evicted, " if result["scenario"] == COLD else ""
        return f"{evicted}{result['bytes_read'] / report.MEBI:,.0f} MiB read"

    rows = [
        [
            *(result["backend"], result["scenario"], result["operation"]),
            f"{result['per_second']:,.0f}",
            f"{result['latency_micros']['p99'] / 1000:.1f}",
            f"{result['cached_key_ms']:.1f}",
            check(result),
        ]
        for result in results
    ]
    return report.table(["backend", "scenario", "operation", "ops/s", "p99 ms", "cached key, median ms", "check"], rows)
