"""Builds and runs the load generator in native/, which drives kvstore, etcd and Redis from the same event loop."""

import collections
import functools
import json
import os
import shutil
import subprocess
from collections.abc import Callable
from typing import Any

from harness.processes import output
from harness.program import ROOT
from machine import BenchError, cpu_seconds, thread_seconds
from servers import Cluster, Store

CLIENTS = 64
Result = dict[str, Any]


def compile_c(name, *arguments):
    """Compiles sources in native/ and returns the path of the result."""
    target = os.path.join(ROOT, ".build", "bench-tools", name)
    os.makedirs(os.path.dirname(target), exist_ok=True)
    command = [shutil.which("cc") or "clang", "-O2", "-Wall", "-D_GNU_SOURCE", "-o", target, *arguments]
    output(command, cwd=os.path.join(ROOT, "Tests", "Bench", "native"))
    return target


@functools.cache
def binary(grpc, tls):
    """Only the builds with gRPC need libnghttp2, and only those with TLS need OpenSSL."""
    sources = ["generator.c", "support.c", "http.c", "batch.c", "resp.c"]
    sources += ["grpc.c", "protobuf.c", "-lnghttp2"] * grpc + ["tls.c", "-lssl", "-lcrypto"] * tls
    return compile_c("generator" + "-grpc" * grpc + "-tls" * tls, *sources)


def security_options(cluster: Cluster) -> list[str]:
    """The process IDs let the generator measure the servers' CPU time for its handshakes."""
    if not cluster.credentials:
        return []
    authority, authorization = cluster.credentials
    return ["-c", authority, "-a", authorization, *(f"-p{pid}" for pid in cluster.pids)]


def generate(
    cluster,
    what,
    keys,
    seconds,
    warm_up,
    protocol,
    routes=b"",
    rate=0,
    value_bytes=100,
    once=range(0),
    clients=CLIENTS,
    depth=1,
    ports=None,
):
    """Runs gets, puts or txns on uniformly random keys. Raises BenchError if any response is an error or is wrong.

    Clients are spread over the nodes, unless `routes` gives a node index for each key. `rate` schedules a fixed number
    of requests per second. `once` is a range of a fixed permutation of the keys: each of its keys is requested once,
    and the run ends early if they run out. `ports` replaces the cluster's ports. If the cluster has credentials, HTTP
    and gRPC use TLS and send the token with each request.

    MODES in native/generator.c lists the protocols. Over RESP, each client sends pipelines of `depth` commands. Counts
    and rates are then of commands, and latencies are of whole pipelines. `once` gives each pipeline's first key."""
    times = round(warm_up * 1_000), round(seconds * 1_000)
    plan = (protocol, what, clients, depth, keys, value_bytes, *times, rate, once.start, len(once))
    options = security_options(cluster)
    program = binary(grpc=protocol.startswith("grpc"), tls=bool(options))
    command = [program, *options, *map(str, (*plan, *(ports or cluster.ports)))]
    done = subprocess.run(command, input=routes, capture_output=True, timeout=warm_up + seconds + 60)
    if done.returncode != 0:
        raise BenchError(f"{cluster.name}, {what} over {protocol}: {done.stderr.decode(errors='replace')}")
    return json.loads(done.stdout)


def with_cpu_time(cluster: Cluster, load: Callable[[], Result]) -> Result:
    """Runs `load` and adds the CPU time per operation to its result, once the backends have flushed."""
    nodes = [node.pid for node in cluster.members] if isinstance(cluster, Store) else []
    before, threads_before = cpu_seconds(cluster.pids), thread_seconds(nodes)
    result = load()
    result["drain_seconds"] = cluster.drain()
    used = cpu_seconds(cluster.pids) - before - result.get("handshake_server_cpu_seconds", 0)
    result["server_cpu_micros_per_operation"] = used * 1e6 / result["requests"]
    result["generator_cpu_micros_per_operation"] = result["cpu_seconds"] * 1e6 / result["requests"]
    by_name, busiest = collections.defaultdict(float), 0.0
    for thread, seconds in thread_seconds(nodes).items():
        micros = (seconds - threads_before.get(thread, 0)) * 1e6 / result["requests"]
        # An event loop's name ends with its index in its group.
        by_name[thread[0].partition("-#")[0]] += micros
        busiest = max(busiest, micros)
    return result | {"thread_cpu_micros_per_operation": by_name, "busiest_thread_cpu_micros_per_operation": busiest}
