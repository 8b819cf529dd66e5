"""The speed scenario's bulk rows: the time until `kv` or `etcdctl` exits. Each round has new clusters."""

import argparse
import json
import mmap
import os
import pathlib
import re
import resource
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import generator
import speed_clusters
from etcd import Etcd
from generator import Result
from harness.processes import end, inherited, output, spawn
from harness.program import say
from machine import BenchError, PeakMemory
from probe import Probe
from rounds import alternate
from servers import Cluster, Store, random_value
from speed_loads import BULK, Case, Rounds, systems_of

PREFIX = "bulk/"
DIRECTORIES = 1_000
COMMANDS = {
    "count": (["count", PREFIX], ["get", "--prefix", PREFIX, "--count-only", "--write-out=fields"]),
    "list": (["ls", PREFIX], ["get", "--prefix", PREFIX, "--keys-only"]),
    "export": (["export"], ["get", "--prefix", "", "--write-out=json"]),
    "save": (["snapshot", "save", "--force", "snapshot"], ["snapshot", "save", "snapshot"]),
    "delete": (["del", "--prefix", PREFIX], ["del", "--prefix", PREFIX]),
    "import": (["import", "records.jsonl"], []),
    "restore": (["snapshot", "restore", "snapshot"], []),
}
"""The arguments of kv and of etcdctl."""
PRINTED_PER_KEY = {"list": PREFIX.encode(), "export": b'"key":'}


def key(number: int) -> str:
    return f"{PREFIX}{number % DIRECTORIES}/{number}"


def etcd_tool(etcd: str, name: str) -> str:
    return str(pathlib.Path(etcd).with_name(name))


def check_printed(path: pathlib.Path, row: str, keys: int) -> None:
    """A command that skipped keys would seem fast."""
    with path.open("rb") as file:
        if not path.stat().st_size:
            raise BenchError(f"{row} printed nothing")
        text = mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ)
    with text:
        # etcdctl prints the count as the last of several fields.
        found = int(text[:].split()[-1]) if row == "count" else sum(1 for _ in re.finditer(PRINTED_PER_KEY[row], text))
    if found != keys:
        raise BenchError(f"{row} found {found:,} keys instead of {keys:,}")


class Turn:
    """One system's part of a round. The commands run in `folder`."""

    def __init__(self, given: argparse.Namespace, folder: str, system: str) -> None:
        self.given, self.folder, self.system = given, folder, system
        self.printed = pathlib.Path(folder, "printed")

    def execute(self, cluster: Cluster, row: str) -> Result:
        ours, theirs = COMMANDS[row]
        if isinstance(cluster, Etcd):
            endpoint = f"--endpoints=127.0.0.1:{cluster.leader_port()}"
            command = [etcd_tool(self.given.etcd, "etcdctl"), endpoint, "--command-timeout=1h", *theirs]
        else:
            command = [cluster.cluster.executable, "--url", cluster.cluster.url(cluster.members[0].name), *ours]
        with self.printed.open("wb") as file:
            before, began = resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic()
            streams = {"stdin": subprocess.DEVNULL, "stdout": file, "stderr": subprocess.PIPE}
            process = spawn(command, cwd=self.folder, env=inherited(), text=True, **streams)
            with PeakMemory([process.pid, *(member.pid for member in cluster.members)]) as peaks:
                _, errors = process.communicate()
                seconds, after = time.monotonic() - began, resource.getrusage(resource.RUSAGE_CHILDREN)
        end(process)
        if process.returncode != 0:
            raise BenchError(f"{' '.join(command)} exited with status {process.returncode}: {errors[-1_000:]}")
        used = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
        found = {"value": seconds, "requests": self.given.bulk_keys, "cpu_seconds": used}
        # A short command can exit before the first sample.
        if peak := peaks.pop(process.pid):
            found["client_peak_bytes"] = peak
        return found | {"node_peak_bytes": max(peaks.values())}

    def expect_keys(self, cluster: Cluster, keys: int) -> None:
        self.execute(cluster, "count")
        check_printed(self.printed, "count", keys)

    def timed(self, cluster: Cluster, row: str) -> Result:
        # Keeps the writeback of the previous command out of this one.
        os.sync()
        result = generator.with_cpu_time(cluster, lambda: self.execute(cluster, row))
        if row in ("count", *PRINTED_PER_KEY):
            check_printed(self.printed, row, self.given.bulk_keys)
        elif row != "save":
            self.expect_keys(cluster, 0 if row == "delete" else self.given.bulk_keys)
        return result

    def restore_etcd(self, etcd: Etcd) -> Result:
        """etcd restores offline, so its time ends when its members have started. They restore concurrently."""
        tool = etcd_tool(self.given.etcd, "etcdutl")
        # etcd 3.4 has no etcdutl.
        tool = tool if os.path.exists(tool) else etcd_tool(self.given.etcd, "etcdctl")
        names = ("name", "data-dir", "initial-cluster", "initial-advertise-peer-urls")
        members = [[f"--{name}={etcd.options(server)[name]}" for name in names] for server in etcd.servers]

        def restore(member: list[str]) -> None:
            output([tool, "snapshot", "restore", "snapshot", *member], cwd=self.folder)

        os.sync()
        probe = Probe(etcd)
        with ThreadPoolExecutor(len(members)) as pool:
            list(pool.map(restore, members))
        for server in etcd.servers:
            server.start()
        seconds = probe.seconds_until(lambda: etcd.find_problem() is None, "the restored members", 600)
        with etcd.running():
            self.expect_keys(etcd, self.given.bulk_keys)
        return {"value": seconds}

    def results(self, rows: list[str]) -> Iterator[tuple[str, Result]]:
        """Also has the rows that others depend on."""
        with speed_clusters.create(self.given, self.folder, self.system, BULK).running() as cluster:
            if isinstance(cluster, Store):
                yield "import", self.timed(cluster, "import")
            else:
                cluster.load(self.given.bulk_keys, self.given.value_bytes, key)
                cluster.drain()
            for row in ("count", "list", "export", "save", "delete"):
                if row in rows or (row == "save" and "restore" in rows):
                    yield row, self.timed(cluster, row)
        if "restore" not in rows:
            return
        cluster = speed_clusters.create(self.given, self.folder, self.system, BULK)
        if isinstance(cluster, Etcd):
            yield "restore", self.restore_etcd(cluster)
        else:
            with cluster.running():
                yield "restore", self.timed(cluster, "restore")


def write_records(given: argparse.Namespace, folder: str) -> None:
    with open(f"{folder}/records.jsonl", "w") as file:
        for number in range(given.bulk_keys):
            print(json.dumps({"key": key(number), "value": random_value(given.value_bytes)}), file=file)


def measure(given: argparse.Namespace, folder: str, cases: list[Case]) -> Rounds:
    def turn(system: str) -> dict[Case, Result]:
        found, rows = {}, [case.row for case in cases if case.system == system]
        for row, result in Turn(given, folder, system).results(rows):
            say(f"{row}, {system}: {result['value']:.2f} s")
            if row in rows:
                found[Case(row, system)] = result
        return found

    write_records(given, folder)
    rounds = alternate(systems_of(cases), given.rounds, turn)
    return [{case: found[case.system][case] for case in cases} for found in rounds]
