"""The cluster and the incidents that a seed stands for."""

import dataclasses
import random

from harness.configuration import CONTROLLER, node_names

POLICIES = [(3, 2, 2)] * 4 + [(1, 1, 1), (2, 2, 1), (3, 3, 1), (5, 3, 3)]
"""Replicas, write quorum and read quorum."""
STOP, CUT, WIPE, ROLLBACK = "stop", "cut", "wipe", "rollback"
FAIL = "fail"
"""The directory is deleted while the node keeps running."""
NOW, LATE, NEVER = "now", "late", "never"
"""When the operator can use a failed machine again."""


@dataclasses.dataclass(frozen=True)
class Scenario:
    nodes: tuple[str, ...]
    configured: tuple[str, ...]
    is_embedded: bool
    is_secured: bool
    allows_bootstrap: bool
    policy: tuple[int, int, int]
    rereplicates: bool
    has_backup: bool
    second_incident: int | None
    """The number of the operator's steps after which it happens, unless the repair is complete before."""

    @staticmethod
    def draw(chance: random.Random) -> "Scenario":
        nodes = node_names(chance.choice([1, 2, 2, 3, 3, 3, 3, 4, 5, 5]))
        return Scenario(
            nodes=nodes,
            configured=nodes[: chance.choice([len(nodes), chance.randint(1, len(nodes))])],
            is_embedded=chance.random() < 0.7,
            is_secured=chance.random() < 0.4,
            allows_bootstrap=chance.random() < 0.7,
            policy=chance.choice([policy for policy in POLICIES if policy[0] <= len(nodes)]),
            rereplicates=chance.random() < 0.5,
            has_backup=chance.random() < 0.5,
            second_incident=chance.choice([None, None, 1, 2, 3, 99]),
        )

    @property
    def processes(self) -> tuple[str, ...]:
        return self.nodes if self.is_embedded else (CONTROLLER, *self.nodes)

    @property
    def founder(self) -> str:
        return self.processes[0]


@dataclasses.dataclass(frozen=True)
class Failure:
    name: str
    kind: str
    available: str
    restarts: bool
    """Whether a service manager starts the process as soon as its machine is available."""


def incident(scenario: Scenario, machines: dict, chance: random.Random) -> list[Failure]:
    """Draws failures until they avoid the exclusions in README.md. There may be none that do."""
    names = [name for name, machine in machines.items() if machine.available == NOW]
    for _ in range(200):
        victims = chance.sample(names, chance.randint(1, len(names)))
        common = chance.choice([STOP, CUT, WIPE, WIPE, None, None])
        failures = [_failure(name, common, chance) for name in victims]
        if _is_covered(scenario, machines, failures):
            return failures
    return []


def _failure(name: str, kind: str | None, chance: random.Random) -> Failure:
    kind = kind or chance.choice([STOP, CUT, WIPE, ROLLBACK])
    if kind == ROLLBACK:
        return Failure(name, kind, NOW, True)
    available = NOW if name == CONTROLLER else chance.choice([NOW, NOW, LATE, LATE, NEVER])
    return Failure(name, kind, available, kind != CUT and chance.random() < 0.3)


def _is_covered(scenario: Scenario, machines: dict, failures: list[Failure]) -> bool:
    failed = {failure.name: failure for failure in failures}
    nodes = [machines[name] for name in scenario.nodes]

    def available(machine) -> str:
        return failed[machine.name].available if machine.name in failed else machine.available

    def keeps_data(machine) -> bool:
        kind = failed[machine.name].kind if machine.name in failed else None
        return machine.has_data and available(machine) == NOW and kind not in (WIPE, ROLLBACK)

    if not any(keeps_data(node) for node in nodes):
        return False
    if sum(available(node) != NEVER for node in nodes) < scenario.policy[0]:
        return False
    witnesses = [node for node in nodes if node.name not in failed and node.is_healthy]
    if any(f.kind == ROLLBACK and not (witnesses and machines[f.name].is_healthy) for f in failures):
        return False
    founder = machines[scenario.founder]
    is_wiped = not founder.has_directory or (founder.name in failed and failed[founder.name].kind == WIPE)
    may_start = founder.restarts or (founder.name in failed and failed[founder.name].restarts)
    if scenario.allows_bootstrap and is_wiped and may_start:
        return False
    # Such nodes may have been dropped when they return.
    unattended = sum(f.available == LATE and f.kind == STOP and f.restarts for f in failures)
    return unattended + sum(node.available == LATE and node.restarts for node in nodes) < scenario.policy[1]
