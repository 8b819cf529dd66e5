"""Measures each node's peak of private memory, and its disk space, with many keys.

Three nodes store --keys values of 100 bytes, and then serve random gets. Memory is sampled every 100 ms."""

import argparse

import generator
import machine
import options
import report
from servers import Store

MAXIMUM_READ_KEYS = 1_000_000


def add_options(parser: argparse.ArgumentParser) -> None:
    options.backend(parser)
    options.number(parser, "--keys", 1_000_000)
    options.number(parser, "--seconds", 10.0, "of gets, from the first million keys", minimum=0.1)
    options.folder(parser)


def measure(given: argparse.Namespace, folder: str) -> None:
    with Store(f"{folder}/kv", given.backend).running() as store:
        pids = {node.name: node.pid for node in store.members}
        with machine.PeakMemory(pids.values()) as peaks:
            store.load(given.keys)
            store.drain()
            generator.generate(store, "get", min(given.keys, MAXIMUM_READ_KEYS), given.seconds, 0, "http")
        store.stop()
        sizes = {name: (peaks[pid], machine.folder_bytes(store.data(name))) for name, pid in pids.items()}
    rows = [[name, *(f"{size / report.MEBI:.0f}" for size in pair)] for name, pair in sizes.items()]
    report.show(["node", "peak private MiB", "MiB on disk"], rows)
