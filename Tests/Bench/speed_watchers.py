"""The speed scenario's watchers. Each run has a new cluster, so that watchers cannot reuse freed memory."""

import argparse
import time

import coordination_client
import speed_clusters
from coordination_client import EXPECT_KILL, WAVE, Watchers
from generator import Result
from harness.processes import Server
from harness.program import say
from machine import cpu_seconds, memory
from rounds import alternate
from servers import Cluster
from speed_loads import LOADS, WATCHERS, Case, Rounds, coordination_protocol

PREFIX = "watch/"
SETTLE_SECONDS = 1


def private_kib(cluster: Cluster) -> float:
    cluster.check()
    return sum(memory(pid)["anon"] for pid in cluster.pids) / 1_024


def idle_percent(cluster: Cluster, seconds: float) -> float:
    time.sleep(SETTLE_SECONDS)
    began, before = time.monotonic(), cpu_seconds(cluster.pids)
    time.sleep(seconds)
    return 100 * (cpu_seconds(cluster.pids) - before) / (time.monotonic() - began)


def reconnect_seconds(watchers: Watchers, node: Server) -> float:
    watchers(EXPECT_KILL)
    killed_at = time.monotonic()
    node.kill()
    current_at = watchers(WAVE)["time"]
    # A reset can arrive after the first wave, and a watcher that was current by a listing must still get events.
    last = watchers(WAVE)
    return max(current_at, last["resumed_at"], last["listed_at"]) - killed_at


def run(given: argparse.Namespace, cluster: Cluster, case: Case) -> float:
    node, empty = cluster.leader_of(f"{PREFIX}000000"), private_kib(cluster)
    ports = sorted(cluster.ports, key=lambda port: port != cluster.http[node][1])
    count = given.idle_watchers if case.row == "idle-watchers" else given.watchers
    protocol = coordination_protocol(case.system)
    with coordination_client.watching(protocol, LOADS[case.row].what, PREFIX, count, ports) as watchers:
        if case.row == "idle-watchers":
            used = idle_percent(cluster, 3 * given.seconds)
            watchers(WAVE)  # Proves that the watches were alive.
            return used
        watchers(WAVE)
        if case.row == "watcher-memory":
            return (private_kib(cluster) - empty) / count
        return reconnect_seconds(watchers, cluster.member(node))


def measure(given: argparse.Namespace, folder: str, cases: list[Case]) -> Rounds:
    def turn(case: Case) -> Result:
        with speed_clusters.create(given, folder, case.system, WATCHERS).running() as cluster:
            value = run(given, cluster, case)
        say(f"{case.row}, {case.system}: {value:.2f} {LOADS[case.row].unit}")
        return {"value": value}

    coordination_client.raise_descriptor_limit()
    return alternate(cases, given.rounds, turn)
