"""Transactions of two keys: beside single puts, beside etcd's, and by many clients on the same two keys."""

import os
import statistics
from collections.abc import Callable
from typing import Any

import generator
import load

CROWD = 1_000
"""Clients that count in the same two keys, or in two of their own."""


def run(store: Any, other: Any, keys: int, rounds: int, seconds: int, warm_up: int, say: Callable[[str], None]) -> Any:
    """Both clusters take turns, and are stopped in between. Yields each round: figures by cluster and mix."""
    for cluster in (store, other):
        cluster.start()
        cluster.load(keys)
        cluster.stop()
        os.sync()
    for number in range(rounds):
        turn: dict[str, dict[str, Any]] = {}
        for cluster in (store, other) if number % 2 else (other, store):
            cluster.start()
            turn[cluster.name] = {}
            for what in ("put", "txn"):
                runs = [generator.run(cluster, what, keys, seconds, warm_up, each) for each in cluster.protocols]
                turn[cluster.name][what] = max(runs, key=lambda found: found["per_second"])
            if cluster is store:
                for name, counters in (("own", CROWD), ("same", 1)):
                    turn[cluster.name][name] = load.run(cluster, "count", counters, seconds, count=CROWD)
            cluster.stop()
            os.sync()
        found = {
            name: {what: round(each["per_second"]) for what, each in mixes.items()} for name, mixes in turn.items()
        }
        say(f"round {number + 1} of {rounds}: {found}")
        yield turn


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


def text(found: dict[str, list[float]]) -> str:
    return "".join(
        f"{statistics.median(each):6.2f} ({min(each):.2f} to {max(each):.2f})  {name}\n" for name, each in found.items()
    )
