"""The coordination scenario's measurements. Each group of loads gets a new cluster, and yields its table cells."""

import argparse
import contextlib
import time
from collections.abc import Iterator

import coordination_client as client
import generator
from coordination_client import EXPECT_KILL, WAVE, Watchers
from etcd import Etcd
from machine import BenchError, cpu_seconds, memory
from servers import Store, key_name, routes_to

PREFIX = "watch/"
FIRST_KEY = f"{PREFIX}000000"
STORED_KEYS = 10_000
SETTLE_SECONDS = 1
Cells = dict[str, float]
Results = Iterator[tuple[str, Cells]]


def anonymous_kib(cluster: Store | Etcd) -> float:
    cluster.check()
    return sum(memory(pid)["anon"] for pid in cluster.pids) / 1_024


def idle_percent(cluster: Store | Etcd, seconds: float) -> float:
    began, before = time.monotonic(), cpu_seconds(cluster.pids)
    time.sleep(seconds)
    return 100 * (cpu_seconds(cluster.pids) - before) / (time.monotonic() - began)


def watching(
    cluster: Store | Etcd, protocol: str, load: str, count: int, node: str
) -> contextlib.AbstractContextManager[Watchers]:
    ports = sorted(cluster.ports, key=lambda port: port != cluster.http[node][1])
    return client.watching(protocol, load, PREFIX, count, ports)


def idle(cluster: Store | Etcd, protocol: str, loads: list[str], given: argparse.Namespace) -> Results:
    with watching(cluster, protocol, "prefix", given.idle_watchers, cluster.leader_of(FIRST_KEY)) as watchers:
        time.sleep(SETTLE_SECONDS)
        used = idle_percent(cluster, 2 * given.seconds)
        # The event proves that the watches were alive.
        yield loads[0], {"server CPU, % of a core": used, "resets": watchers(WAVE)["resets"]}


def deliver(cluster: Store | Etcd, watchers: Watchers, seconds: float) -> Cells:
    first = last = watchers(WAVE)
    before = cpu_seconds(cluster.pids)
    while last["time"] - first["time"] < seconds or last["events"] == first["events"]:
        last = watchers(WAVE)
    events = last["events"] - first["events"]
    return {
        "server CPU µs/event": (cpu_seconds(cluster.pids) - before) * 1e6 / events,
        "client CPU µs/event": (last["cpu_seconds"] - first["cpu_seconds"]) * 1e6 / events,
        "events/s": events / (last["time"] - first["time"]),
        "resets": last["resets"],
        "repeats": last["repeats"],
    }


def keys_led_elsewhere(store: Store, node: str) -> list[str]:
    """One key of each partition whose leader is another node."""
    leaders = [partition["leader"] for partition in store.ask("/map")["partitions"]]
    partitions = routes_to(tuple(range(len(leaders))), STORED_KEYS)
    return [key_name(partitions.index(number)) for number, leader in enumerate(leaders) if leader != node]


def ballots(store: Store, node: str, keys: list[str]) -> list[str]:
    """A new version starts with its leader's ballot, which also reveals an election that the same node has won."""
    operations = [{"op": "put", "key": key, "value": ""} for key in keys]
    results = store.ask("/batch", node, "POST", {"operations": operations})["results"]
    if failed := [result for result in results if result["status"] != 200]:
        raise BenchError(f"a partition that the killed node did not lead is unavailable: {failed[0]}")
    return [result["version"].rpartition(".")[0] for result in results]


def reconnect(cluster: Store | Etcd, watchers: Watchers, node: str) -> Cells:
    watchers(WAVE)
    survivor = next(name for name in cluster.http if name != node)
    if isinstance(cluster, Store):
        keys = keys_led_elsewhere(cluster, node)
        old = ballots(cluster, survivor, keys)
    before, killed_at = watchers(EXPECT_KILL), time.monotonic()
    cluster.member(node).kill()
    current_at = watchers(WAVE)["time"]
    # A reset can arrive after the first wave, and a watcher that was current by a listing must still get events.
    last = watchers(WAVE)
    cells = {
        "s until current": max(current_at, last["resumed_at"], last["listed_at"]) - killed_at,
        "s until resumed": last["resumed_at"] - killed_at,
    } | {name: last[name] - before[name] for name in ("resets", "repeats", "retries")}
    if isinstance(cluster, Store):
        pairs = zip(old, ballots(cluster, survivor, keys), strict=True)
        cells["elections elsewhere"] = sum(first != second for first, second in pairs)
    return cells


def watches(cluster: Store | Etcd, protocol: str, loads: list[str], given: argparse.Namespace) -> Results:
    load, node, empty = loads[0].removeprefix("reconnect-"), cluster.leader_of(FIRST_KEY), anonymous_kib(cluster)
    with watching(cluster, protocol, load, given.watchers, node) as watchers:
        if load in loads:
            sizes = {"KiB/watcher, opened": (anonymous_kib(cluster) - empty) / given.watchers}
            cells = deliver(cluster, watchers, given.seconds)
            sizes["KiB/watcher, after events"] = (anonymous_kib(cluster) - empty) / given.watchers
            yield load, sizes | cells
        if (name := f"reconnect-{load}") in loads:
            yield name, reconnect(cluster, watchers, node)


def rate(cluster: Store | Etcd, protocol: str, name: str, seconds: float) -> Cells:
    load, count = name.split("-")
    key = name if load == "lock" else key_name(0)[: 1 - len(count)]
    has_leader = load == "lock" or isinstance(cluster, Etcd)
    ports = [cluster.http[cluster.leader_of(key)][1]] if has_leader else cluster.ports
    found = generator.with_cpu_time(cluster, lambda: client.rate(protocol, load, key, int(count), seconds, ports))
    return {
        "ops/s": found["per_second"],
        "server CPU µs/op": found["server_cpu_micros_per_operation"],
        "client CPU µs/op": found["generator_cpu_micros_per_operation"],
    }


def rates(cluster: Store | Etcd, protocol: str, loads: list[str], given: argparse.Namespace) -> Results:
    cluster.load(STORED_KEYS)
    cluster.drain()
    for name in loads:
        yield name, rate(cluster, protocol, name, given.seconds)


GROUPS = {
    ("idle",): idle,
    ("prefix", "reconnect-prefix"): watches,
    ("keys", "reconnect-keys"): watches,
    ("list-10", "list-1000", "lock-20", "lock-200"): rates,
}
