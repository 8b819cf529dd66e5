"""The rows of the speed scenario's table, and the systems that each of them is measured on."""

from collections.abc import Collection, Iterable
from typing import NamedTuple

from generator import CLIENTS, Result

KV, BASELINE, GENERAL = "kv", "baseline", "kv-general"
ETCD, ETCD_SEPARATE, VALKEY = PEERS = ("etcd", "etcd-separate", "valkey")
SYSTEMS = (BASELINE, GENERAL, KV, *PEERS)
"""In the order of a round, which has kv next to the systems that it is compared with."""
CLUSTERS = {GENERAL: KV, ETCD_SEPARATE: ETCD}
"""The systems that are only another way to call a cluster."""

BULK, PLAIN, TLS, WATCHERS = GROUPS = ("bulk", "plain", "tls", "watchers")
"""Each group has its own clusters."""


class Load(NamedTuple):
    group: str
    unit: str = "ops/s"
    protocol: str = ""
    what: str = ""
    clients: int = CLIENTS
    depth: int = 1
    to_leader: bool = True


class Case(NamedTuple):
    row: str
    system: str


Rounds = list[dict[Case, Result]]
"""Each result has the row's `value`, in its unit."""

LOADS = {
    **{name: Load(BULK, "s") for name in ("import", "count", "list", "export", "save", "delete", "restore")},
    "put": Load(PLAIN, protocol="http", what="put"),
    "any-put": Load(PLAIN, protocol="http", what="put", to_leader=False),
    "batch-put": Load(PLAIN, protocol="http-batch", what="put"),
    "one-put": Load(PLAIN, protocol="http", what="put", clients=1),
    "get": Load(PLAIN, protocol="http", what="get"),
    "any-get": Load(PLAIN, protocol="http", what="get", to_leader=False),
    "batch-get": Load(PLAIN, protocol="http-batch", what="get"),
    "one-get": Load(PLAIN, protocol="http", what="get", clients=1),
    "list-tagged": Load(PLAIN, protocol="list", what="{t###}/"),
    "list-untagged": Load(PLAIN, protocol="list", what="u###/"),
    "lock": Load(PLAIN, protocol="lock", clients=20),
    "resp-set": Load(PLAIN, protocol="resp", what="put"),
    "resp-pipeline": Load(PLAIN, protocol="resp", what="put", depth=16),
    "resp-get": Load(PLAIN, protocol="resp", what="get"),
    "tls-put": Load(TLS, protocol="http", what="put"),
    "tls-get": Load(TLS, protocol="http", what="get"),
    "tls-any-get": Load(TLS, protocol="http", what="get", to_leader=False),
    "idle-watchers": Load(WATCHERS, "% of a core", what="prefix"),
    "watcher-memory": Load(WATCHERS, "KiB each", what="prefix"),
    "reconnect-prefix": Load(WATCHERS, "s", what="prefix"),
    "reconnect-keys": Load(WATCHERS, "s", what="keys"),
}


def has_equivalent(system: str, row: str) -> bool:
    load = LOADS[row]
    return {
        GENERAL: load.protocol == "http",
        ETCD: load.protocol != "resp" and row != "import",
        ETCD_SEPARATE: load.group == WATCHERS or load.protocol in ("list", "lock"),
        VALKEY: load.protocol == "resp",
    }.get(system, True)


def plan(selection: Collection[str], systems: Collection[str]) -> list[Case]:
    """The cases of the selected rows and groups, in the order of the table."""
    rows = [row for row, load in LOADS.items() if row in selection or load.group in selection]
    return [
        Case(row, system) for row in rows for system in SYSTEMS if system in systems and has_equivalent(system, row)
    ]


def systems_of(cases: Iterable[Case]) -> list[str]:
    found = {case.system for case in cases}
    return [system for system in SYSTEMS if system in found]


def coordination_protocol(system: str) -> str:
    return {ETCD: "grpc-multiplexed", ETCD_SEPARATE: "grpc"}.get(system, "http")
