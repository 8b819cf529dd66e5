"""Measures how the rates of puts and gets grow with the number of nodes.

Each node gets the same CPU quota, so that a few cores can stand in for many small machines. That needs root and the
`cpu` controller of cgroup v1. Requests go to any node, from 20 clients per node, for 20,000 keys with 100-byte values.
Use a release build and an otherwise idle machine."""

import argparse
import contextlib
import json
import os
import pathlib
from collections.abc import Iterator

import generator
import machine
import options
import report
from machine import BenchError
from rounds import alternate
from servers import Store

KEYS = 20_000
LOADS = ("put", "get")
PERIOD_MICROSECONDS = 20_000


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--nodes", nargs="+", type=int, choices=range(3, 13), default=[3, 6, 12], help="(3 6 12)")
    options.number(parser, "--percent", 12, "of a core, for each node", minimum=5)
    options.number(parser, "--rounds", 3)
    options.number(parser, "--seconds", 4.0, "per load, after a warm-up", minimum=0.1)
    options.folder(parser)


def own_group() -> pathlib.Path:
    for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        if "cpu" in controllers.split(",") and os.access(f"/sys/fs/cgroup/cpu{path}", os.W_OK):
            return pathlib.Path(f"/sys/fs/cgroup/cpu{path}")
    raise BenchError("CPU quotas need root and the cpu controller of cgroup v1")


@contextlib.contextmanager
def quota(pid: int, percent: int) -> Iterator[None]:
    group = own_group() / f"kv-growth-{pid}"
    group.mkdir()
    try:
        (group / "cpu.cfs_period_us").write_text(str(PERIOD_MICROSECONDS))
        (group / "cpu.cfs_quota_us").write_text(str(PERIOD_MICROSECONDS * percent // 100))
        (group / "cgroup.procs").write_text(str(pid))
        yield
    finally:
        for member in (group / "cgroup.procs").read_text().split():
            (group.parent / "cgroup.procs").write_text(member)
        group.rmdir()


def measure(given: argparse.Namespace, folder: str) -> None:
    own_group()
    print(json.dumps(machine.describe(folder)))

    def run(nodes: int) -> dict[str, float]:
        rates = {}
        with Store(f"{folder}/{nodes}", nodes=nodes).running() as store, contextlib.ExitStack() as quotas:
            store.load(KEYS)
            store.drain()
            for node in store.members:
                quotas.enter_context(quota(node.pid, given.percent))
            for load in reversed(LOADS):
                found = generator.generate(store, load, KEYS, given.seconds, 1, "http", clients=20 * nodes)
                rates[load] = found["per_second"]
        return rates

    rounds = alternate(given.nodes, given.rounds, run)

    def cells(nodes: int, load: str) -> tuple[str, str]:
        rates, first = ([found[count][load] for found in rounds] for count in (nodes, given.nodes[0]))
        return report.spread(rates, "{:,.0f}".format), report.spread(report.ratios(rates, first))

    rows = [[nodes, *(cell for load in LOADS for cell in cells(nodes, load))] for nodes in given.nodes]
    report.show(["nodes", "puts/s", "growth", "gets/s", "growth"], rows)
