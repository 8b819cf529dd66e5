"""Compares rates, CPU time and latency with an older binary, etcd, Redis and Valkey, in about seven minutes.

Each kvstore cluster has three nodes. Values have 100 bytes, and requests go to their leader. All clusters stay up,
and one at a time is under load, in an order that alternates between rounds. One wrong response fails the run. The tls
and far loads have their own clusters, which run afterwards and only if one of their loads is selected.

loads:
  put, get                64 clients, each with one HTTP request in flight
  any-put, any-get        the same with the clients spread over kv's nodes, which forward two thirds of the requests
  batch-put, batch-get    64 operations in flight, combined into at most two concurrent requests per node
  resp-set, resp-get      64 Redis connections, each with one command in flight
  resp-pipeline           64 Redis connections, each with a pipeline of 16 SETs; latency is per pipeline
  one-put, -get, -set     one client, for half of --seconds; not measured on Valkey
  python-put, python-get  64 threads that share one client of the Python library
  swift-put, swift-get    64 tasks that share one client of the Swift library, in the kv-client-driver next to kv
  tls-put, tls-get        like put and get, with mutual TLS between the nodes, and TLS and a token for each request
  far-put, far-get        like put and get, with about 1 ms added to each round trip between the nodes

systems:
  kv               KV_EXECUTABLE or a new build, with the working tree's Python client; always measured
  baseline         the binary of --baseline, with the client of --baseline-client if that is given
  baseline-client  the clients of --baseline-client (Python) and --baseline-driver (Swift), on kv's cluster
  etcd             three members, over one multiplexed gRPC connection to the leader, which is its fastest mode
  redis            `appendfsync always` and one replica; `WAIT 1 0` follows each SET or pipeline
  valkey           `appendfsync always` and two replicas; `WAITAOF 1 1 0` follows each SET or pipeline

The Swift loads use --baseline-driver for both baseline systems, and skip those systems without it.

In the tls loads, kv gets its admin token and etcd a simple token of its root user. The CPU times exclude the clients'
handshakes. etcd gets a port for gRPC alone if it has --listen-client-http-urls, because a shared TLS port is slower.

In the far loads, a relay delays the traffic between the nodes, but not that of the clients. It shares the cores with
the servers. A separate table has its CPU time, and the round trip that it added during the runs.

Server CPU time includes the backend flushes after a run. A short run's rate excludes them, so use a larger --seconds
for a sustained write rate. The column `idle cores` is the CPU use of the other clusters during a run.

Installs Debian's etcd, Redis, libnghttp2 and OpenSSL if they are needed and missing. Valkey is skipped if it is not
installed. Use release builds and an otherwise idle machine."""

import argparse
import json
import os
import shutil

import client_tasks
import machine
import options
import report
import speed_loads
import speed_report
from generator import Result
from harness.processes import output
from harness.program import say
from machine import BenchError
from rounds import alternate
from servers import kv_binary
from speed_loads import (
    BASELINE,
    BASELINE_CLIENT,
    DEPLOYMENTS,
    ETCD,
    KV,
    LOADS,
    PEERS,
    PYTHON,
    REDIS,
    SWIFT,
    SYSTEMS,
    TLS,
    VALKEY,
    Case,
)
from speed_systems import Systems

PROGRAMS = {ETCD: "etcd", REDIS: "redis-server", VALKEY: "valkey-server"}
PACKAGES = {ETCD: "etcd-server", REDIS: "redis-server"}


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--baseline", metavar="OLD_KV", type=os.path.abspath, help="a kv binary to compare with")
    parser.add_argument("--baseline-client", metavar="SOURCE", help="a Python client's Git revision or directory")
    parser.add_argument(
        "--baseline-driver", metavar="PATH", type=os.path.abspath, help="a kv-client-driver with an older Swift library"
    )
    options.some_of(parser, "--loads", LOADS)
    parser.add_argument("--systems", nargs="+", choices=SYSTEMS, help="(all that are available)")
    options.backend(parser)
    options.number(parser, "--rounds", 5)
    options.number(parser, "--seconds", 1.0, "per run, after a warm-up of a fifth of that", minimum=0.1)
    options.number(parser, "--keys", 100_000)
    for system, program in PROGRAMS.items():
        parser.add_argument(f"--{system}", metavar="BINARY", help=f"({program} from PATH)")
    parser.add_argument("--json", metavar="FILE", help="also write every run's result to this file")
    options.folder(parser)


def baselines(given: argparse.Namespace) -> dict[str, str | None]:
    return {BASELINE: given.baseline, BASELINE_CLIENT: given.baseline_client or given.baseline_driver}


def check(given: argparse.Namespace) -> str | None:
    for system, source in baselines(given).items():
        if system in (given.systems or ()) and source is None:
            return f"--systems {system} needs --{system}" + " or --baseline-driver" * (system == BASELINE_CLIENT)
    if given.baseline_driver and shutil.which(given.baseline_driver) is None:
        return f"--baseline-driver: {given.baseline_driver} is not an executable"
    for system in (BASELINE, *PEERS):
        if (path := getattr(given, system)) and shutil.which(path) is None:
            return f"--{system}: {path} is not an executable"
    return "--keys must be at most 1,000,000" if given.keys > 1_000_000 else None


def has_client(given: argparse.Namespace, case: Case) -> bool:
    if case.load.protocol == SWIFT and case.system != KV:
        return given.baseline_driver is not None
    return (case.system, case.load.protocol) != (BASELINE_CLIENT, PYTHON) or given.baseline_client is not None


def available_loads(loads: list[str]) -> list[str]:
    """Omits the Swift loads if their driver has not been built."""
    others = [name for name in loads if LOADS[name].protocol != SWIFT]
    if others == loads or shutil.which(driver := client_tasks.default_driver()):
        return loads
    problem = f"{driver} is missing. Build it with `swift build -c release --product kv-client-driver`."
    if not others:
        raise BenchError(problem)
    print(f"Skipping the Swift loads: {problem}")
    return others


def select(given: argparse.Namespace) -> speed_report.Plan:
    """The cases to run. Installs missing peers, and sets their options to absolute paths."""
    sources, loads = baselines(given), available_loads(given.loads)
    wanted = {KV, *(system for system in given.systems or SYSTEMS if sources.get(system, True))}
    used = {case.system for cases in speed_loads.plan(loads, wanted).values() for case in cases}
    programs = {system: getattr(given, system) or PROGRAMS[system] for system in PEERS if system in used}
    missing = [PACKAGES[system] for system in PACKAGES if system in used and not shutil.which(programs[system])]
    if ETCD in used and not machine.has_library("libnghttp2"):
        missing.append("libnghttp2-dev")
    if any(LOADS[name].deployment == TLS for name in loads):
        missing += ["libssl-dev"] * (not machine.has_library("openssl")) + ["openssl"] * (not shutil.which("openssl"))
    machine.install(missing)
    for system, program in programs.items():
        if path := shutil.which(program):
            setattr(given, system, os.path.abspath(path))
        else:
            print(f"Skipping {system}: {program} is not on PATH. Install it, or pass --{system} BINARY.")
            used.remove(system)
    plan = speed_loads.plan(loads, used)
    return {name: [case for case in cases if has_client(given, case)] for name, cases in plan.items()}


def describe(given: argparse.Namespace, folder: str, systems: set[str]) -> Result:
    commands = {KV: [kv_binary(), "version"], BASELINE: [given.baseline, "version"]}
    commands |= {system: [getattr(given, system), "--version"] for system in PEERS}
    versions = {system: output(command).splitlines()[0] for system, command in commands.items() if system in systems}
    found = machine.describe(folder)
    if found["file_system"] in ("tmpfs", "ramfs"):
        raise BenchError(f"{folder} is in memory, where syncs are free; choose another directory with --folder")
    settings = {
        name: getattr(given, name) for name in ("backend", "keys", "seconds", "baseline_client", "baseline_driver")
    }
    return {"machine": found, "versions": versions, "settings": settings}


def run_deployment(
    given: argparse.Namespace, folder: str, deployment: str, names: dict[Case, str]
) -> speed_report.Rounds:
    with Systems(given, folder, deployment) as systems:

        def run(case: Case) -> Result:
            result = systems.run(case, given.seconds / (2 if case.load.clients == 1 else 1))
            rate, cpu = result["per_second"], result["server_cpu_micros_per_operation"]
            say(f"{names[case]}, {case.system}: {rate:,.0f}/s, {cpu:.1f} µs of server CPU each")
            return result

        systems.start(names)
        # Keeps the writeback of the preloaded keys out of the first runs.
        os.sync()
        return alternate(names, given.rounds, run)


def run_rounds(given: argparse.Namespace, folder: str, names: dict[Case, str]) -> speed_report.Rounds:
    """Runs one deployment at a time. No ratio spans two of them, and idle clusters take CPU time."""
    rounds: speed_report.Rounds = [{} for _ in range(given.rounds)]
    for deployment in DEPLOYMENTS:
        if cases := {case: name for case, name in names.items() if case.load.deployment == deployment}:
            for merged, found in zip(rounds, run_deployment(given, folder, deployment, cases), strict=True):
                merged |= found
    return rounds


def measure(given: argparse.Namespace, folder: str) -> None:
    plan = select(given)
    # A case that two loads share is run once, under the name of the first.
    names: dict[Case, str] = {}
    for name, cases in plan.items():
        names |= {case: name for case in cases if case not in names}
    setup = describe(given, folder, {case.system for case in names})
    print(json.dumps(setup))
    rounds = run_rounds(given, folder, names)
    speed_report.show(plan, rounds)
    if given.json:
        runs = [
            {"load": names[case], "system": case.system, "rounds": [found[case] for found in rounds]} for case in names
        ]
        report.save(setup | {"runs": runs}, given.json)
