"""An operator who runs the first printed step whose condition is true, and has no ideas of its own."""

import json
import random
import re
import shlex
import time

import prose
from harness.configuration import CONTROLLER
from ledger import Acceptance, Ledger
from machines import Machines
from scenario import NEVER, NOW, Failure, incident

COUNTED_WORDS = ("--yes", "--as-new", "--from", "--include", "--exclude", "--restored", "--stopped", "restore")
"""They tell the forms of a command apart in the summary of a run."""


class Operator:
    def __init__(self, machines: Machines, ledger: Ledger, chance: random.Random, reads_prose: bool):
        self.machines, self.ledger, self.log, self.reads_prose = machines, ledger, machines.log, reads_prose
        scenario = machines.scenario
        ports = list(scenario.nodes) if scenario.is_embedded else [CONTROLLER]
        self._endpoints = chance.sample(ports, len(ports))
        self._pending: list[dict] = []
        """The steps that `kv recover` has printed for afterwards."""
        self.commands: list[tuple[str, bool]] = []
        """The name of each command that was run, and whether it succeeded."""
        self.recoveries, self._error = 0, ""
        self.chance, self._has_tried_to_save = chance, False

    def draw_incident(self) -> list[Failure]:
        return incident(self.machines.scenario, self.machines.all, self.chance)

    def check(self) -> None:
        """Raises Violation if the repaired cluster breaks a rule that only this operator knows."""

    @property
    def endpoints(self) -> list[str]:
        return [name for name in self._endpoints if self.machines.all[name].available == NOW]

    @property
    def must_restore(self) -> bool:
        return any(step["when"] == "has_backup" and self.holds(step) for step in self._pending)

    def steps(self, health: dict | str) -> list[dict]:
        if self.reads_prose:
            return self._pending + prose.for_status(health, list(self.machines.all))
        if isinstance(health, str):
            return _steps_in_error(health)
        # A restore needs a cluster that works. The other steps come first, as they were printed first.
        return [step for step in self._pending if step["when"] != "has_backup" or health["verdict"] == "ok"] + (
            health.get("advice", [])
        )

    def act(self, steps: list[dict]) -> bool:
        """Whether there was anything to do."""
        for step in steps:
            if not self.holds(step):
                continue
            has_acted = self._follow(step)
            if step in self._pending and (step["when"] != "has_backup" or self.commands[-1][1]):
                self._pending.remove(step)
            if has_acted:
                return True
        return False

    def holds(self, step: dict) -> bool:
        named = [self.machines.all.get(name) for name in step["nodes"]]
        if None in named:
            return False
        available = all(machine.available == NOW for machine in named)
        match step["when"]:
            case "can_return":
                return available and self._may_start(named[0])
            case "can_return_as_new":
                return available and not (step in self._pending and named[0].server.runs)
            case "has_directory":
                return available and named[0].has_directory and self._may_start(named[0])
            case "lost_directory":
                return available and not named[0].has_directory and not named[0].server.runs
            case "data_is_gone":
                return not any(m.available == NOW and m.has_data and self._may_start(m) for m in named)
            case "will_not_return":
                return named[0].available == NEVER
            case "is_member" | "is_not_member":
                return named[0].is_dropped == (step["when"] == "is_not_member")
            case "are_outdated":
                return any(machine.is_dropped or machine.is_rolled_back for machine in named)
            case "keep_this":
                return any(machine.is_dropped for machine in named)
            case "storage_is_broken":
                return named[0].has_failed_storage
            case "lacks_snapshot":
                return not self._has_tried_to_save
            case "has_backup":
                return self.machines.scenario.has_backup
        return step["when"] in ("always", "existing_cluster", "are_stopped")

    def _may_start(self, machine) -> bool:
        """`kv recover` has said not to start a dropped node as it is, which matters while a member has data."""
        nodes = map(self.machines.all.get, self.machines.scenario.nodes)
        has_member = any(node.has_data and not node.is_dropped and node.available == NOW for node in nodes)
        return self.reads_prose or not (machine.is_dropped and machine.has_directory and has_member)

    def _follow(self, step: dict) -> bool:
        when, named = step["when"], [self.machines.all[name] for name in step["nodes"]]
        if when == "existing_cluster":
            is_repaired = "network" in step["text"] and self.machines.repair_network()
            return self._turn_to_nodes_with_data() or is_repaired
        if when in ("can_return_as_new", "storage_is_broken"):
            named[0].server.kill()
        if when in ("can_return", "can_return_as_new", "has_directory", "lost_directory"):
            is_repaired = self.machines.repair_network()
            if is_repaired:
                self.log("repairs the network")
            if any(command["run"].startswith("kv status") for command in step["commands"]):
                return self._turn_to(named[0]) or is_repaired
            if named[0].server.runs:
                return is_repaired
        self.log(f"follows: {step['text'] or when}")
        if step.get("as_usual"):
            named[0].start()
        return all(self._run(command) for command in step["commands"]) or True

    def _turn_to(self, machine) -> bool:
        is_new = not machine.server.runs or self._endpoints[0] != machine.name
        if is_new:
            self.log(f"turns to {machine.name}")
            machine.start()
        if machine.name in self._endpoints:
            self._endpoints.sort(key=lambda name: name != machine.name)
        return is_new

    def _turn_to_nodes_with_data(self) -> bool:
        machines = [m for m in self.machines.all.values() if m.available == NOW and self._may_start(m)]
        stopped = [machine for machine in machines if machine.has_directory and not machine.server.runs]
        for machine in stopped:
            self.log(f"starts {machine.name}, which has its data")
            machine.start()
        others = [machine for machine in machines if machine.has_data and machine.name in self._endpoints]
        return (bool(others) and self._turn_to(others[0])) or bool(stopped)

    def _run(self, command: dict) -> bool:
        machines, on = self.machines, command.get("machine")
        paths = {"FILE": machines.configuration, "DIR": machines.all[on].directory} if on else {}
        words = [(paths or {"FILE": machines.snapshot}).get(word, word) for word in shlex.split(command["run"])[1:]]
        self.log(f"$ {command['run']}")
        if words[0] in ("node", CONTROLLER):
            machines.all[on].start([machines.executable, *words])
            self._note_start(machines.all[on], words)
            return True
        if words[:2] == ["snapshot", "save"]:
            self._has_tried_to_save, words[-1] = True, "rescued.kvsnap"
        if words[0] == "recover":
            return self._recover(words)
        return self._kv(words, on) is not None

    def _note_start(self, machine, words: list[str]) -> None:
        if "--join" in words:
            machine.has_data = machine.is_dropped = machine.is_rolled_back = False
        machine.has_directory = machine.has_directory or "--join" in words

    def _kv(self, words: list[str], on: str | None = None) -> str | None:
        done = self.machines.kv(words, self.endpoints, on)
        self._error = done.stderr
        name = " ".join([words[0], *(word for word in words if word in COUNTED_WORDS)])
        self.commands.append((name, done.returncode == 0))
        self.log(f"exit {done.returncode}: {done.stdout.strip()} {done.stderr.strip()}")
        if done.returncode == 0 and words[0] == "rejoin":
            machine = self.machines.all[on]
            machine.has_directory = True
            if "--as-new" in words:
                machine.has_data = machine.is_dropped = machine.is_rolled_back = False
        return done.stdout if done.returncode == 0 else None

    def _recover(self, words: list[str]) -> bool:
        if (output := self._kv([*words, "-o", "json"])) is None:
            # Without any verified node there is no plan, and the error has the step.
            step = re.search(r"If you know that (\S+) is a member[^`]*`([^`]+)`", self._error)
            return step is not None and not self.machines.all[step[1]].is_dropped and self._run({"run": step[2]})
        plan = json.loads(output)
        for step in prose.for_plan(plan) if self.reads_prose else plan["advice"]:
            if step["when"] == "are_stopped":
                return self._apply(plan, step)
            if self.holds(step):
                return self._run(step["commands"][0])
        return False

    def _apply(self, plan: dict, step: dict) -> bool:
        responders = {node["name"] for node in plan["nodes"] if node["state"] != "silent" or node.get("empty")}
        # A name that has responded stands for its previous directory, which no process here has.
        absent = [self.machines.all[name] for name in step["nodes"] if name not in responders]
        # The plan says: if a node still has its data, bring it back instead of recovering.
        if intact := [m for m in absent if m.available == NOW and m.has_data and self._may_start(m)]:
            self.machines.repair_network()
            for machine in intact:
                machine.start()
            return False
        self._stop(absent)
        began = time.monotonic()
        self.log(f"$ {step['commands'][0]['run']}")
        output = self._kv([*shlex.split(step["commands"][0]["run"])[1:], "-o", "json"])
        lost = frozenset(plan.get("lost", []))
        self.ledger.acceptances.append(Acceptance(began, time.monotonic(), frozenset(plan["incomplete"]), lost))
        if output is not None:
            self._note_recovery(json.loads(output), responders)
        return output is not None

    def _stop(self, machines: list) -> None:
        for machine in machines:
            machine.server.kill()

    def _note_recovery(self, result: dict, responders: set[str]) -> None:
        self.recoveries += 1
        steps = prose.for_plan(result) if self.reads_prose else result["advice"]
        self._pending = steps + [step for step in self._pending if step["when"] == "has_backup"]
        for machine in map(self.machines.all.get, responders):
            machine.is_dropped = machine.is_rolled_back = False
        for step in steps:
            if step["when"] == "can_return_as_new":
                self.machines.all[step["nodes"][0]].is_dropped = True


def _steps_in_error(error: str) -> list[dict]:
    """An error has no JSON."""
    commands = [{"run": run, "machine": on} for run, on in re.findall(r"(kv .*\S) +# on the machine of (\S+)", error)]
    if not commands:
        return []
    return [prose.step("existing_cluster", []), prose.step("lost_directory", [CONTROLLER]) | {"commands": commands}]
