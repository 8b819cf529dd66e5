"""Load from tasks that share one client of the Swift library. The result has the native generator's format."""

import json
import os

from generator import Result
from harness.processes import output
from machine import BenchError
from servers import kv_binary

CALL_TIMEOUT = 10


def default_driver() -> str:
    return os.path.join(os.path.dirname(kv_binary()), "kv-client-driver")


def measure(
    driver: str, addresses: list[str], what: str, tasks: int, keys: int, seconds: float, warm_up: float
) -> Result:
    lines = "".join(f"load {what} {tasks} {keys} {round(duration * 1_000)}\n" for duration in (warm_up, seconds))
    printed = output([driver, str(CALL_TIMEOUT), "discover", *addresses], input=lines, timeout=warm_up + seconds + 60)
    try:
        first, result = map(json.loads, printed.splitlines())
        # The servers' CPU time includes the warm-up, so the counts must include it too.
        totals = {name: first[name] + result[name] for name in ("requests", "cpu_seconds")}
    except (LookupError, TypeError, ValueError) as error:
        raise BenchError(f"{driver} printed {printed!r}; rebuild it with support for the `load` command") from error
    return {**result, **totals}
