"""Measures put latency with and without backups, on three nodes.

In each round, puts run alone and then during back-to-back backups. The puts and transfers between the first and last
key continue until the last backup ends. Exits with status 1 if a snapshot lacks a key or splits a transfer."""

import contextlib
import os
import statistics
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import load
import machine
import options
import report
from harness import snapshots
from harness.processes import end, inherited, spawn
from harness.program import say
from machine import BenchError
from servers import Store

ACCOUNTS = ("a{db}", "z{db}")


def add_options(parser):
    options.number(parser, "--keys", 200_000)
    options.number(parser, "--partitions", 64)
    options.number(parser, "--rate", 5_000, "puts per second; 0 is unlimited", minimum=0)
    options.number(parser, "--seconds", 8, "of each measurement")
    options.number(parser, "--rounds", 3)
    options.backend(parser, choices=None)


def puts(given):
    return {"mix": "put", "records": given.keys, "distribution": "uniform", "warm_up": 0, "rate": given.rate or None}


def put_p99(given, store, label):
    result = load.bench(store.ports, **puts(given), seconds=given.seconds, no_load=True)
    if result["failed"] or result["latency_ns"]["p99"] is None:
        raise BenchError(f"{label}: {result['never_sent']} puts were not sent, {result['failed']} failed; lower --rate")
    p99 = result["latency_ns"]["p99"] / 1e6
    say(f"{label}: {result['per_second']:.0f} puts/s, p99 {p99:.2f} ms")
    return p99, result["per_second"]


def transfer(cluster, stop):
    moves = [{"op": "increment", "key": key, "by": by} for key, by in zip(ACCOUNTS, (1, -1), strict=True)]
    while not stop.wait(0.02):
        cluster.ask("/txn?timeout=25000", "worker1", "POST", {"then": moves})


def save_repeatedly(cluster, stop):
    """(path, seconds, peak memory) of each backup."""
    saved = []
    while not stop.is_set():
        path, began, memory = os.path.join(cluster.folder, f"{len(saved)}.kvsnap"), time.monotonic(), 0
        command = [cluster.executable, "snapshot", "save", "--url", cluster.url("worker1"), path]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, env=inherited()) as process:
            while process.poll() is None:
                with contextlib.suppress(KeyError):  # A process that has just exited reports no memory.
                    memory = max(memory, machine.memory(process.pid)["peak"] // report.MEBI)
                time.sleep(0.02)
            if process.returncode:
                raise OSError(process.stderr.read())
        saved.append((path, time.monotonic() - began, memory))
    return saved


def run_round(given, store):
    stop_saving, stop_transfers = threading.Event(), threading.Event()
    with ThreadPoolExecutor(2) as pool:
        try:
            transfers = pool.submit(transfer, store.cluster, stop_transfers)
            normal = put_p99(given, store, "without backups")
            saving = pool.submit(save_repeatedly, store.cluster, stop_saving)
            during = put_p99(given, store, "during backups")
            stop_saving.set()
            command = load.command(store.ports, **puts(given), seconds=3_600, no_load=True)
            generator = spawn(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            paths, seconds, memory = zip(*saving.result(), strict=True)
            end(generator)
        finally:
            stop_saving.set()
            stop_transfers.set()
        transfers.result()
    for path in paths:
        values = snapshots.read(path)
        total = sum(int(values.pop(key)) for key in ACCOUNTS)
        if total != 0 or len(values) != given.keys:
            raise BenchError(f"a snapshot has {len(values)} of {given.keys} keys, and its transfers add up to {total}")
        os.remove(path)
    return *during, *normal, [len(paths), f"{statistics.median(seconds):.1f}", max(memory)]


def measure(given, folder):
    with Store(f"{folder}/kv", given.backend, partitions=given.partitions).running() as store:
        load.bench(store.ports, **puts(given), seconds=1, connections=256)
        rounds = [run_round(given, store) for _ in range(given.rounds)]
    p99, rate, normal_p99, normal_rate, backups = zip(*rounds, strict=True)
    rows = [["p99 ms (target: ratio at most 2)", *report.compared(p99, normal_p99, "{:.2f}".format)]]
    rows.append(["per second", *report.compared(rate, normal_rate)])
    report.show(["puts", "during backups", "without", "ratio"], rows)
    report.show(["correct backups in a round", "median s", "CLI memory MiB"], list(backups))
