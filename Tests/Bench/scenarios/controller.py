"""Measures the time from a kill or pause of the embedded controller's node until another controller responds."""

import options
import report
from harness.embedded import EmbeddedCluster
from probe import Probe
from servers import Store


def add_options(parser):
    options.number(parser, "--rounds", 3)
    options.number(parser, "--partitions", 64)


def measure(given, folder):
    seconds = {"kill": [], "pause": []}
    with Store(f"{folder}/kv", partitions=given.partitions, cluster_type=EmbeddedCluster).running() as store:
        for fault, found in seconds.items():
            for _ in range(given.rounds):
                server = store.member(store.cluster.await_active())
                probe = Probe(store).inject(getattr(server, fault))
                found.append(probe.seconds_until(store.cluster.await_active, "another controller"))
                server.resume()
                store.start()
    report.show(["fault", "takeover s"], [[fault, report.spread(found)] for fault, found in seconds.items()])
