"""What Redis clients record for the checkers: each command, its interval and its outcome."""

import bisect
import dataclasses
import itertools
import math

ACKNOWLEDGED, REJECTED, UNCERTAIN = "acknowledged", "rejected", "uncertain"
"""A rejected command certainly had no effect. An uncertain one may take effect at any time after its start."""


@dataclasses.dataclass
class Call:
    kind: str
    start: float
    end: float
    argument: object = None
    result: object = None
    outcome: str = ACKNOWLEDGED
    node: str = ""

    @property
    def deadline(self):
        """The last moment at which the command can take effect."""
        return math.inf if self.outcome == UNCERTAIN else self.end


def select(calls, kinds, outcomes=(ACKNOWLEDGED,)):
    """`kinds` are separated by spaces."""
    return [call for call in calls if call.kind in kinds.split() and call.outcome in outcomes]


class RunningMaximum:
    """The largest of the values, given as (moment, value), whose moment is before a given one."""

    def __init__(self, pairs, default):
        pairs = sorted(pairs)
        self.moments = [moment for moment, _ in pairs]
        self.maxima = list(itertools.accumulate((value for _, value in pairs), max, initial=default))

    def before(self, moment):
        return self.maxima[bisect.bisect_left(self.moments, moment)]
