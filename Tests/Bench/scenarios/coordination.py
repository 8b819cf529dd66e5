"""Compares watches, listings and locks with etcd's gRPC interface and an older binary.

One cluster of three nodes runs at a time, in an order that alternates between rounds. Each is new, so that watchers
cannot reuse freed memory. Values have 100 bytes. A lost event, a rejected watcher or a wrong response fails the run.

loads:
  idle                --idle-watchers of one prefix, for twice --seconds
  prefix              --watchers of one prefix; each put waits until all of them have received the previous one
  keys                --watchers of one key each; every key is put in turn, with 64 puts in flight
  reconnect-prefix,   the watchers' node is killed, and they all resume on the other two from their last event ID or
  reconnect-keys      revision, while one more event is written for each
  list-10, list-1000  16 clients list a prefix with values, linearizably, on all of kv's nodes or on etcd's leader
  lock-20, lock-200   that many waiters, on the lock's leader; a holder releases immediately and queues again

systems:
  kv                KV_EXECUTABLE or a new build, with its default limits
  baseline          the binary of --baseline, with max_streams raised to 4,096; only for the idle load
  etcd              one connection for each watcher or client
  etcd-multiplexed  one connection for all of them, and one gRPC stream for all watches

All watchers are on the leader of the first watched key. CPU time and memory (the growth of anonymous resident memory)
are those of all servers, and include the puts and the heartbeats.

After the kill, a watcher has "resumed" when its stream is open and does not report that it is behind. It is "current"
when it also has the new value, and has read its keys again if it got a reset. "retries" are failed reconnections.
"elections elsewhere" counts the partitions of the surviving leaders whose ballot has changed.

kv's locks use the documented queue protocol and etcd's its Lock service, both without renewals. The scenario `locks`
compares the two CLIs instead. Use release builds and an otherwise idle machine."""

import argparse
import json
import os
import shutil

import coordination_client
import machine
import options
import report
from coordination_loads import GROUPS, Cells
from etcd import Etcd
from harness.processes import output
from harness.program import say
from rounds import alternate
from servers import Store, kv_binary
from speed_loads import BASELINE, ETCD, KV

PROTOCOLS = {KV: "http", BASELINE: "http", ETCD: "grpc", "etcd-multiplexed": "grpc-multiplexed"}
COUNTS = ("resets", "repeats", "retries", "elections elsewhere")
Rounds = list[dict[str, dict[str, Cells]]]
"""By system and load."""


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--baseline", metavar="OLD_KV", type=os.path.abspath, help="a kv binary to compare with")
    parser.add_argument("--etcd", metavar="BINARY", type=os.path.abspath, help="(etcd from PATH)")
    options.some_of(parser, "--loads", [load for group in GROUPS for load in group])
    parser.add_argument("--systems", nargs="+", choices=list(PROTOCOLS), help="(all that are available)")
    options.backend(parser)
    options.number(parser, "--rounds", 3)
    options.number(parser, "--seconds", 1.5, "per load, after a warm-up", minimum=0.1)
    options.number(parser, "--watchers", 10_000)
    options.number(parser, "--idle-watchers", 1_000)
    parser.add_argument("--json", metavar="FILE", help="also write every run's result to this file")
    options.folder(parser)


def check(given: argparse.Namespace) -> str | None:
    if BASELINE in (given.systems or ()) and not (given.baseline and "idle" in given.loads):
        return "--systems baseline needs --baseline and the idle load"
    for system in (BASELINE, ETCD):
        if (path := getattr(given, system)) and shutil.which(path) is None:
            return f"--{system}: {path} is not an executable"
    return None


def new_cluster(given: argparse.Namespace, system: str, folder: str) -> Store | Etcd:
    if system == BASELINE:
        return Store(folder, given.backend, binary=given.baseline, limits={"max_streams": 4_096})
    return Store(folder, given.backend) if system == KV else Etcd(given.etcd, folder)


def run_group(given: argparse.Namespace, folder: str, group: tuple[str, ...], systems: list[str]) -> Rounds:
    loads = [load for load in group if load in given.loads]

    def run(system: str) -> dict[str, Cells]:
        found = {}
        with new_cluster(given, system, f"{folder}/{system}").running() as cluster:
            for load, cells in GROUPS[group](cluster, PROTOCOLS[system], loads, given):
                say(f"{load}, {system}: " + "; ".join(f"{name} {value:,.1f}" for name, value in cells.items()))
                found[load] = cells
            cluster.check()
        return found

    rounds = alternate(systems, given.rounds, run)
    for load in loads:
        show(load, {system: [found[system][load] for found in rounds] for system in systems})
    return rounds


def show(load: str, runs: dict[str, list[Cells]]) -> None:
    def series(system: str, name: str) -> list[float]:
        return [cells[name] for cells in runs[system] if name in cells]

    def cell(system: str, name: str) -> str:
        values = series(system, name)
        return report.spread(values, ("{:,.0f}" if name in COUNTS else "{:,.1f}").format) if values else ""

    def ratio(system: str, name: str) -> str:
        if name in COUNTS or min(series(system, name)) <= 0:
            return ""
        return report.spread(report.ratios(series(KV, name), series(system, name)), "{:.3f}".format)

    names = list(dict.fromkeys(name for rounds in runs.values() for name in rounds[0]))
    others = [system for system in runs if system != KV and KV in runs]
    rows = [[system, *(cell(system, name) for name in names)] for system in runs]
    rows += [[f"{KV} / {system}", *(ratio(system, name) for name in names)] for system in others]
    report.show([load, *names], rows)


def measure(given: argparse.Namespace, folder: str) -> None:
    systems = given.systems or [system for system in PROTOCOLS if system != BASELINE or given.baseline]
    commands = {KV: [kv_binary(), "version"]} if KV in systems else {}
    if BASELINE in systems:
        commands[BASELINE] = [given.baseline, "version"]
    if any(system.startswith(ETCD) for system in systems):
        given.etcd = given.etcd or "etcd"
        missing = ["etcd-server"] * (not shutil.which(given.etcd))
        machine.install(missing + ["libnghttp2-dev"] * (not machine.has_library("libnghttp2")))
        commands[ETCD] = [given.etcd, "--version"]
    coordination_client.raise_descriptor_limit()
    for system in systems:  # Keeps the compiler's time out of the first run.
        coordination_client.binary(system.startswith(ETCD))
    setup = {
        "machine": machine.describe(folder),
        "versions": {system: output(command).splitlines()[0] for system, command in commands.items()},
        "settings": {name: getattr(given, name) for name in ("backend", "seconds", "watchers", "idle_watchers")},
    }
    print(json.dumps(setup))
    print("Cells are the median (range) of the rounds. Ratios are taken within a round.\n")
    runs = []
    for group in GROUPS:
        measured = [system for system in systems if system != BASELINE or "idle" in group]
        if measured and set(group) & set(given.loads):
            runs.append(run_group(given, folder, group, measured))
            if given.json:
                report.save(setup | {"runs": runs}, given.json)
