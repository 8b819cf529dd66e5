"""The acknowledged writes of a run, the losses that its operator accepted, and the rules that relate the two."""

import collections
import dataclasses
import itertools


class Violation(Exception):
    pass


@dataclasses.dataclass(frozen=True)
class Write:
    """The creation of a key. Times are monotonic seconds."""

    key: str
    value: str
    began: float
    ended: float
    is_old: bool = False
    """Every replica, every copy of a directory and the backup have it."""


@dataclasses.dataclass(frozen=True)
class Acceptance:
    """A plan that the operator has applied, or tried to."""

    began: float
    ended: float
    incomplete: frozenset[int]
    lost: frozenset[int]


class Ledger:
    def __init__(self):
        self.writes: list[Write] = []
        self.acceptances: list[Acceptance] = []

    def violations(self, stored: dict[str, str], partition_of, has_backup: bool) -> list[str]:
        """`stored` is the cluster's final content."""
        by_key = collections.defaultdict(list)
        for write in sorted(self.writes, key=lambda write: write.ended):
            by_key[write.key].append(write)
        problems = []
        for key, writes in by_key.items():
            if len(writes) == 1 and stored.get(key) == writes[0].value:
                continue
            partition = partition_of(key)
            plans = [plan for plan in self.acceptances if partition in plan.incomplete]
            for first, second in itertools.pairwise(writes):
                if not any(first.began < plan.ended and plan.began < second.ended for plan in plans):
                    problems.append(f"two clusters accepted writes: {first.value} and {second.value} created {key}")
            last = writes[-1]
            if last.is_old:
                plans = [plan for plan in plans if partition in plan.lost and not has_backup]
            if stored.get(key) != last.value and not any(last.began < plan.ended for plan in plans):
                kind = "an old" if last.is_old else "a recent"
                problems.append(f"{kind} write is missing from partition {partition}: {key} through {last.value}")
        return problems
