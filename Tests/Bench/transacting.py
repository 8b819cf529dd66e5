"""Transactions of two keys: beside single puts, beside etcd's, and by many clients on the same two keys."""

import os
from typing import Any

import generator
import load
from harness.program import say
from rounds import alternate

CROWD = 1_000
"""Clients that count in the same two keys, or in two of their own."""


def run(store, other, given):
    """Both clusters take turns, and are stopped in between. Returns each round's figures by cluster and mix."""
    keys, seconds, clusters = given.keys, given.seconds, {other.name: other, store.name: store}
    for cluster in (store, other):
        cluster.start()
        cluster.load(keys)
        cluster.stop()
        os.sync()

    def turn(name):
        cluster, found = clusters[name], {}
        cluster.start()
        for what in ("put", "txn"):
            runs = [generator.run(cluster, what, keys, seconds, given.warm_up, each) for each in cluster.protocols]
            found[what] = max(runs, key=lambda result: result["per_second"])
        if cluster is store:
            for what, counters in (("own", CROWD), ("same", 1)):
                found[what] = load.run(cluster, "count", counters, seconds, count=CROWD)
        cluster.stop()
        os.sync()
        say(f"{name}: " + ", ".join(f"{what} {result['per_second']:.0f}/s" for what, result in found.items()))
        return found

    return alternate(clusters, given.rounds, turn)


def ratios(turns: list[Any], store: str, other: str) -> dict[str, list[float]]:
    """What users ask, within each round."""

    def figure(turn: Any, name: str, what: str) -> float:
        return float(turn[name][what]["per_second"])

    def p99(turn: Any, what: str) -> float:
        return float(turn[store][what]["latency_micros"]["p99"])

    return {
        "transactions, as a part of single puts": [figure(t, store, "txn") / figure(t, store, "put") for t in turns],
        "their p99, as a multiple of that of puts": [p99(t, "txn") / p99(t, "put") for t in turns],
        "transactions, as a multiple of etcd's over gRPC (its faster connection mode)": [
            figure(t, store, "txn") / figure(t, other, "txn") for t in turns
        ],
        f"{CROWD:,} clients on the same two keys, as a part of two keys each": [
            figure(t, store, "same") / figure(t, store, "own") for t in turns
        ],
    }
