"""Starts the speed scenario's clusters, and runs one load on one of them."""

import argparse
import contextlib
import functools
import json
import os
import sys
import time
from collections.abc import Collection, Iterator
from statistics import median

import client_tasks
import client_threads
import generator
import redis_systems
import secured
from etcd import Etcd
from generator import Result
from harness import resp
from harness.configuration import CONTROLLER, node_names
from harness.http import JSON, request
from harness.ports import LOOPBACK, host_port
from harness.processes import output
from harness.program import ROOT, say
from machine import BenchError, cpu_seconds
from redis_load import VALUE, checked, fill
from relay import Relay
from servers import Cluster, Store, key_name
from speed_loads import BASELINE, BASELINE_CLIENT, BATCH, ETCD, FAR, KV, PLAIN, PYTHON, REDIS, SWIFT, TLS, VALKEY, Case

LIBRARY = "Sources/Clients/Python"
WARM_UP_SHARE = 0.2
LIBRARY_WARM_UP = 0.5
"""Extra seconds, in which a client library starts its threads and opens its connections."""


def python_library(source: str, folder: str) -> str:
    """The directory that has the `kvstore` package of `source`, which is a directory or a Git revision."""
    if not os.path.isdir(source):
        archive = f"{folder}/client.tar"
        output(["git", "archive", "--output", archive, "--end-of-options", source, LIBRARY], cwd=ROOT)
        output(["tar", "-xf", archive], cwd=folder)
        source = folder
    for path in (source, f"{source}/{LIBRARY}"):
        if os.path.isfile(f"{path}/kvstore/__init__.py"):
            return os.path.abspath(path)
    raise BenchError(f"{source} does not contain the Python client")


def master(cluster: Cluster) -> tuple[str, int]:
    """The address that executes Redis commands without forwarding them."""
    if isinstance(cluster, Store):
        return LOOPBACK, cluster.cluster.redis(cluster.cluster.leader())[1]
    return LOOPBACK, cluster.ports[0]


def await_synced_replicas(valkey: Cluster) -> None:
    """Valkey's replicas report their first sync seconds after they come online."""
    with resp.Connection(master(valkey)) as connection:
        checked(connection.call("SET", key_name(0), VALUE))
        checked(connection.call("WAITAOF", 1, len(valkey.servers) - 1, 0))


def streams_batches(cluster: Cluster) -> bool:
    """Older releases reject the `stream` parameter."""
    body = json.dumps({"operations": [{"op": "get", "key": key_name(0)}]}).encode()
    _, _, response = request((LOOPBACK, cluster.ports[0]), "POST", "/batch?stream=true", JSON, body)
    return b"unknown_parameter" not in response


class Systems(contextlib.ExitStack):
    """One deployment's clusters. They stay up until the context exits, so that runs can be short and close together."""

    def __init__(self, given: argparse.Namespace, folder: str, deployment: str = PLAIN) -> None:
        super().__init__()
        self.given, self.folder, self.deployment = given, folder, deployment
        self.relays: dict[str, Relay] = {}
        self.clusters: dict[str, Cluster] = {}
        self.unstreamed: set[str] = set()
        self.library = self.old_library = f"{ROOT}/{LIBRARY}"
        if given.baseline_client:
            self.old_library = python_library(given.baseline_client, folder)

    def start(self, cases: Collection[Case]) -> None:
        """Starts the clusters that the cases need, and stores the keys through each interface that they use."""
        for system in dict.fromkeys(case.system for case in cases if case.system != BASELINE_CLIENT):
            name = system if self.deployment == PLAIN else f"{system}-{self.deployment}"
            say(f"starting {name}")
            running = {PLAIN: self.plain, TLS: self.with_tls, FAR: self.far}[self.deployment]
            cluster = self.clusters[system] = self.enter_context(running(system, f"{self.folder}/{name}"))
            cluster.name = name
            with secured.access(cluster.credentials):
                self.prepare(system, {case.load.protocol for case in cases if case.system == system})

    def prepare(self, system: str, protocols: set[str]) -> None:
        cluster, uses_resp = self.clusters[system], {protocol.startswith("resp") for protocol in protocols}
        if False in uses_resp:
            cluster.load(self.given.keys)
        if True in uses_resp:
            fill(master(cluster), ("MSET",), self.given.keys, lambda number: (key_name(number), VALUE))
        if system == VALKEY:
            await_synced_replicas(cluster)
        cluster.drain()
        if cluster.credentials:
            secured.check_requires_token(cluster)
        if BATCH in protocols and not streams_batches(cluster):
            print(f"{system} does not support streamed batches, so it gets plain /batch requests.")
            self.unstreamed.add(system)

    def binary(self, system: str) -> str | None:
        return self.given.baseline if system == BASELINE else None

    def plain(self, system: str, folder: str) -> contextlib.AbstractContextManager[Cluster]:
        given = self.given
        if system == ETCD:
            return Etcd(given.etcd, folder).running()
        if system == REDIS:
            return redis_systems.DurableRedis(folder, given.redis).running()
        if system == VALKEY:
            return redis_systems.DurableRedis(folder, given.valkey, replicas=2).running()
        return redis_systems.store(self.folder, given.backend, self.binary(system), system)

    def with_tls(self, system: str, folder: str) -> contextlib.AbstractContextManager[Cluster]:
        if system != ETCD:
            return secured.SecuredStore(folder, self.given.backend, self.binary(system)).running()
        etcd = secured.SecuredEtcd(self.given.etcd, folder)
        if not etcd.has_separate_http:
            print(
                f"This etcd lacks --{secured.SEPARATE_HTTP}, so it serves gRPC over TLS through its slower HTTP "
                "server. For its best TLS results, pass a newer release with --etcd."
            )
        return etcd.running()

    @contextlib.contextmanager
    def far(self, system: str, folder: str) -> Iterator[Cluster]:
        relay = self.relays[system] = Relay(f"{folder}-relay")
        if system == ETCD:
            cluster = Etcd(self.given.etcd, folder)
            cluster.advertise(relay.addresses)
            peers = cluster.peers
        else:
            advertised = zip(node_names(3), relay.addresses, strict=True)
            extra = {CONTROLLER: {}} | {name: {"peer_advertise": host_port(address)} for name, address in advertised}
            cluster = Store(folder, self.given.backend, binary=self.binary(system), extra=extra.get)
            peers = cluster.cluster.peers.values()
        with relay.running(peers):
            added = median(relay.added_micros() for _ in range(100))
            print(f"Without load, the relay adds {added / 1_000:.2f} ms to a round trip between {system}'s nodes.")
            with cluster.running():
                yield cluster

    def run(self, case: Case, seconds: float) -> Result:
        cluster = self.clusters[KV if case.system == BASELINE_CLIENT else case.system]
        for other in self.clusters.values():
            other.check()
        with secured.access(cluster.credentials):
            return self.measure(cluster, case, seconds)

    def measure(self, cluster: Cluster, case: Case, seconds: float) -> Result:
        cluster.await_healthy()
        leaders, relay = self.leaders(cluster, case), self.relays.get(case.system)
        load = functools.partial(self.generate, cluster, case, seconds, *leaders)
        if relay:
            relay.check_used_by(cluster.pids)
            load = functools.partial(relay.observe, load)
        # Idle clusters are measured rather than paused, because a pause causes elections.
        idle = [pid for other in self.clusters.values() if other is not cluster for pid in other.pids]
        began, idle_before = time.monotonic(), cpu_seconds(idle)
        result = generator.with_cpu_time(cluster, load)
        result["idle_cores"] = (cpu_seconds(idle) - idle_before) / (time.monotonic() - began)
        if self.leaders(cluster, case) != leaders:
            raise BenchError(f"{cluster.name}: a leader changed during a run; repeat it on an idle machine")
        return result

    def leaders(self, cluster: Cluster, case: Case) -> tuple[list[int], bytes]:
        """The ports and the routes that take each request directly to its leader."""
        if isinstance(cluster, Store | Etcd) and not case.load.protocol.startswith("resp"):
            return cluster.grpc_ports if case.system == ETCD else cluster.ports, cluster.routes(self.given.keys)
        return [master(cluster)[1]], b""

    def generate(self, cluster: Cluster, case: Case, seconds: float, ports: list[int], routes: bytes) -> Result:
        protocol, what, clients, depth, _, to_leader = case.load
        routes = routes if to_leader else b""
        plan = {"what": what, "keys": self.given.keys, "seconds": seconds, "warm_up": seconds * WARM_UP_SHARE}
        if protocol == BATCH and case.system in self.unstreamed:
            protocol = "http-batch-unstreamed"
        if protocol not in (PYTHON, SWIFT):
            plan |= {"protocol": protocol, "clients": clients, "depth": depth, "ports": ports, "routes": routes}
            return generator.generate(cluster, **plan)
        plan["warm_up"] += LIBRARY_WARM_UP
        plan["addresses"] = [host_port((LOOPBACK, port)) for port in ports]
        if protocol == SWIFT:
            driver = client_tasks.default_driver() if case.system == KV else self.given.baseline_driver
            return client_tasks.measure(driver, tasks=clients, **plan)
        library = self.library if case.system == KV else self.old_library
        plan |= {"library": library, "threads": clients}
        return json.loads(output([sys.executable, client_threads.__file__, json.dumps(plan)], timeout=2 * seconds + 60))
