"""Prints the table of docs/performance.md: three nodes against etcd and Valkey, in alternating rounds.

--loads takes rows and groups. One wrong response, lost event or missing key fails the run.

bulk: the seconds until `kv` or `etcdctl` exits, with --bulk-keys values of --value-bytes
  import                  loads the keys for the other rows; etcd has no equivalent
  count, list, export     count the keys, print them, and print them with their values
  save, delete, restore   save a snapshot, delete the prefix, and restore into a new cluster
plain: 64 clients, each with one request for a 100-byte value in flight
  put, get                at the key's leader
  any-put, any-get        spread over kv's nodes, which forward two thirds of the requests
  batch-put, batch-get    combined into at most two concurrent requests per node
  one-put, one-get        one client
  list-tagged, -untagged  16 clients list the 10 keys of one of 1,000 prefixes, with or without a hash tag
  lock                    handovers of a lock with 20 waiters
  resp-set, resp-get      Redis commands
  resp-pipeline           pipelines of 16 SETs; latency is per pipeline
tls: with mutual TLS between the nodes, and TLS and a token for each request
  tls-put, tls-get, tls-any-get
watchers: all on one node
  idle-watchers           the servers' CPU use with --idle-watchers of one prefix, for three times --seconds
  watcher-memory          the growth of the servers' private memory with --watchers of one prefix
  reconnect-prefix, -keys the time from a kill of the node until --watchers of one prefix, or of one key each, have
                          resumed on the other nodes and seen a new value

systems, besides kv (KV_EXECUTABLE or a new build):
  etcd           three members, over one multiplexed gRPC connection to the leader
  etcd-separate  the same with a connection for each watcher, waiter or listing client, as kv has
  valkey         `appendfsync always` and two replicas; `WAITAOF 1 1 0` follows each SET or pipeline
  baseline       the binary of --baseline
  kv-general     kv, with a header that keeps puts and gets off the HTTP fast path; only if --systems names it

Installs Debian's etcd, libnghttp2 and OpenSSL if they are needed and missing. Valkey is skipped if it is not installed.
Use release builds and an otherwise idle machine. docs/maintainers/measurements.md explains the other columns."""

import argparse
import json
import os
import shutil

import machine
import options
import report
import speed_bulk
import speed_loads
import speed_rates
import speed_report
import speed_watchers
from generator import Result
from harness.processes import output
from machine import BenchError
from servers import kv_binary
from speed_loads import BASELINE, BULK, CLUSTERS, ETCD, GROUPS, KV, LOADS, PEERS, SYSTEMS, TLS, VALKEY, WATCHERS, Case

SETTINGS = ("backend", "partitions", "http_threads", "seconds", "keys", "bulk_keys", "value_bytes", "watchers")
SETTINGS += ("idle_watchers",)


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--loads", nargs="+", choices=[*GROUPS, *LOADS], default=GROUPS, metavar="LOAD", help="(all)")
    parser.add_argument("--systems", nargs="+", choices=SYSTEMS, default=PEERS, help="(etcd in both modes, and valkey)")
    parser.add_argument("--baseline", metavar="OLD_KV", type=os.path.abspath, help="a kv binary to compare with")
    parser.add_argument("--etcd", metavar="BINARY", help="with etcdctl and etcdutl next to it (etcd from PATH)")
    parser.add_argument("--valkey", metavar="BINARY", help="(valkey-server from PATH)")
    options.backend(parser)
    options.number(parser, "--partitions", 64)
    parser.add_argument("--http-threads", type=int, choices=range(65), metavar="0-64", help="(the node's default)")
    options.number(parser, "--rounds", 5)
    options.number(parser, "--seconds", 1.0, "per run, after a warm-up of a fifth of that", minimum=0.1)
    options.number(parser, "--keys", 100_000, "for puts and gets")
    options.number(parser, "--bulk-keys", 300_000)
    options.number(parser, "--value-bytes", 100, "in the bulk rows")
    options.number(parser, "--watchers", 10_000)
    options.number(parser, "--idle-watchers", 1_000)
    parser.add_argument("--json", metavar="FILE", help="also write every run's result to this file")
    options.folder(parser)


def check(given: argparse.Namespace) -> str | None:
    if BASELINE in given.systems and given.baseline is None:
        return "--systems baseline needs --baseline"
    for system in (BASELINE, ETCD, VALKEY):
        if (path := getattr(given, system)) and shutil.which(path) is None:
            return f"--{system}: {path} is not an executable"
    return "--keys must be at most 1,000,000" if given.keys > 1_000_000 else None


def select(given: argparse.Namespace) -> list[Case]:
    """The cases to run. Installs what they need, and sets the peers' options to absolute paths."""
    cases = speed_loads.plan(given.loads, {KV, *given.systems, *[BASELINE] * bool(given.baseline)})
    etcd_groups = {LOADS[case.row].group for case in cases if CLUSTERS.get(case.system, case.system) == ETCD}
    missing = ["libnghttp2-dev"] if etcd_groups - {BULK} and not machine.has_library("libnghttp2") else []
    if etcd_groups and not given.etcd:
        missing += ["etcd-server"] * (not shutil.which("etcd")) + ["etcd-client"] * (not shutil.which("etcdctl"))
    if any(LOADS[case.row].group == TLS for case in cases):
        missing += ["libssl-dev"] * (not machine.has_library("openssl")) + ["openssl"] * (not shutil.which("openssl"))
    machine.install(missing)
    for system, program in ((ETCD, "etcd"), (VALKEY, "valkey-server")):
        path = shutil.which(getattr(given, system) or program)
        setattr(given, system, path and os.path.abspath(path))
    if BULK in etcd_groups and not shutil.which(tool := speed_bulk.etcd_tool(given.etcd, "etcdctl")):
        raise BenchError(f"the bulk rows need {tool}")
    if not given.valkey and VALKEY in speed_loads.systems_of(cases):
        print("Skipping valkey: valkey-server is not on PATH. Install it, or pass --valkey BINARY.")
        return [case for case in cases if case.system != VALKEY]
    return cases


def describe(given: argparse.Namespace, folder: str, cases: list[Case]) -> Result:
    commands = {KV: [kv_binary(), "version"], BASELINE: [given.baseline, "version"]}
    commands |= {system: [getattr(given, system), "--version"] for system in (ETCD, VALKEY)}
    used = {CLUSTERS.get(case.system, case.system) for case in cases}
    versions = {system: output(command).splitlines()[0] for system, command in commands.items() if system in used}
    found = machine.describe(folder)
    if found["file_system"] in ("tmpfs", "ramfs"):
        raise BenchError(f"{folder} is in memory, where syncs are free; choose another directory with --folder")
    return {"machine": found, "versions": versions, "settings": {name: getattr(given, name) for name in SETTINGS}}


def measure(given: argparse.Namespace, folder: str) -> None:
    cases = select(given)
    setup = describe(given, folder, cases)
    print(json.dumps(setup))
    rounds: speed_loads.Rounds = [{} for _ in range(given.rounds)]
    try:
        # One group at a time, because no ratio spans two of them, and idle clusters take CPU time.
        for group in GROUPS:
            if selected := [case for case in cases if LOADS[case.row].group == group]:
                part = {BULK: speed_bulk, WATCHERS: speed_watchers}.get(group, speed_rates)
                for merged, found in zip(rounds, part.measure(given, folder, selected), strict=True):
                    merged |= found
    finally:
        # A failure must not cost the groups that have finished.
        if finished := [case for case in cases if case in rounds[0]]:
            speed_report.show(finished, rounds)
            if given.json:
                runs = [case._asdict() | {"rounds": [found[case] for found in rounds]} for case in finished]
                report.save(setup | {"runs": runs}, given.json)
