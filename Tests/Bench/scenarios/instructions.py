"""Counts a node's user-space instructions per put and get, for changes too small to time.

KV is a release build. One of three nodes runs under valgrind's callgrind and gets all requests, so it leads a third of
them and forwards the rest. Its profiles are left in FOLDER, for `callgrind_annotate`. The node's background work is
counted too, and weighs more when there are fewer operations.

With NEW, both binaries are measured in alternating order, and the table shows NEW / KV. KV generates the load for both.
The counts depend on batching, so use an idle machine and several rounds to resolve small differences."""

import glob
import os
import re
import shutil

import load
import machine
import options
import report
from harness.processes import output
from harness.program import say
from rounds import alternate
from servers import Store

MIXES = ("put", "get")
SETTINGS = {"fail_after_ms": 60_000, "replace_after_ms": 600_000}
"""The profiled node is far slower than its peers, and must not be considered down."""


def add_options(parser):
    parser.add_argument("kv", type=os.path.abspath, help="the executable")
    parser.add_argument("new", nargs="?", help="a second executable to compare with the first")
    options.number(parser, "--rounds", 1, "measurements of each binary")
    options.number(parser, "--seconds", 8, "of each of the two runs")
    options.backend(parser)
    parser.add_argument("--profiles", dest="folder", default=f"{options.BUILD}/instructions", help="(%(default)s)")


def count(given, store, mix, label):
    def generate(**more):
        return load.bench(store.ports[:1], mix=mix, connections=16, records=2_000, timeout=60, **more)["count"]

    pid = str(store.members[0].pid)
    # What is done once only, at first, is not counted.
    generate(seconds=2, warm_up=1, no_load=mix != "put")
    output(["callgrind_control", "--zero", pid])
    operations = generate(seconds=given.seconds, warm_up=0, no_load=True)
    output(["callgrind_control", f"--dump={mix}", pid])
    profile = os.path.join(given.folder, f"{label}-{mix}.callgrind")
    shutil.move(max(glob.glob(f"{glob.escape(store.folder)}/profile.*"), key=os.path.getmtime), profile)
    with open(profile) as file:
        if not (total := re.search(r"^(?:summary|totals): (\d+)", file.read(), re.MULTILINE)):
            raise machine.BenchError(f"{profile} has no total")
    say(f"{mix}: {int(total[1]) / operations:,.0f} instructions for each of {operations:,} operations; {profile}")
    return int(total[1]) / operations


def measure(given, folder):
    machine.install([] if shutil.which("valgrind") else ["valgrind"])
    load.generator = given.kv
    binaries = {"old": given.kv, "new": given.new} if given.new else {"kv": given.kv}

    def turn(label):
        store = Store(f"{folder}/{label}", given.backend, 3, 16, SETTINGS, binary=f"{folder}/{label}/kv")
        # Valgrind gives up on some debug information; names of functions stay.
        output(["strip", "--strip-debug", "-o", store.cluster.executable, binaries[label]])
        store.members[0].command[:0] = ["valgrind", "--tool=callgrind", f"--callgrind-out-file={store.folder}/profile"]
        with store.running():
            found = {mix: count(given, store, mix, label) for mix in MIXES}
            store.stop()
        return found

    rounds, rows, form = alternate(binaries, given.rounds, turn), [], "{:,.0f}".format
    for mix in MIXES:
        counts = [[found[label][mix] for found in rounds] for label in reversed(binaries)]
        rows.append([mix, *(report.compared(*counts, form, digits=3) if given.new else [report.spread(*counts, form)])])
    report.show(["instructions: median (range)", *(("new", "old", "new / old") if given.new else ["kv"])], rows)
