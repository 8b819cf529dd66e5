"""Every row of SCENARIOS runs against every client."""

import dataclasses
import itertools
import os
import tempfile
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

from drivers import CLI, DRIVERS, JavaScript, background
from harness.cluster import Cluster
from harness.http import request
from harness.ports import host_port
from harness.program import executable
from harness.relay import FaultyRelay
from harness.waiting import eventually

NODES = ("worker1", "worker2", "worker3")
PUBLIC = tuple(f"{name}.public" for name in NODES)
CONTROLLER = ("controller",)
EVERY = (*NODES, *CONTROLLER)
TIMEOUT = float(os.environ.get("FAILOVER_TIMEOUT", "5"))
"""The clients' timeout in seconds. The default allows for a busy machine; an idle one can use much less."""


@dataclasses.dataclass
class Scenario:
    given: tuple
    faults: dict
    """By address: a fault of `FaultyRelay`, or `foreign` for another cluster. worker1 is the leader of the keys."""
    outcome: str = "ok"
    is_warm: bool = False
    """Whether the clients have used the cluster before the fault."""
    idles: bool = False
    """Whether they then pause and start with a write. Otherwise they start with a read."""
    discover: bool = True
    isolates: bool = False
    """Whether worker1 loses its peers."""
    via: str | None = None
    """The address at which the libraries' writes must arrive."""


def leader(fault):
    return dict.fromkeys(("worker1", "worker1.public"), fault)


def each(names, fault):
    return dict.fromkeys(names, fault)


SCENARIOS = {
    "healthy": Scenario(CONTROLLER, {}, via="worker1"),
    "no_discovery": Scenario(CONTROLLER, {}, discover=False, via="controller"),
    **{f"leader_{fault}": Scenario(NODES, leader(fault)) for fault in ("refuse", "drop", "hang", "close")},
    "leader_hangs_before_a_read": Scenario(EVERY, leader("hang"), is_warm=True),
    "leader_drops_before_a_write": Scenario(EVERY, leader("drop"), is_warm=True, idles=True),
    "leader_without_peers": Scenario(NODES, {}, is_warm=True, isolates=True),
    "leader_without_peers_via_controller": Scenario(CONTROLLER, {}, is_warm=True, idles=True, isolates=True),
    "controller_hangs": Scenario(CONTROLLER + NODES, {"controller": "hang"}),
    "only_the_last_address_works": Scenario(CONTROLLER + NODES, {"controller": "drop"} | each(NODES[:2], "hang")),
    "controller_cannot_reach_a_node": Scenario(CONTROLLER, {"worker1.inner": "refuse"}, discover=False),
    "nat": Scenario(CONTROLLER, each(NODES + PUBLIC, "drop"), via="controller"),
    "port_mappings": Scenario(CONTROLLER, each(NODES, "drop"), via="worker1.public"),
    "tunnel": Scenario(CONTROLLER, each(NODES + PUBLIC, "foreign"), via="controller"),
    "addresses_reused": Scenario(CONTROLLER, each(NODES + PUBLIC, "foreign"), is_warm=True),
    "all_refuse": Scenario(EVERY, each(EVERY, "refuse"), "failed"),
    "all_hang": Scenario(EVERY, each(EVERY, "hang"), "failed"),
    "only_address_drops": Scenario(NODES[:1], leader("drop"), "failed"),
    "response_lost": Scenario(EVERY, each(EVERY + PUBLIC, "lose"), "unknown"),
}


class ScenarioTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="kv-failover-"))
        # Servers use the `inner` and `peer` addresses. Clients find the plain ones in the map instead of `inner`.
        cls.relays = {
            name: FaultyRelay() for name in (*EVERY, *PUBLIC, *(f"{node}.inner" for node in NODES), "worker1.peer")
        }
        cls.addresses = at = {name: host_port(relay.address) for name, relay in cls.relays.items()}
        cls.relays["controller"].replacements = {at[f"{node}.inner"].encode(): at[node].encode() for node in NODES}
        extra = {
            node: {"advertise": at[f"{node}.inner"], "public_url": f"http://{at[node + '.public']}"} for node in NODES
        }
        extra["worker1"]["peer_advertise"] = at["worker1.peer"]
        kv, settings = executable(build=False), {"partitions": 4, "heartbeat_ms": 200}
        cls.cluster = Cluster(kv, folder + "/own", settings=settings, extra=lambda name: extra.get(name, {}))
        for name, relay in cls.relays.items():
            relay.target = (cls.cluster.peers if name.endswith(".peer") else cls.cluster.http)[name.split(".")[0]]
            cls.addClassCleanup(relay.close)
        cls.enterClassContext(cls.cluster)
        cls.foreign = cls.enterClassContext(Cluster(kv, folder + "/foreign", 1, settings=settings))
        cls.tag = next(tag for tag in itertools.count() if cls.cluster.ask(f"/map?key={tag}")["primary"] == "worker1")

    def play(self, name, scenario):
        self.cluster.await_settled()
        urls = [f"http://{self.addresses[given]}" for given in scenario.given]
        timeout = 0.3 if scenario.outcome == "failed" else TIMEOUT
        clients = [driver(urls, timeout, scenario.discover, {}) for driver in DRIVERS]
        keys = {client: f"{{{self.tag}}}{name}/{type(client).__name__}" for client in clients}
        for client, key in keys.items():
            self.addCleanup(client.close)
            if scenario.is_warm:
                self.await_writes(client, key, "worker1")
        self.inject(scenario)
        with ThreadPoolExecutor() as pool:
            runs = {client: pool.submit(self.check, client, key, scenario) for client, key in keys.items()}
        for client, run in runs.items():
            with self.subTest(type(client).__name__):
                run.result()
                if scenario.via:
                    self.await_writes(client, keys[client], scenario.via)
        self.assertEqual(self.foreign.ask("/keys")["keys"], [])

    def inject(self, scenario):
        for name, fault in (scenario.faults | ({"worker1.peer": "refuse"} if scenario.isolates else {})).items():
            self.relays[name].set(self.foreign.http["worker1"] if fault == "foreign" else fault)
            self.addCleanup(self.relays[name].set, None)
        if scenario.isolates:
            eventually(lambda: self.cluster.ask(f"/map?key={self.tag}")["leader"] in NODES[1:], "a new leader")
            worker2 = self.cluster.http["worker2"]
            eventually(lambda: request(worker2, "GET", "/keys")[0] == 200, "every partition has a leader")
        if scenario.idles:
            time.sleep(1.1)  # The libraries trust a response for one second.

    def await_writes(self, client, key, name):
        def arrives():
            before = self.relays[name].writes
            self.assertRegex(client.run("incr", "route" + key), r"^\d+$")
            return self.relays[name].writes > before

        if isinstance(client, JavaScript):
            arrives()
        elif not isinstance(client, CLI):
            eventually(arrives, f"a write arrives at {name}", 60)

    def check(self, client, key, scenario):
        if scenario.outcome != "ok":
            self.assertRegex(client.run("incr", key), f"^{scenario.outcome}: ")
        else:
            if scenario.is_warm and not scenario.idles:
                self.assertEqual(client.run("get", key), "absent")
            results = [client.run(operation, key) for operation in ("incr", "incr", "get", "ls")]
            self.assertEqual(results, ["1", "2", "2", key])
            self.check_watch(client, key + "/watched")
        # Counting shows whether a write was lost or repeated.
        status, _, body = self.directly("GET", key)
        self.assertEqual(
            body if status == 200 else status, {"ok": b"2", "unknown": b"1", "failed": 404}[scenario.outcome]
        )

    def check_watch(self, client, key):
        results = []
        background(lambda: results.append(client.run("watch", key)))
        eventually(lambda: self.directly("PUT", key, b"v") and results, "the watch reports a change", 60)
        self.assertEqual(results, [key])

    def directly(self, method, key, body=None):
        headers = dict.fromkeys(("Accept", "Content-Type"), "application/octet-stream")
        return request(self.cluster.http["worker2"], method, f"/kv/{quote(key)}", headers, body)

    def test_cluster_id_is_checked_on_every_path(self):
        own, other = (cluster.ask("/map")["cluster_id"] for cluster in (self.cluster, self.foreign))
        cases = [(own, 204), (own, 204), (other, 421), ("0", 421), ("", 400), ("-1", 400), (str(1 << 64), 400)]
        # Without a query, a node uses its fast path.
        for name, query in itertools.product(("worker2", "controller"), ("", "?timeout=30000")):
            for identity, expected in cases:
                with self.subTest(name=name, query=query, identity=identity):
                    self.directly("PUT", "id", b"v")
                    status, _, _ = request(
                        self.cluster.http[name], "DELETE", f"/kv/id{query}", {"KV-Cluster-ID": identity}
                    )
                    self.assertEqual(
                        (status, self.directly("GET", "id")[0]), (expected, 404 if expected == 204 else 200)
                    )


for row in SCENARIOS.items():
    setattr(ScenarioTests, f"test_{row[0]}", lambda self, row=row: self.play(*row))
