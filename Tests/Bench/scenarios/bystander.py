"""Measures how much bulk work slows down another client, and how long it takes beside that client.

The client sends one put at a time to the node that the command uses, with pauses of 1 ms."""

import argparse
import statistics
import time
from collections.abc import Callable, Iterator
from contextlib import closing

import options
import report
import speed_bulk
from harness.http import Connection
from harness.ports import LOOPBACK
from harness.processes import output
from machine import BenchError
from probe import Client, Probe
from servers import Store

IDLE_SECONDS = 5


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


def beside_client(store: Store, work: Callable[[], object]) -> tuple[float, float]:
    """The client's p99 in milliseconds, and the duration of `work` in seconds."""
    client = Client(puts(store.ports[0]))
    store.drain()
    with Probe(store, [client]) as probe:
        time.sleep(1)
        probe.inject(work)
        ended = time.monotonic()
    if client.failures:
        raise BenchError(f"{len(client.failures)} of the client's puts failed")
    latencies = [latency for moment, latency in client.successes if probe.began < moment < ended]
    return statistics.quantiles(latencies, n=100)[-1] * 1_000, ended - probe.began


def measure_round(given: argparse.Namespace, folder: str) -> dict[str, tuple[float, float]]:
    def run(row: str, *arguments: str) -> tuple[float, float]:
        command = [store.cluster.executable, "--url", store.cluster.url(store.members[0].name), *arguments]
        found = beside_client(store, lambda: output(command, cwd=folder))
        expected = 0 if row == "delete" else given.bulk_keys
        if (count := int(output([*command[:3], "count", speed_bulk.PREFIX]))) != expected:
            raise BenchError(f"{count:,} keys instead of {expected:,} after the {row}")
        return found

    with Store(f"{folder}/kv", given.backend).running() as store:
        found = {"idle": beside_client(store, lambda: time.sleep(IDLE_SECONDS))}
        for row in ("import", "save", "delete"):
            found[row] = run(row, *speed_bulk.COMMANDS[row][0])
        # The client has changed its own keys since the save.
        found["restore"] = run("restore", *speed_bulk.COMMANDS["restore"][0], "--keep")
    return found


def measure(given: argparse.Namespace, folder: str) -> None:
    speed_bulk.write_records(given, folder)
    rounds = [measure_round(given, folder) for _ in range(given.rounds)]
    rows = []
    for row in rounds[0]:
        p99s, seconds = zip(*(found[row] for found in rounds), strict=True)
        ratios = report.ratios(p99s, [found["idle"][0] for found in rounds])
        rows.append([row, report.spread(p99s), report.spread(ratios), report.spread(seconds)])
    report.show(["beside", "p99 ms", "relative to idle", "seconds"], rows)
