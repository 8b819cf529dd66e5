"""Checks the predictions of `kv backend compare` against independent three-node clusters.

Each case is one share of reads and one value size. Unlike those of the report, these clusters are new in each
round, and run without a pause. The order of the backends alternates between rounds.
Exits with status 1 if a ratio to the first backend is off by more than 25%, or if the recommended backend is more than
10% slower than the best. Use a release build and an otherwise idle machine.
"""

import argparse
import itertools
import json
import pathlib
import tempfile
import time
from statistics import mean

import options
import report
from generator import Result
from harness import processes
from harness.program import say
from machine import BenchError
from rounds import alternate
from servers import Store, kv_binary

MAXIMUM_ERROR = 0.25
MINIMUM_SHARE = 0.9
OVERLOAD = {"status 503", "status 504"}


def add_options(parser):
    parser.add_argument("--reads", nargs="+", type=int, default=[10, 50, 90], help="percentages (%(default)s)")
    parser.add_argument("--sizes", nargs="+", type=int, default=[100, 4096], help="in bytes (%(default)s)")
    options.some_of(parser, "--backends", (*options.BACKENDS, "rocksdb"))
    options.number(parser, "--keys", 20_000)
    options.number(parser, "--report-rounds", 5, "the report's --rounds", minimum=3)
    parser.add_argument("--report-duration", default="300ms", help="the report's --duration (%(default)s)")
    options.number(parser, "--rounds", 4, "of the independent clusters")
    options.number(parser, "--warm-up", 5, "seconds; a node under load starts its first flush after up to 5", minimum=0)
    options.number(parser, "--seconds", 10, "per measurement; multiples of 5 cover whole flush cycles")
    options.folder(parser)


def predict(given, folder, reads, size):
    """The recommended backend, and the predicted rate of each backend."""
    command = [
        kv_binary(),
        "backend",
        "compare",
        "-o",
        "json",
        "--path",
        folder,
        "--backends",
        ",".join(given.backends),
    ]
    command += ["--reads", str(reads), "--sizes", str(size), "--keys", str(given.keys)]
    command += ["--rounds", str(given.report_rounds), "--duration", given.report_duration]
    document = json.loads(processes.output(command))
    for row in document["backends"]:
        say(f"  predicted, {row['name']}: {row['rounds']['cluster_per_second']}")
    rates = {row["name"]: row["mean"]["cluster_per_second"] for row in document["backends"]}
    return document["recommended"]["name"], rates


def bench(given: argparse.Namespace, store: Store, reads: int, size: int) -> Result:
    """The report of `kv bench cluster`, which has the comparison's workload."""
    command = [kv_binary(), "bench", "cluster", *(f"127.0.0.1:{port}" for port in store.ports), "--no-load"]
    command += [f"--mix=reads-{reads}", f"--records={given.keys}", f"--value-bytes={size}"]
    with tempfile.NamedTemporaryFile(suffix=".json") as file:
        processes.output([*command, f"--warm-up={given.warm_up}", f"--duration={given.seconds}", f"--json={file.name}"])
        return json.loads(pathlib.Path(file.name).read_text())


def observe(given, folder, reads, size):
    """The mean rate of each backend's clusters."""

    def turn(backend):
        with Store(f"{folder}/{backend}", backend).running() as store:
            store.load(given.keys, size)
            store.drain()
            result = bench(given, store, reads, size)
        if set(result["failed"]) - OVERLOAD or result["missing"]:
            raise BenchError(f"{backend}: {result['failed']} failed, and {result['missing']} reads found no key")
        say(f"  measured, {backend}: {result['per_second']:.0f}")
        return result["per_second"]

    rounds = alternate(given.backends, given.rounds, turn)
    return {backend: mean(rates[backend] for rates in rounds) for backend in given.backends}


def judge(recommended, predicted, measured):
    """The cells of one case. The last is "ok" or "MISSED"."""
    first, *others = predicted
    ratios = [(predicted[name] / predicted[first], measured[name] / measured[first]) for name in others]
    error = max((abs(expected / found - 1) for expected, found in ratios), default=0)
    share = measured[recommended] / max(measured.values())
    cells = [f"{expected:.2f}, {found:.2f}" for expected, found in ratios]
    is_met = error <= MAXIMUM_ERROR and share >= MINIMUM_SHARE
    return [*cells, f"{error:.0%}", recommended, f"{share:.2f}", "ok" if is_met else "MISSED"]


def measure(given, folder):
    verdicts = []

    def rows():
        for size, reads in itertools.product(given.sizes, given.reads):
            began = time.monotonic()
            recommended, predicted = predict(given, folder, reads, size)
            seconds = round(time.monotonic() - began)
            cells = judge(recommended, predicted, observe(given, folder, reads, size))
            verdicts.append(cells[-1])
            yield [f"{reads}%", size, seconds, *cells]

    ratios = [f"{name} / {given.backends[0]} (predicted, measured)" for name in given.backends[1:]]
    head = ["reads", "bytes", "report s", *ratios, "largest error", "recommended", "of the best", "result"]
    report.show(head, rows())
    return int("MISSED" in verdicts)
