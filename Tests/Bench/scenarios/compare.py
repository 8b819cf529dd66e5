"""Compares the throughput of two kv binaries in one run, in about three minutes.

Each binary has its own three-node cluster, and only one cluster runs at a time. The order alternates between rounds.
OLD generates the load for both. Ratios are NEW / OLD within a round. Use release builds and an otherwise idle machine.
"""

import os

import load
import options
import report
from harness.program import say
from rounds import alternate
from servers import Store

METRICS = {"per_second": "operations/s", "server_cpu_micros_per_operation": "CPU us/operation"}


def add_options(parser):
    parser.add_argument("old", type=os.path.abspath)
    parser.add_argument("new", type=os.path.abspath)
    options.number(parser, "--rounds", 5)
    options.number(parser, "--seconds", 3, "per measurement")
    options.number(parser, "--keys", 100_000)
    options.some_of(parser, "--mixes", ("put", "get", "txn"))
    options.backend(parser)
    options.folder(parser)


def measure(given, folder):
    load.generator = given.old
    stores = {name: Store(f"{folder}/{name}", given.backend, binary=getattr(given, name)) for name in ("old", "new")}
    for store in stores.values():
        store.start()
        store.load(given.keys)
        store.stop()

    def turn(name):
        stores[name].start()
        load.run(stores[name], given.mixes[0], given.keys, 1, check=True)  # Warm-up.
        found = {mix: load.run(stores[name], mix, given.keys, given.seconds) for mix in given.mixes}
        stores[name].stop()
        say(f"{name}: " + ", ".join(f"{mix} {result['per_second']:.0f}/s" for mix, result in found.items()))
        return found

    rounds, rows = alternate(stores, given.rounds, turn), []
    for metric, unit in METRICS.items():
        for mix in given.mixes:
            new, old = ([found[name][mix][metric] for found in rounds] for name in ("new", "old"))
            rows.append([f"{mix} {unit}", *report.compared(new, old, "{:,.1f}".format)])
    report.show(["median (range)", "new", "old", "new / old"], rows)
