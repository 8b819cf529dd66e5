"""The nemesis's cluster with the controller embedded in its nodes, and faults that aim at the active controller."""

import time

from cluster import CONTROLLER, NODES, Cluster
from fault import Impossible
from faults_members import Drain
from faults_network import both_ways
from harness.http import NotSent, get_json
from harness.ports import host_port


class Embedded(Cluster):
    separate = ()

    def prepare_folders(self):
        self.consoles = {name: self.address(name, 8000) for name in NODES}
        super().prepare_folders()

    def configuration(self):
        content = super().configuration() | {CONTROLLER: {"embedded": True}}
        for node in content["nodes"]:
            node["control_listen"] = host_port(self.consoles[node["name"]])
        return content

    def ask(self, path, *, method="GET"):
        for name in self.present:
            if self.servers[name].runs and not self.servers[name].is_paused:
                return get_json(self.consoles[name], path, timeout=8, method=method)
        raise NotSent("no node is running")

    def active(self):
        try:
            return self.ask("/health")["active"]
        except (OSError, KeyError):
            raise Impossible("no controller is active") from None

    def find_problem(self):
        health = self.ask("/health")
        if "active" not in health or health["recovery_needed"]:
            return f"no working controller: {health['reasons']}"
        return super().find_problem()


class InterruptMove(Drain):
    """Kills, pauses or isolates the controller while it drains a node."""

    name = "interrupt-move"

    def inject(self):
        (self.host,) = self.pick(among=[self.cluster.active()])
        text, self.cuts = super().inject(), []
        time.sleep(self.rng.uniform(0, 0.4))
        kind = self.rng.choice(("kill", "pause", "isolate") if self.cluster.is_private else ("kill", "pause"))
        if kind == "isolate":
            self.cuts = both_ways([self.host], [name for name in NODES if name != self.host])
            for pair in self.cuts:
                self.cluster.cut(*pair)
        else:
            getattr(self.server(self.host), kind)()
        return f"{kind} {self.host} while it drains {text}"

    def heal(self):
        while self.cuts:
            self.cluster.mend(*self.cuts.pop())
        self.server(self.host).resume()
        self.server(self.host).start()
        super().heal()
