"""Measures the embedded controller with default timeouts.

takeover   time from a kill or pause of the controller's node until another controller responds, and until the
           node's partitions are re-replicated; the latter also with a separate controller
restart    failed requests during `kv controller retire` and a rolling restart
puts       put throughput relative to a separate controller, in alternating runs
"""

import tempfile
import time

import load
import options
import report
from harness import processes
from harness.cluster import Cluster
from harness.embedded import EmbeddedCluster, Traffic
from harness.program import say
from machine import BenchError
from probe import Probe
from servers import Store

KINDS = (EmbeddedCluster, Cluster)
COMPARED = ["", "embedded", "separate", "ratio"]


def add_options(parser):
    parser.add_argument("parts", nargs="+", choices=PARTS)
    options.number(parser, "--rounds", 3)
    options.number(parser, "--seconds", 5, minimum=0)
    options.number(parser, "--partitions", 64)
    options.number(parser, "--keys", 20_000, minimum=0)
    options.folder(parser, tempfile.gettempdir())


def started(given, folder, kind, nodes=3, **more):
    return Store(f"{folder}/kv", nodes=nodes, partitions=given.partitions, cluster_type=kind, **more).running()


def takeover(given, folder):
    seconds = {"kill": [], "pause": []}
    with started(given, folder, EmbeddedCluster) as store:
        for fault, found in seconds.items():
            for _ in range(given.rounds):
                server = store.member(store.cluster.await_active())
                probe = Probe(store).inject(getattr(server, fault))
                found.append(probe.seconds_until(store.cluster.await_active, "another controller"))
                server.resume()
                store.start()
    report.show(["fault", "takeover s"], [[fault, report.spread(found)] for fault, found in seconds.items()])
    times = ([healing(given, folder, kind)] for kind in KINDS)
    report.show(COMPARED, [["re-replication s", *report.compared(*times, "{:.1f}".format)]])


def healing(given, folder, kind):
    with started(given, folder, kind, 4) as store:
        store.load(given.keys)
        victim = store.ask("/health").get("active", "worker1")
        probe = Probe(store).inject(store.member(victim).kill)
        return probe.seconds_until(lambda: store.has_replaced(victim), "re-replication", 600, interval=0.05)


def restart(given, folder):
    def row(step, traffic):
        for failure in traffic.failures[:5]:
            say(f"{step}: {failure}")
        return step, traffic.requests, len(traffic.failures), len(traffic.lost())

    def steps(cluster):
        with Traffic(cluster) as traffic:
            cluster.kv("controller", "retire").check_returncode()
            cluster.embed()
            time.sleep(given.seconds)
        yield row("switch-over", traffic)
        with Traffic(cluster) as traffic:
            for name in cluster.nodes * given.rounds:
                processes.shut_down([cluster.servers[name]])
                cluster.start()
        yield row("rolling restart", traffic)

    with started(given, folder, EmbeddedCluster, separate=True) as store:
        report.show(["step", "requests", "failed", "keys lost"], steps(store.cluster))


def puts(given, folder):
    def rate(kind):
        with started(given, folder, kind) as store:
            plan = {"records": given.keys, "seconds": given.seconds, "warm_up": 1, "connections": 63}
            result = load.bench(store.ports, mix="put", distribution="uniform", no_load=True, **plan)
        if result["failed"]:
            raise BenchError(f"puts failed: {result['failed']}")
        return result["per_second"]

    pairs = [[rate(kind) for kind in KINDS] for _ in range(given.rounds)]
    report.show(COMPARED, [["puts/s", *report.compared(*zip(*pairs, strict=True))]])


PARTS = {"takeover": takeover, "restart": restart, "puts": puts}


def measure(given, folder):
    for name in given.parts:
        PARTS[name](given, folder)
