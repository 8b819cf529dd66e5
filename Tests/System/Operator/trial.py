"""Runs one seed: installs its cluster, causes its incidents, lets the operator repair them, and checks the result."""

import json
import random
import time

from harness.http import get_json
from harness.waiting import eventually
from ledger import Ledger, Violation
from machines import CLIENT_PORT, CONTROL_PORT, Machines
from responder import Operator
from scenario import LATE, NOW, ROLLBACK
from writers import Writers, create

MAXIMUM_STEPS = 30
"""For each incident."""
PATIENCE = 90
"""Seconds after which a cluster that neither gets well nor has advice counts as stuck."""
READING_TIME = 1.0
"""The operator acts only on advice that has stayed the same for this many seconds."""
OLD_KEYS = 48


class Trial:
    def __init__(self, machines: Machines, chance: random.Random, reads_prose: bool, kind: type[Operator]):
        self.machines, self.chance, self.log, self.scenario = machines, chance, machines.log, machines.scenario
        self.ledger = Ledger()
        self.operator = kind(machines, self.ledger, chance, reads_prose)
        self.steps, self._cluster_id = 0, None

    def run(self) -> None:
        """Raises Violation if a rule is broken."""
        self.machines.install()
        self._await_health()
        self._write_old_keys()
        nodes = {name: (self.machines.all[name].host, CLIENT_PORT) for name in self.scenario.nodes}
        with Writers(nodes, self.ledger):
            self._strike()
            self._repair(self.scenario.second_incident)
            if self.scenario.second_incident is not None:
                self._strike()
                self._repair(None)
        self._check()
        self.operator.check()

    def _await_health(self) -> None:
        def is_healthy():
            return self._is_repaired(self.machines.health(self.operator.endpoints)) or time.sleep(0.3)

        eventually(is_healthy, lambda: f"a healthy cluster: {self.machines.health(self.operator.endpoints)}")

    def _write_old_keys(self) -> None:
        address = (self.machines.all[self.scenario.nodes[0]].host, CLIENT_PORT)
        for number in range(OLD_KEYS):
            if write := create(address, f"old-{number}", "the first node", is_old=True):
                self.ledger.writes.append(write)
        if len(self.ledger.writes) < OLD_KEYS // 2:
            raise Violation("the new cluster rejects writes")
        if self.scenario.has_backup:
            self.machines.require(f"snapshot save {self.machines.snapshot}")
        self._await_health()

    def _strike(self) -> None:
        failures = self.operator.draw_incident()
        restored = [self.machines.all[failure.name] for failure in failures if failure.kind == ROLLBACK]
        for machine in restored:
            machine.copy_directory()
        # Recent writes are made now, and the peers learn of a state that is later than the copies.
        time.sleep(3 if restored else 1)
        self.machines.strike(failures)
        # Until the failure detector has noticed, the status is that from before.
        time.sleep(2.5)

    def _repair(self, interruption: int | None) -> None:
        """Returns when the cluster is healthy, or after `interruption` steps."""
        first, recoveries = self.steps, self.operator.recoveries
        shown, shown_at, acted_at = None, 0.0, time.monotonic()
        while self.steps - first != interruption:
            health = self._look()
            steps, now = self.operator.steps(health), time.monotonic()
            summary = health if isinstance(health, str) else [health["verdict"], steps]
            if summary != shown:
                shown, shown_at = summary, now
                self.log(f"status: {json.dumps(health)}")
            if now - shown_at < READING_TIME:
                time.sleep(0.4)
            elif self._is_repaired(health) and not self.operator.must_restore:
                self.machines.note_health()
                return
            elif self.operator.act(steps):
                self.steps, shown, acted_at = self.steps + 1, None, time.monotonic()
                if self.operator.recoveries > recoveries and self.chance.random() < 0.6:
                    self.machines.return_late_machines()
                time.sleep(0.7)
            else:
                self._wait(health, now - shown_at)
            if self.steps - first > MAXIMUM_STEPS or now - acted_at > PATIENCE:
                raise Violation(f"the cluster is not repaired after {self.steps - first} steps: {health}")

    def _wait(self, health: dict | str, idle_seconds: float) -> None:
        is_ok = isinstance(health, dict) and health["verdict"] == "ok"
        if idle_seconds >= 2 and not self.machines.return_late_machines() and is_ok:
            # A cut that leaves the whole cluster on one side cannot be noticed, so it ends without advice.
            self.machines.repair_network()
        time.sleep(0.4)

    def _look(self) -> dict | str:
        for machine in self.machines.all.values():
            machine.note_rejoin()
        health = self.machines.health(self.operator.endpoints)
        if isinstance(health, dict) and health.get("map_epoch") and health.get("cluster_id"):
            self._cluster_id = self._cluster_id or health["cluster_id"]
            if health["cluster_id"] != self._cluster_id:
                raise Violation("a second cluster was created")
        return health

    def _is_repaired(self, health: dict | str) -> bool:
        machines = self.machines.all.values()
        if isinstance(health, str) or health["verdict"] != "ok" or any(m.available == LATE for m in machines):
            return False
        self._cluster_id = self._cluster_id or health["cluster_id"]
        partitions, count = health["partitions"], len(self.machines.remaining_nodes)
        is_running = all(m.server.runs and not m.has_failed_storage for m in machines if m.available == NOW)
        return is_running and health["nodes"]["up"] == count and partitions["ok"] == partitions["total"]

    def _check(self) -> None:
        def content():
            health = self.machines.health(self.operator.endpoints)
            has_loss = isinstance(health, dict) and "lost" in health
            done = self.machines.kv(["export"], self.operator.endpoints)
            # After a loss, the export has all remaining keys, but must fail so that it does not pass for a backup.
            is_whole = "a recovery has lost" in done.stderr if has_loss else done.returncode == 0
            return is_whole and [json.loads(line) for line in done.stdout.splitlines()] + [{}]

        def partition_of(key):
            return get_json((self.machines.all[self.operator.endpoints[0]].host, CONTROL_PORT), f"/map?key={key}", 30)[
                "partition"
            ]

        stored = {entry["key"]: entry["value"] for entry in eventually(content, "an export") if "key" in entry}
        if problems := self.ledger.violations(stored, partition_of, self.scenario.has_backup):
            raise Violation(f"{problems[0]} ({len(problems)} in all)")
