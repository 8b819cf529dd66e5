"""Measures the time from starting `kv node --join` until the node leads a partition.

The cluster is empty and has the default timeouts. Each round adds one node."""

import time

import options
import report
from harness.joining import join
from harness.waiting import await_ready, eventually
from servers import Store


def add_options(parser):
    options.number(parser, "--nodes", 3)
    options.number(parser, "--partitions", 64)
    options.number(parser, "--rounds", 5)


def add_node(cluster, name):
    began = time.monotonic()
    server = join(cluster, name, cluster.url("worker1"))
    await_ready([server], lambda: None if cluster.ask(f"/nodes/{name}")["leading"] else "it leads nothing", 60)
    seconds = time.monotonic() - began
    eventually(lambda: not cluster.ask("/partitions")["work"], "the end of rebalancing")
    return seconds, time.monotonic() - began


def measure(given, folder):
    with Store(f"{folder}/kv", nodes=given.nodes, partitions=given.partitions).running() as store:
        times = [add_node(store.cluster, f"joined{number + 1}") for number in range(given.rounds)]
    report.show(["leads after s", "rebalanced after s"], [[report.spread(each) for each in zip(*times, strict=True)]])
