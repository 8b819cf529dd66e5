"""The speed scenario's request rates. Their clusters stay up, so that runs can be short and close together."""

import argparse
import contextlib
import os
import time
import uuid

import coordination_client
import generator
import secured
import speed_clusters
from etcd import Etcd
from generator import Result
from harness.program import say
from machine import BenchError, cpu_seconds
from redis_load import VALUE, fill
from redis_systems import DurableValkey, master
from rounds import alternate
from servers import Cluster, key_name
from speed_loads import CLUSTERS, GENERAL, LOADS, VALKEY, Case, Load, Rounds, coordination_protocol

WARM_UP_SHARE = 0.2
PREFIXES, LISTED_KEYS = 1_000, 10


def store_prefixes(cluster: Cluster, pattern: str) -> None:
    def name(number: int) -> str:
        return pattern.replace("###", f"{number // LISTED_KEYS:03}") + str(number % LISTED_KEYS)

    cluster.load(PREFIXES * LISTED_KEYS, name=name)


def prepare(cluster: Cluster, loads: set[Load], keys: int) -> None:
    """Stores the keys that the loads need."""
    if any(load.protocol.startswith("http") for load in loads):
        cluster.load(keys)
    if any(load.protocol == "resp" for load in loads):
        fill(master(cluster), ("MSET",), keys, lambda number: (key_name(number), VALUE))
    for load in loads:
        if load.protocol == "list":
            store_prefixes(cluster, load.what)
    if isinstance(cluster, DurableValkey):
        cluster.await_synced_replicas()
    cluster.drain()
    if cluster.credentials:
        secured.check_requires_token(cluster)


def destinations(cluster: Cluster, load: Load, keys: int) -> tuple[list[int], bytes]:
    """The ports to call, and the index of each key's port if that depends on the key. etcd's leader is its fastest."""
    if load.protocol == "resp":
        return [master(cluster)[1]], b""
    if isinstance(cluster, Etcd):
        return [cluster.leader_port()], b""
    return cluster.ports, cluster.routes(keys)


def generate(
    given: argparse.Namespace, cluster: Cluster, case: Case, ports: list[int], routes: bytes, lock: str
) -> Result:
    load, seconds = LOADS[case.row], given.seconds
    if load.protocol in ("list", "lock"):
        key, count = (load.what, LISTED_KEYS) if load.protocol == "list" else (lock, load.clients)
        return coordination_client.rate(coordination_protocol(case.system), load.protocol, key, count, seconds, ports)
    protocol = "grpc-multiplexed" if isinstance(cluster, Etcd) else load.protocol
    if case.system == GENERAL:
        protocol = "http-general"
    if case.system == VALKEY and load.what == "put":
        protocol = "resp-waitaof"
    plan = {"clients": load.clients, "depth": load.depth, "ports": ports, "routes": routes if load.to_leader else b""}
    return generator.generate(cluster, load.what, given.keys, seconds, seconds * WARM_UP_SHARE, protocol, **plan)


def run(given: argparse.Namespace, cluster: Cluster, case: Case, idle: list[int]) -> Result:
    cluster.await_healthy()
    load = LOADS[case.row]
    ports, routes = leaders = destinations(cluster, load, given.keys)
    # The waiters of an earlier run are still queued for their lock.
    lock = uuid.uuid4().hex[:12]
    if load.protocol == "lock":
        ports = [cluster.http[cluster.leader_of(lock)][1]]
    # Idle clusters are measured rather than paused, because a pause causes elections.
    began, idle_before = time.monotonic(), cpu_seconds(idle)
    result = generator.with_cpu_time(cluster, lambda: generate(given, cluster, case, ports, routes, lock))
    result["idle_cores"] = (cpu_seconds(idle) - idle_before) / (time.monotonic() - began)
    if destinations(cluster, load, given.keys) != leaders:
        raise BenchError(f"{case.system}: a leader changed during a run; repeat it on an idle machine")
    say(f"{case.row}, {case.system}: {result['per_second']:,.0f}/s")
    return result | {"value": result["per_second"]}


def measure(given: argparse.Namespace, folder: str, cases: list[Case]) -> Rounds:
    names = {case: CLUSTERS.get(case.system, case.system) for case in cases}
    clusters: dict[str, Cluster] = {}

    def turn(case: Case) -> Result:
        cluster = clusters[names[case]]
        idle = [pid for other in clusters.values() if other is not cluster for pid in other.pids]
        with secured.access(cluster.credentials):
            return run(given, cluster, case, idle)

    with contextlib.ExitStack() as running:
        for name in dict.fromkeys(names.values()):
            say(f"starting {name}")
            cluster = clusters[name] = speed_clusters.create(given, folder, name, LOADS[cases[0].row].group)
            running.enter_context(cluster.running())
            with secured.access(cluster.credentials):
                prepare(cluster, {LOADS[case.row] for case in cases if names[case] == name}, given.keys)
        # Keeps the writeback of the stored keys out of the first runs.
        os.sync()
        return alternate(cases, given.rounds, turn)
