"""Measures how much bulk work slows down another client, and how long it takes beside that client.

The client sends one put at a time to the node that the command uses, with pauses of 1 ms. Its usual p99 is
measured just before each command, because the speed of a shared machine drifts."""

import argparse
import statistics
import time
from collections.abc import Iterator
from contextlib import closing
from typing import NamedTuple

import options
import report
import speed_bulk
from harness.http import Connection
from harness.ports import LOOPBACK
from harness.processes import output
from machine import BenchError
from probe import Client, Probe
from servers import Store

IDLE_SECONDS = 4
# The client changes its own keys after the save, so the restore has to keep them.
ROWS: dict[str, list[str]] = {"import": [], "save": [], "delete": [], "restore": ["--keep"]}


class Run(NamedTuple):
    idle_p99: float
    p99: float
    seconds: float


def add_options(parser: argparse.ArgumentParser) -> None:
    options.backend(parser)
    options.number(parser, "--bulk-keys", 300_000)
    options.number(parser, "--value-bytes", 100)
    options.number(parser, "--rounds", 3)
    options.folder(parser)


def puts(port: int) -> Iterator[tuple[bool, float]]:
    with closing(Connection((LOOPBACK, port))) as connection:
        while True:
            for number in range(1_000):
                began = time.monotonic()
                status, _, _ = connection.ask("PUT", f"/kv/other/{number}", body=b"value")
                yield status == 200, time.monotonic() - began
                time.sleep(0.001)


def p99_milliseconds(client: Client, begin: float, end: float) -> float:
    latencies: list[float] = [latency for moment, latency in client.successes if begin < moment < end]
    return statistics.quantiles(latencies, n=100)[-1] * 1_000


def run(given: argparse.Namespace, folder: str, store: Store, row: str) -> Run:
    kv = [store.cluster.executable, "--url", store.cluster.url(store.members[0].name)]
    client = Client(puts(store.ports[0]))
    store.drain()
    with Probe(store, [client]) as probe:
        time.sleep(IDLE_SECONDS)
        probe.inject(lambda: output([*kv, *speed_bulk.COMMANDS[row][0], *ROWS[row]], cwd=folder))
        ended = time.monotonic()
    if client.failures:
        raise BenchError(f"{len(client.failures)} of the client's puts failed")
    expected = 0 if row == "delete" else given.bulk_keys
    if (count := int(output([*kv, "count", speed_bulk.PREFIX]))) != expected:
        raise BenchError(f"{count:,} keys instead of {expected:,} after the {row}")
    idle, beside = p99_milliseconds(client, 0, probe.began), p99_milliseconds(client, probe.began, ended)
    return Run(idle, beside, ended - probe.began)


def measure(given: argparse.Namespace, folder: str) -> None:
    speed_bulk.write_records(given, folder)
    runs: dict[str, list[Run]] = {row: [] for row in ROWS}
    for _ in range(given.rounds):
        with Store(f"{folder}/kv", given.backend).running() as store:
            for row in ROWS:
                runs[row].append(run(given, folder, store, row))
    rows = []
    for row, found in runs.items():
        idle, beside, seconds = zip(*found, strict=True)
        rows.append([row, *map(report.spread, (idle, beside, report.ratios(beside, idle), seconds))])
    report.show(["command", "p99 ms before", "p99 ms during", "ratio", "seconds"], rows)
