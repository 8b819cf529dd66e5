"""Throughput and latency compared with etcd over gRPC."""

import itertools
import os
from statistics import median

import generator
import load
import report
from harness.program import say
from scale import milliseconds

OPERATIONS = ("put", "get")
ANY, LEADER = ROUTINGS = ("any node", "leader")
PROTOCOLS = {
    "http": "HTTP/1.1",
    "grpc-multiplexed": "gRPC, multiplexed",
    "grpc": "gRPC, connection per client",
    "resp": "RESP",
}
CASE = ("operation", "routing", "system", "protocol")


def rounds(clusters, given):
    """Yields each round's runs. Only one cluster runs at a time, and the order changes between rounds."""
    for number in range(given.rounds):
        runs, first = [], number % len(clusters)
        for cluster in clusters[first:] + clusters[:first]:
            say(f"round {number + 1} of {given.rounds}: {cluster.name}")
            cluster.start()
            if number == 0:
                cluster.load(given.keys)
                cluster.drain()
                os.sync()
            modes = list(itertools.product((LEADER,) if cluster.kind == "redis" else ROUTINGS, cluster.protocols))
            for what, mode in itertools.product(OPERATIONS, reversed(modes) if number % 2 else modes):
                runs.append(measure(cluster, given, what, *mode))
            cluster.verify(given.keys)
            cluster.stop()
            # Keeps this cluster's writeback out of the next cluster's runs.
            os.sync()
        yield runs


def measure(cluster, given, what, routing, protocol):
    if cluster.kind == "redis":
        load.run(cluster, what, given.keys, given.warm_up, check=True)
        result = load.run(cluster, what, given.keys, given.seconds)
    else:
        result = generator.run(cluster, what, given.keys, given.seconds, given.warm_up, protocol, routing == LEADER)
    say(f"  {routing}, {PROTOCOLS[protocol]}: {result['per_second']:,.0f} {what}s/s")
    if routing == LEADER and result.get("forwarded"):
        say(f"  WARNING: {result['forwarded']:,} of {result['requests']:,} requests missed the leader")
    return result | dict(zip(CASE, (what, routing, cluster.name, protocol), strict=True))


def summarize(turns):
    """One row for each case, with medians over the rounds and ratios within each round."""
    cases = {}
    for run in itertools.chain(*turns):
        cases.setdefault(tuple(run[name] for name in CASE), []).append(run)
    rows = [
        dict(zip(CASE, case, strict=True))
        | {
            "rates": [run["per_second"] for run in runs],
            "p99_ms": median(milliseconds(run, "p99") for run in runs),
            "server_cpu_micros": median(run["server_cpu_micros_per_operation"] for run in runs),
            "generator_cpu_micros": median(run["generator_cpu_micros_per_operation"] for run in runs),
        }
        for case, runs in cases.items()
    ]
    for row in rows:
        for name, routings in (("ratios", [row["routing"]]), ("ratios_to_best", ROUTINGS)):
            reference = best_etcd(rows, row["operation"], routings)["rates"]
            row[name] = report.ratios(row["rates"], reference)
    return sorted(rows, key=lambda row: (OPERATIONS.index(row["operation"]), row["routing"], row["system"] == "etcd"))


def best_etcd(rows, what, routings):
    found = [row for row in rows if (row["system"], row["operation"]) == ("etcd", what) and row["routing"] in routings]
    return max(found, key=lambda row: median(row["rates"]))


def table(rows):
    head = [*CASE, "ops/s", "ratio, same routing", "ratio to etcd's best", "p99 ms", "CPU µs/op: servers, generator"]
    cells = [
        [
            *(row["operation"], row["routing"], row["system"], PROTOCOLS[row["protocol"]]),
            report.spread(row["rates"], "{:,.0f}".format),
            "" if row["system"] == "etcd" else report.spread(row["ratios"], "{:.2f}".format),
            f"{median(row['ratios_to_best']):.2f}",
            f"{row['p99_ms']:.1f}",
            f"{row['server_cpu_micros']:.0f}, {row['generator_cpu_micros']:.0f}",
        ]
        for row in rows
    ]
    return report.table(head, cells)


def fixed_rate(clusters, given, rows):
    """Latency at 90% and 100% of the throughput that etcd reached through any node, in its faster mode."""
    results = {}
    for cluster in clusters:
        say(f"fixed rates: {cluster.name}")
        cluster.start()
        results[cluster.name] = {}
        for what, share in itertools.product(OPERATIONS, (0.9, 1.0)):
            best = best_etcd(rows, what, [ANY])
            rate = int(median(best["rates"]) * share)
            protocol = best["protocol"] if cluster.kind == "etcd" else "http"
            # A separate warm-up, so that its backlog does not count as latency.
            generator.run(cluster, what, given.keys, given.warm_up, 0, protocol, rate=rate)
            found = generator.run(cluster, what, given.keys, given.seconds, 0, protocol, rate=rate)
            results[cluster.name][f"{what} {share}"] = {
                "rate": rate,
                "protocol": protocol,
                "p50_ms": milliseconds(found, "p50"),
                "p99_ms": milliseconds(found, "p99"),
                "never_sent": found["never_sent"],
            }
        cluster.stop()
        os.sync()
    return results
