"""Compares the cases with the commands and operations that a server has."""

import http_cases
import redis_cases
from cases import choose_sizes
from http_driver import operations
from redis_driver import commands


def find_mismatches(cluster):
    served = commands(cluster.redis()) | set(operations(cluster.http[cluster.nodes[0]]))
    covered = {*redis_cases.CASES, *http_cases.cases(choose_sizes(is_short=True, scale=0))}
    return [
        *(f"{name} has no case; add one in Tests/System/Limits" for name in sorted(served - covered)),
        *(f"{name} has a case, but the server does not have it" for name in sorted(covered - served)),
    ]
