"""Control addresses that are blocked, or that lead to another cluster."""

import pathlib

from case import KEYS, Case
from harness.http import get_json
from harness.ports import host_port
from harness.relay import FaultyRelay
from harness.waiting import eventually, problem_of


class Addresses(Case):
    def start_behind_relays(self):
        """Nodes reach each other's control ports through relays. The test connects directly."""
        cluster = self.create()
        self.relays = {name: FaultyRelay(cluster.control[name]) for name in cluster.nodes}
        for relay in self.relays.values():
            self.addCleanup(relay.close)

        def advertise(content):
            for node in content["nodes"]:
                node["control_advertise"] = host_port(self.relays[node["name"]].address)

        cluster.edit(advertise)
        return self.start(cluster)

    def log(self, name):
        return pathlib.Path(self.cluster.servers[name].log).read_text()

    def await_controller_on(self, *names):
        self.await_document("/health", lambda health: health.get("active") in names and health["verdict"] == "ok")
        events = self.cluster.ask("/events")["events"]
        self.assertEqual([event for event in events if event.get("code") == "mass_failure"], [])

    def test_a_blocked_controller_moves(self):
        cluster = self.start_behind_relays()
        active = cluster.await_active()
        self.relays[active].set("drop")
        self.await_controller_on(*set(cluster.nodes) - {active})

    def test_two_blocked_nodes_do_not_alternate(self):
        cluster = self.start_behind_relays()
        last = cluster.nodes[cluster.nodes.index(cluster.await_active()) - 1]
        for name in set(cluster.nodes) - {last}:
            self.relays[name].set("refuse")
        self.await_controller_on(last)

    def test_all_control_ports_blocked(self):
        cluster = self.start_behind_relays()
        for relay in self.relays.values():
            relay.set("refuse")
        eventually(lambda: all("control port unreachable" in self.log(name) for name in cluster.nodes), "a full round")

        def codes():
            return [code for port in cluster.control.values() for code in get_json(port, "/health", 30)["reason_codes"]]

        eventually(lambda: not problem_of(lambda: "link_down" not in codes()), "link_down is reported")
        self.assertEqual([cluster.ask(f"/kv/{key}")["value"] for key in KEYS], KEYS)
        for relay in self.relays.values():
            relay.set(None)
        self.await_controller_on(*cluster.nodes)

    def test_another_cluster_cannot_approve_a_backend_replacement(self):
        other = self.start(self.create())
        cluster = self.start_behind_relays()
        cluster.stop()
        self.relays["worker1"].set(other.control["worker1"])
        self.retire_backend("worker3")
        cluster.servers["worker3"].start()
        moved, rejected = "old data moved aside", "does not belong to the cluster"
        eventually(lambda: any(text in self.log("worker3") for text in (moved, rejected)), "a decision")
        self.assertFalse(moved in self.log("worker3"))

        # The wrong address is the first one, and must not hide the others.
        cluster.start(wait=False)
        eventually(lambda: moved in self.log("worker3"), "the node's own cluster approves")
        self.relays["worker1"].set(None)
        self.assert_intact()
