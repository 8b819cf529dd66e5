"""Measures the disk space that compaction returns, and checks every request meanwhile.

Each node holds all keys. The scenario loads random values in random order, deletes some of the keys, and runs
`kv backend compact --all` while a client per node writes and reads back its own keys. It compares the result with a
new cluster that was loaded with only the remaining keys. It fails if a request does, a remaining key has changed, or a
node reports a problem during the compaction.
"""

import concurrent.futures
import hashlib
import os
import random
import threading
import time

import options
import report
from harness import processes, program
from harness.cluster import Cluster
from harness.configuration import CONTROLLER, node_names
from harness.http import Connection
from harness.waiting import eventually

BATCH = 500
MIB = 1 << 20


def add_options(parser):
    options.number(parser, "--keys", 1_000_000, minimum=10)
    options.number(parser, "--size", 100, "bytes per value")
    options.number(parser, "--keep", 10, "the percentage of keys that remain")
    parser.add_argument("--backends", nargs="+", default=["lmdb"], help="one for each of up to three nodes (lmdb)")
    options.folder(parser)


def check(given):
    return "--backends takes at most three backends" if len(given.backends) > 3 else None


def value(number, size):
    return hashlib.shake_128(b"%d" % number).hexdigest(size // 2)


def batches(cluster, operation, numbers, size):
    def send(start):
        part = numbers[start : start + BATCH]
        operations = [{"op": operation, "key": f"key/{number:08}"} for number in part]
        if operation == "put":
            operations = [each | {"value": value(number, size)} for each, number in zip(operations, part, strict=True)]
        node = cluster.nodes[start // BATCH % len(cluster.nodes)]
        results = cluster.ask("/batch?timeout=25000", node, "POST", {"operations": operations})["results"]
        for number, result in zip(part, results, strict=True):
            if result["status"] >= 300 or (operation == "get" and result["value"] != value(number, size)):
                raise OSError(f"{operation} of key {number}: {result}")

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        list(pool.map(send, range(0, len(numbers), BATCH)))


def disk_bytes(cluster, keys):
    """The space of each node's backend, once it has flushed everything and purged its tombstones."""
    eventually(lambda: all(node["keys"] == keys for node in cluster.ask("/nodes")["nodes"]), f"{keys} keys", 900)
    cluster.stop()
    sizes = [processes.output(["du", "-sB1", "--exclude=.kv", cluster.data(name)]) for name in cluster.nodes]
    return [int(size.split()[0]) for size in sizes]


def check_requests(address, name, stop):
    """Returns the number of requests and the longest one's seconds. Raises OSError at the first that fails."""
    connection, count, longest = Connection(address), 0, 0
    while not stop.is_set():
        began, path = time.monotonic(), f"/kv/check/{name}/{count % 20}"
        connection.json("PUT", path, {"value": str(count)})
        if (found := connection.json("GET", path)["value"]) != str(count):
            raise OSError(f"{path} is {found}, not {count}")
        count, longest = count + 1, max(longest, time.monotonic() - began)
    for number in range(min(count, 20)):
        connection.json("DELETE", f"/kv/check/{name}/{number}")
    return 2 * count, longest


def check_health(cluster, stop):
    """Raises OSError at the first problem that the controller or a node reports."""
    while not stop.wait(0.2):
        if problem := cluster.find_problem():
            raise OSError(f"during the compaction: {problem}")


def compact_under_load(cluster):
    stop, began = threading.Event(), time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(len(cluster.nodes) + 1) as pool:
        health = pool.submit(check_health, cluster, stop)
        clients = [pool.submit(check_requests, cluster.http[name], name, stop) for name in cluster.nodes]
        try:
            processes.output([cluster.executable, "backend", "compact", "--all", "--url", cluster.url()])
        finally:
            stop.set()
    health.result()
    counts, longest = zip(*(client.result() for client in clients), strict=True)
    print(
        f"Compacting all nodes took {time.monotonic() - began:.1f} s, without an alarm. "
        f"None of {sum(counts):,} requests failed; the slowest write and read took {max(longest) * 1000:.0f} ms."
    )


def measure(given, folder):
    numbers = random.Random(1).sample(range(given.keys), given.keys)
    kept, deleted = [n for n in numbers if n % 100 < given.keep], [n for n in numbers if n % 100 >= given.keep]
    backends = dict(zip(node_names(len(given.backends)), given.backends, strict=True)) | {CONTROLLER: "lmdb"}
    kv = program.executable()
    with Cluster(kv, os.path.join(folder, "fresh"), len(given.backends), backends) as cluster:
        batches(cluster, "put", kept, given.size)
        fresh = disk_bytes(cluster, len(kept))
    with Cluster(kv, os.path.join(folder, "used"), len(given.backends), backends) as cluster:
        batches(cluster, "put", numbers, given.size)
        batches(cluster, "delete", deleted, given.size)
        before = disk_bytes(cluster, len(kept))
        cluster.start()
        cluster.await_settled()
        compact_under_load(cluster)
        batches(cluster, "get", kept, given.size)
        after = disk_bytes(cluster, len(kept))
    rows = [
        [backend, *(f"{size / MIB:.1f}" for size in sizes), f"{sizes[1] / sizes[2]:.2f}"]
        for backend, *sizes in zip(given.backends, before, after, fresh, strict=True)
    ]
    report.show(["backend", "MiB after deletes", "MiB compacted", "MiB of a fresh load", "compacted / fresh"], rows)
