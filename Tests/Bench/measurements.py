"""What can be measured: each takes its part of the results as soon as it has it, and returns a text for people."""

from dataclasses import dataclass, field
from typing import Any, Callable

import catchup
import comparison
import etcd
import failover
import healing
import redis
import report
import scale
import servers
import transacting
import uncached


@dataclass
class Bench:
    """What every measurement needs to know: the arguments, a folder for data, the programs' paths."""

    given: Any
    folder: str
    programs: dict
    say: Callable
    clusters: list = field(default_factory=list)
    """That `throughput` left stopped, with their data."""

    def store(self, name, backend="lmdb", nodes=4, **options):
        return servers.Store(f"{self.folder}/{name}", backend, nodes, **options)

    def etcd(self, name):
        return etcd.Etcd(self.programs["etcd"], f"{self.folder}/{name}")


def throughput(bench, results):
    given = bench.given
    bench.clusters = [bench.etcd("etcd"), *(bench.store(backend, backend, given.nodes) for backend in given.backends)]
    if given.redis:
        bench.clusters.append(
            redis.Redis(bench.programs["redis-server"], bench.programs["redis-cli"], f"{bench.folder}/redis"))
    found = results["throughput"] = {"rounds": []}
    for turn in comparison.rounds(bench.clusters, given):
        found["rounds"].append(turn)
    found["summary"] = comparison.summarize(found["rounds"])
    return (
        f"Throughput: 64 clients, {given.keys:,} keys, 100-byte values. Median (range) of {given.rounds} rounds of "
        f"{given.seconds} s. Ratios are to etcd's faster gRPC mode.\n\n{comparison.table(found['summary'])}")


def transactions(bench, results):
    given = bench.given
    store, other = bench.store("transactions", nodes=3), bench.etcd("transactions-etcd")
    turns = transacting.run(store, other, given)
    found = transacting.ratios(turns, store.name, other.name)
    results["transactions"] = {"rounds": turns, "ratios": found}
    text = report.table(["ratio", "median (range)"], [[name, report.spread(each)] for name, each in found.items()])
    return f"Transactions of two puts, lmdb, three nodes; median and range of {given.rounds} rounds\n\n{text}"


def latency(bench, results):
    """After `throughput`: at the rates that etcd reached there."""
    given = bench.given
    clusters = [cluster for cluster in bench.clusters if cluster.kind != "redis"]
    found = results["latency"] = comparison.fixed_rate(clusters, given, results["throughput"]["summary"])
    return f"Latency at 90% and 100% of etcd's gRPC throughput, through any node\n\n{report.same_rate(found)}"


def uncached_reads(bench, results):
    given = bench.given
    found = results["uncached"] = []
    for backend in given.backends:
        # The scrub would read the evicted files back into the page cache.
        store = bench.store(f"uncached-{backend}", backend, given.nodes, limits={"scrub_bytes_per_second": 0})
        found.extend(uncached.measure(store, given))
    return (
        f"Uncached data: {given.nodes} nodes, 64 clients, {given.keys:,} keys, {given.value_bytes:,}-byte values. "
        f"Each row is one run.\n\n{uncached.table(found)}")


def overload(bench, results):
    found = scale.overload(bench.store("overload"), bench.given.keys, bench.given.seconds, bench.say)
    results["overload"] = found
    return f"Ten times the puts that are possible, lmdb, 1,024 connections\n\n{report.overload(found)}"


def curves(bench, results):
    points = results["scale"] = []
    for point in scale.everything(bench.store, bench.given.quick, bench.say):
        points.append(point)
    return f"One thing changed at a time, lmdb\n\n{report.scale(points)}"


def memory(bench, results):
    given = bench.given
    store = bench.store("memory", nodes=given.nodes)
    found = results["memory"] = scale.resident(store, given.memory_keys, given.seconds, bench.say)
    return f"Memory, lmdb, {found['keys']:,} keys in all, three replicas on {given.nodes} nodes\n\n{report.resident(found)}"


def leader_kills(bench, results):
    kills = {}
    for cluster in (bench.store("failover"), bench.etcd("failover-etcd")):
        kills[cluster.name] = failover.measure(cluster, bench.given.kills)
    summary, text = report.failover(kills)
    results["failover"] = {"summary": summary, "kills": kills}
    return f"SIGKILL of a leader to the next write of its keys, through another member (etcd: JSON gateway)\n\n{text}"


def again(bench, results):
    given, rounds = bench.given, {}
    for backend in given.backends:
        store = bench.store(f"healing-{backend}", backend)
        rounds[backend] = healing.rereplication(store, given.megabytes, given.value_bytes, given.rounds, bench.say)
    summary, text = report.healing(rounds)
    results["healing"] = {"summary": summary, "rounds": rounds}
    return (
        f"SIGKILL of one of four members, for good: its share of three replicas of {given.megabytes} MiB, in values of "
        f"{given.value_bytes:,} bytes, is made again by the others\n\n{text}")


def draining(bench, results):
    store = bench.store("draining", "lmdb")
    rounds = results["draining"] = healing.draining(store, bench.given.rounds, bench.say)
    return f"Nodes of a cluster of four are drained, one after the other, 10,000 keys, lmdb\n\n{report.draining(rounds)}"


def returning(bench, results):
    given = bench.given
    store = bench.store("catch-up", nodes=3)
    found = results["catch-up"] = catchup.away(store, given.memory_keys, given.missed, 100, bench.say)
    return (
        f"A node that missed {found['missed']:,} writes to {found['keys']:,} keys, lmdb, all keys on each of three nodes\n\n"
        f"{report.returning(found)}")


ALL = {
    "throughput": throughput, "latency": latency, "transactions": transactions, "overload": overload, "scale": curves, "memory": memory,
    "uncached": uncached_reads, "failover": leader_kills, "healing": again, "draining": draining,
    "catch-up": returning}
"""By the names that `--only` takes, in the order in which they are run."""
