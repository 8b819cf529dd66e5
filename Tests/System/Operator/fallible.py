"""An operator who follows the advice, but is tired. README.md lists the mistakes and their rules."""

import contextlib
import dataclasses
import glob
import json
import shlex
import subprocess
import time

from harness.configuration import CONTROLLER
from harness.waiting import eventually
from ledger import Acceptance, Violation
from machines import CLIENT_PORT, PARTITIONS
from responder import Operator
from scenario import CUT, FAIL, NOW, WIPE, Failure
from writers import create

HASTY_RECOVERY = ["recover", "--yes", "--accept-loss", "-o", "json"]


class FallibleOperator(Operator):
    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self._has_restored = False
        self._lone: str | None = None
        """A node that is cut off from a working majority, until the operator has asked it."""
        self._sides: dict[str, bool] = {}
        """The key that each side of a split has created, and whether that side was kept."""

    def _slips(self, mistake: str, probability: float) -> bool:
        if self.chance.random() >= probability:
            return False
        self.log(f"mistake: {mistake}")
        self.commands.append((f"mistake: {mistake}", True))
        return True

    def draw_incident(self) -> list[Failure]:
        scenario, machines = self.machines.scenario, self.machines.all
        if self._sides:
            return []
        is_whole = not self.commands and all(m.is_healthy and m.namespace for m in machines.values())
        if is_whole and scenario.is_embedded and scenario.policy[1:] in ((2, 2), (3, 3)) and self.chance.random() < 0.5:
            self._lone = self.chance.choice(scenario.nodes)
            return [Failure(self._lone, CUT, NOW, False)]
        failures, keeps_running = super().draw_incident(), self.chance.random() < 0.6

        def change(failure):
            is_node = failure.name != CONTROLLER and machines[failure.name].is_healthy
            if keeps_running and is_node and (failure.kind, failure.available) == (WIPE, NOW):
                return dataclasses.replace(failure, kind=FAIL, restarts=False)
            return failure

        return [change(failure) for failure in failures]

    def steps(self, health: dict | str) -> list[dict]:
        # An interrupted recovery prints nothing, so the operator learns its result from the status.
        for step in [] if isinstance(health, str) else health.get("advice", []):
            if (
                step["when"] == "can_return_as_new"
                and not self._sides
                and "node_rejected" not in health["reason_codes"]
            ):
                machine = self.machines.all[step["nodes"][0]]
                machine.is_dropped = machine.is_dropped or machine.has_data
            if step["when"] == "keep_this":
                for machine in map(self.machines.all.get, step["nodes"]):
                    machine.is_dropped = machine.is_dropped or machine.has_failed_storage
            # The careful operator takes a dropped node that runs for one that is already back.
            if step["when"] == "can_return_as_new" and step in self._pending:
                self._pending.remove(step)
            if step["when"] == "has_backup" and not any(old["when"] == "has_backup" for old in self._pending):
                self._pending.append(step)
        return super().steps(health)

    def act(self, steps: list[dict]) -> bool:
        if lone := self._lone:
            self._lone = None
            self._ask_the_wrong_node(lone)
            return True
        is_broken = any(step["when"] == "storage_is_broken" for step in steps)
        if is_broken and "kv recover" in str(steps) and self._slips("leaves failed storage running", 0.6):
            steps = [step for step in steps if step["when"] != "storage_is_broken"]
        return super().act(steps)

    def _stop(self, machines: list) -> None:
        if not any(machine.server.runs for machine in machines) or not self._slips("stops no node", 0.6):
            super()._stop(machines)

    def _kv(self, words: list[str], on: str | None = None) -> str | None:
        if words[:2] == ["snapshot", "save"] or (words[0] == "recover" and "--yes" not in words):
            return super()._kv(words, on)
        if "restore" in words and not self._has_restored and self._slips("picks the newest snapshot", 0.7):
            self._restore_the_newest_snapshot(words[:-1])
        self._has_restored |= "restore" in words
        if self._slips("interrupts a command", 0.2):
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.machines.kv(words, self.endpoints, on, self.chance.uniform(0, 6 if words[0] == "recover" else 0.1))
        output = super()._kv(words, on)
        if output is not None and self._slips("repeats a command", 0.3):
            super()._kv(words, on)
        return output

    def _restore_the_newest_snapshot(self, restore: list[str]) -> None:
        def advises_restore():
            health = self.machines.health(self.endpoints)
            return (
                "has_backup" in str(health.get("advice"))
                if isinstance(health, dict) and health["verdict"] == "ok"
                else None
            )

        if advises_restore():
            # The save fails because of the loss, but keeps its file.
            super()._kv(shlex.split("snapshot save --force newest.kvsnap"))
            super()._kv([*self.chance.choice([restore, restore[:2]]), "newest.kvsnap"])
            time.sleep(1)
            if advises_restore() is False:
                raise Violation("a snapshot from after the loss has ended the advice to restore")

    def _create(self, key: str, name: str) -> None:
        def exists():
            address = (self.machines.all[name].host, CLIENT_PORT)
            return create(address, key, name) or self.machines.kv(["get", key], [name]).returncode == 0

        eventually(exists, f"a write through {name}")

    def _ask_the_wrong_node(self, lone: str) -> None:
        machines = self.machines
        others = [name for name in self.endpoints if name != lone]
        self._slips("asks a node that is cut off", 1)
        eventually(lambda: "kv recover" in str(machines.health([lone])), "the lone node's advice")
        eventually(lambda: "'active'" in str(machines.health(others)), "the majority's controller")
        self._create("majority", others[0])
        if "'active'" not in str(health := machines.health([lone, *others])):
            raise Violation(f"a node that is cut off speaks for the cluster: {health}")
        if machines.kv(HASTY_RECOVERY, [lone]).returncode == 0:
            raise Violation("a recovery has dropped nodes that the CLI could see serving")
        if self._slips("recovers on the machine that is cut off", 0.7):
            self._split(lone, others)

    def _split(self, lone: str, others: list[str]) -> None:
        """The CLI cannot see this mistake, so the status must show its result."""
        machines, began = self.machines, time.monotonic()
        done = machines.kv(HASTY_RECOVERY, [lone], on=lone)
        if done.returncode:
            raise Violation(f"the recovery has failed: {done.stderr}")
        result = json.loads(done.stdout)
        self._create("lone", lone)
        machines.repair_network()
        eventually(lambda: "cluster_split" in str(machines.health([lone])), "the report of the split")
        for name in others:
            eventually(
                lambda at=name: machines.kv(["put", "late", "x", "--timeout", "1s"], [at]).returncode,
                "the end of writes",
            )
        for name in self.endpoints:
            health = eventually(lambda at=name: "'advice'" in str(found := machines.health([at])) and found, "advice")
            if health["verdict"] == "ok" or health["advice"][0]["when"] != "keep_this":
                raise Violation(f"the status at {name} does not start with the choice: {health}")
        keeps_lone = self.chance.random() < 0.5
        self._sides = {"lone": keeps_lone, "majority": not keeps_lone}
        self.log(f"keeps {lone if keeps_lone else others}")
        if keeps_lone:
            self._note_recovery(result, {lone})
        else:
            machines.all[lone].server.kill()
            machines.all[lone].is_dropped = True
        lost = frozenset(result.get("lost", []) if keeps_lone else [])
        self.ledger.acceptances.append(Acceptance(began, time.monotonic(), frozenset(range(PARTITIONS)), lost))

    def check(self) -> None:
        for key, is_kept in self._sides.items():
            if (self.machines.kv(["get", key], self.endpoints).returncode == 0) != is_kept:
                raise Violation(f"the key {key} shows that the wrong side was kept")
            old = glob.glob(f"{self.machines.directory}/data/*/.kv-old-*")
            if not is_kept and not any(self._has_key(directory, key) for directory in old):
                raise Violation(f"no directory has kept the key {key}")

    def _has_key(self, directory: str, key: str) -> bool:
        self.machines.require(f"snapshot save --force --data-dir {directory} old.kvsnap")
        return self.machines.kv(["snapshot", "get", "old.kvsnap", key], self.endpoints).returncode == 0
