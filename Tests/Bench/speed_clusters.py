"""Creates the clusters that the speed scenario compares."""

import argparse
import tempfile

import redis_systems
import secured
from etcd import Etcd
from harness.configuration import CONTROLLER
from harness.redis_servers import RedisCluster
from servers import Cluster, Store
from speed_loads import BASELINE, CLUSTERS, ETCD, PLAIN, TLS, VALKEY


def create(given: argparse.Namespace, parent: str, system: str, group: str) -> Cluster:
    """A cluster that has not started, in a new directory."""
    folder = tempfile.mkdtemp(prefix=f"{system}-{group}-", dir=parent)
    if system == VALKEY:
        return redis_systems.DurableValkey(folder, given.valkey)
    if CLUSTERS.get(system, system) == ETCD:
        return secured.SecuredEtcd(given.etcd, folder) if group == TLS else Etcd(given.etcd, folder)
    node = {} if given.http_threads is None else {"http_threads": given.http_threads}
    options = {"partitions": given.partitions, "binary": given.baseline if system == BASELINE else None}
    options["extra"] = lambda name: {} if name == CONTROLLER else node
    if group == PLAIN:
        options |= {"settings": redis_systems.SETTINGS, "cluster_type": RedisCluster}
    return (secured.SecuredStore if group == TLS else Store)(folder, given.backend, **options)
