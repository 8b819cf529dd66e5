"""Compares the cost of listings and counts with an older binary and with etcd's gRPC interface.

One cluster of three nodes runs at a time, in an order that alternates between rounds. Values have 100 bytes, and a
wrong response fails the run. etcd runs only the first two loads, on its leader.

loads:
  tagged       16 clients, on all nodes, each list the 10 keys of a random one of 1,000 prefixes with a hash tag
  untagged     the same without hash tags
  count        one client counts --keys keys
  directories  one client lists the first 100 directories of those keys, which have 20 keys each
  queue        one client lists the first key of a queue while a node is down: of a new queue, and after --jobs keys
               before it were put and deleted. "first ms" is the first listing after those deletes.

Use release builds and an otherwise idle machine."""

import argparse
import json
import os
import shutil
import statistics
import time
import urllib.parse
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import coordination_client
import generator
import machine
import options
from coordination_loads import Cells
from etcd import Etcd, encoded
from harness.http import Connection
from harness.ports import LOOPBACK
from harness.processes import output
from harness.program import say
from machine import BenchError
from rounds import alternate
from servers import Store, kv_binary
from speed_loads import BASELINE, ETCD, KV

from scenarios.coordination import PROTOCOLS, show

PATTERNS = {"tagged": "{t###}/", "untagged": "u###/"}
LOADS = (*PATTERNS, "count", "directories", "queue")
VALUE = "v" * 100


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--baseline", metavar="OLD_KV", type=os.path.abspath, help="a kv binary to compare with")
    parser.add_argument("--etcd", metavar="BINARY", type=os.path.abspath, help="an etcd binary to compare with")
    options.some_of(parser, "--loads", LOADS)
    options.backend(parser)
    options.number(parser, "--partitions", 64)
    options.number(parser, "--rounds", 3)
    options.number(parser, "--seconds", 1.5, "per load", minimum=0.1)
    options.number(parser, "--keys", 200_000, minimum=2_000)
    options.number(parser, "--jobs", 100_000)
    options.folder(parser)


def check(given: argparse.Namespace) -> str | None:
    missing = [path for path in (given.baseline, given.etcd) if path and shutil.which(path) is None]
    return f"{missing[0]} is not an executable" if missing else None


def write(cluster: Store | Etcd, operation: str, keys: list[str]) -> None:
    """Puts or deletes the keys through the first node. Both can be repeated, so a failed batch is sent again."""

    def send(first: int) -> None:
        client, batch = Connection((LOOPBACK, cluster.ports[0])), keys[first : first + cluster.batch]
        try:
            if isinstance(cluster, Etcd):
                puts = [{"requestPut": {"key": encoded(key), "value": encoded(VALUE)}} for key in batch]
                client.json("POST", "/v3/kv/txn", {"success": puts})
                return
            for _ in range(100):
                value = {"value": VALUE} if operation == "put" else {}
                operations = [{"op": operation, "key": key} | value for key in batch]
                results = client.json("POST", "/batch", {"operations": operations})["results"]
                if not (batch := [result["key"] for result in results if result["status"] >= 500]):
                    return
                time.sleep(0.1)
            raise BenchError(f"a batch keeps failing: {results[0]}")
        finally:
            client.close()

    with ThreadPoolExecutor(3) as pool:
        list(pool.map(send, range(0, len(keys), cluster.batch)))


def rate(cluster: Store | Etcd, protocol: str, pattern: str, seconds: float) -> Cells:
    ports = [cluster.http[cluster.leader_of("")][1]] if isinstance(cluster, Etcd) else cluster.ports
    found = generator.with_cpu_time(
        cluster, lambda: coordination_client.rate(protocol, "list", pattern, 10, seconds, ports)
    )
    return {"ops/s": found["per_second"], "server CPU µs/op": found["server_cpu_micros_per_operation"]}


def seconds_to_find(client: Connection, path: str, wanted: int) -> float:
    """Follows the cursors until `wanted` keys or directories have been listed or counted."""
    began, found, cursor = time.monotonic(), 0, ""
    while found < wanted and cursor is not None:
        limit = f"&limit={wanted - found}" if path.startswith("/keys") else ""
        page = client.json("GET", f"{path}{limit}&cursor={urllib.parse.quote(cursor)}")
        found += page["count"] if "count" in page else len(page["keys"]) + len(page["prefixes"])
        cursor = page["next_cursor"]
    if found != wanted:
        raise BenchError(f"{path} found {found} instead of {wanted}")
    return time.monotonic() - began


def repeat(store: Store, path: str, wanted: int, seconds: float) -> Cells:
    client, pids = Connection((LOOPBACK, store.ports[0])), [pid for pid in store.pids if pid]
    first, times, before = seconds_to_find(client, path, wanted), [], machine.cpu_seconds(pids)
    while sum(times) < seconds:
        times.append(seconds_to_find(client, path, wanted))
    used = machine.cpu_seconds(pids) - before
    client.close()
    return {"first ms": first * 1e3, "ms": statistics.median(times) * 1e3, "server CPU ms": used * 1e3 / len(times)}


def await_flushes(store: Store) -> None:
    """Like `drain`, without the last node."""
    store.servers.remove(store.members[-1])
    store.await_healthy(300, lambda: any(store.metric(port, "kv_overlay_bytes") for port in store.ports[:-1]))
    store.servers.append(store.members[-1])


def queue(store: Store, given: argparse.Namespace) -> Cells:
    write(store, "put", ["queue/z"])
    store.members[-1].kill()
    time.sleep(2)
    new = repeat(store, "/keys?prefix=queue/", 1, given.seconds)["ms"]
    jobs = [f"queue/{number:08}" for number in range(given.jobs)]
    write(store, "put", jobs)
    write(store, "delete", jobs)
    await_flushes(store)
    used = repeat(store, "/keys?prefix=queue/", 1, given.seconds)
    return used | {"new queue ms": new, "used / new": used["ms"] / new}


def run_loads(cluster: Store | Etcd, protocol: str, given: argparse.Namespace) -> Iterator[tuple[str, Cells]]:
    for load, pattern in PATTERNS.items():
        if load in given.loads:
            write(cluster, "put", [pattern.replace("###", f"{n // 10:03}") + str(n % 10) for n in range(10_000)])
            cluster.drain()
            yield load, rate(cluster, protocol, pattern, given.seconds)
    if isinstance(cluster, Etcd):
        return
    if {"count", "directories"} & set(given.loads):
        write(cluster, "put", [f"user/{number // 20:07}/{number % 20}" for number in range(given.keys)])
        cluster.drain()
    if "count" in given.loads:
        yield "count", repeat(cluster, "/count?prefix=user/", given.keys, given.seconds)
    if "directories" in given.loads:
        yield "directories", repeat(cluster, "/keys?prefix=user/&delimiter=/", 100, given.seconds)
    if "queue" in given.loads:
        yield "queue", queue(cluster, given)


def measure(given: argparse.Namespace, folder: str) -> None:
    binaries = {BASELINE: given.baseline, KV: kv_binary()}
    systems = [system for system in binaries if binaries[system]]
    versions = {system: output([binaries[system], "version"]).splitlines()[0] for system in systems}
    if given.etcd:
        systems += [system for system in PROTOCOLS if system.startswith(ETCD)]
        versions[ETCD] = output([given.etcd, "--version"]).splitlines()[0]
        machine.install(["libnghttp2-dev"] * (not machine.has_library("libnghttp2")))
    for system in systems:  # Keeps the compiler's time out of the first run.
        coordination_client.binary(system.startswith(ETCD))
    print(json.dumps({"machine": machine.describe(folder), "versions": versions}))
    print("Cells are the median (range) of the rounds. Ratios are taken within a round.\n")

    def run(system: str) -> dict[str, Cells]:
        data, found = f"{folder}/{system}", {}
        if system in binaries:
            cluster = Store(data, given.backend, partitions=given.partitions, binary=binaries[system])
        else:
            cluster = Etcd(given.etcd, data)
        with cluster.running():
            for load, cells in run_loads(cluster, PROTOCOLS[system], given):
                say(f"{load}, {system}: " + "; ".join(f"{name} {value:,.1f}" for name, value in cells.items()))
                found[load] = cells
        return found

    rounds = alternate(systems, given.rounds, run)
    for load in given.loads:
        show(load, {system: [one[system][load] for one in rounds] for system in systems if load in rounds[0][system]})
