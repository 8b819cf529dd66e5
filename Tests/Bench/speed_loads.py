"""The loads of the speed scenario, and the runs that each of them needs."""

from collections.abc import Collection, Iterable
from typing import NamedTuple

from generator import CLIENTS

KV, BASELINE, BASELINE_CLIENT = "kv", "baseline", "baseline-client"
ETCD, REDIS, VALKEY = PEERS = ("etcd", "redis", "valkey")
SYSTEMS = (BASELINE, KV, BASELINE_CLIENT, *PEERS)
"""In the order of a round, which has kv next to the systems that it is compared with."""

BATCH, PYTHON, SWIFT = "http-batch", "python", "swift"
PLAIN, TLS, FAR = DEPLOYMENTS = ("plain", "tls", "far")
"""Each deployment has its own clusters."""
WAITS = {REDIS: "resp-wait", VALKEY: "resp-waitaof"}


class Load(NamedTuple):
    protocol: str
    what: str
    clients: int = CLIENTS
    depth: int = 1
    deployment: str = PLAIN
    to_leader: bool = True


class Case(NamedTuple):
    system: str
    load: Load


LOADS = {
    "put": Load("http", "put"),
    "batch-put": Load(BATCH, "put"),
    "get": Load("http", "get"),
    "batch-get": Load(BATCH, "get"),
    "any-put": Load("http", "put", to_leader=False),
    "any-get": Load("http", "get", to_leader=False),
    "resp-set": Load("resp", "put"),
    "resp-pipeline": Load("resp", "put", depth=16),
    "resp-get": Load("resp", "get"),
    "one-put": Load("http", "put", clients=1),
    "one-get": Load("http", "get", clients=1),
    "one-set": Load("resp", "put", clients=1),
    "python-put": Load(PYTHON, "put"),
    "python-get": Load(PYTHON, "get"),
    "swift-put": Load(SWIFT, "put"),
    "swift-get": Load(SWIFT, "get"),
    "tls-put": Load("http", "put", deployment=TLS),
    "tls-get": Load("http", "get", deployment=TLS),
    "far-put": Load("http", "put", deployment=FAR),
    "far-get": Load("http", "get", deployment=FAR),
}


def case(system: str, load: Load) -> Case | None:
    """The system's equivalent of one of kvstore's loads, if it has one."""
    if system == ETCD:
        fastest = load._replace(protocol="grpc-multiplexed", to_leader=True)
        return Case(system, fastest) if load.protocol.startswith("http") else None
    # Without other traffic, a WAITAOF can wait a second for the replicas' next periodic acknowledgement.
    if system == VALKEY and load.clients == 1:
        return None
    if system in WAITS:
        protocol = WAITS[system] if load.what == "put" else "resp"
        return Case(system, load._replace(protocol=protocol)) if load.protocol == "resp" else None
    return None if system == BASELINE_CLIENT and load.protocol not in (PYTHON, SWIFT) else Case(system, load)


def plan(loads: Iterable[str], systems: Collection[str]) -> dict[str, list[Case]]:
    """The cases of each load. Plain and batched loads share their etcd case."""
    ordered = [system for system in SYSTEMS if system in systems]
    return {name: [found for system in ordered if (found := case(system, LOADS[name]))] for name in loads}
