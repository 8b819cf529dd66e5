"""Load from threads that share one client of the Python library. The result has the native generator's format.

It runs as a separate process, so that each run can import a different version of the library."""

import concurrent.futures
import importlib
import json
import random
import sys
import time
from typing import Any

VALUE_BYTES = 100


def work(client: Any, what: str, keys: int, end: float) -> list[tuple[float, float]]:
    """The start and end time of each call. The library raises an exception if a call fails."""
    value, calls = random.randbytes(VALUE_BYTES // 2).hex().encode(), []
    while (started := time.monotonic()) < end:
        key = f"bench/{random.randrange(keys):012d}"
        if what == "put":
            client.put(key, value)
        elif (entry := client.get(key)) is None or len(entry.value) != VALUE_BYTES:
            raise ValueError(f"unexpected result for {key}: {entry}")
        calls.append((started, time.monotonic()))
    return calls


def measure(client: Any, what: str, threads: int, keys: int, seconds: float, warm_up: float) -> dict[str, Any]:
    cpu_before, start = time.process_time(), time.monotonic() + warm_up
    with concurrent.futures.ThreadPoolExecutor(threads) as pool:
        futures = [pool.submit(work, client, what, keys, start + seconds) for _ in range(threads)]
    cpu_seconds = time.process_time() - cpu_before
    calls = [call for future in futures for call in future.result()]
    micros = sorted((ended - started) * 1e6 for started, ended in calls if started >= start)
    if not micros:
        raise ValueError("no call started during the measurement")
    return {
        "cpu_seconds": cpu_seconds,
        "requests": len(calls),
        "per_second": sum(start <= ended < start + seconds for _, ended in calls) / seconds,
        "latency_micros": {f"p{percent}": micros[len(micros) * percent // 100] for percent in (50, 99)},
    }


def main(library: str, addresses: list[str], **plan: Any) -> None:
    sys.path.insert(0, library)
    with importlib.import_module("kvstore").Client(addresses) as client:
        print(json.dumps(measure(client, **plan)))


if __name__ == "__main__":
    main(**json.loads(sys.argv[1]))
