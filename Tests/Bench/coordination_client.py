"""Builds and runs the client in native/coordination, which drives kvstore and etcd from the same event loop."""

import contextlib
import functools
import json
import resource
import subprocess
from collections.abc import Callable, Iterator

from generator import Result, compile_c
from harness.processes import end, output, spawn
from machine import BenchError

PATIENCE = 60
WAVE, EXPECT_KILL = b"w", b"k"
Watchers = Callable[[bytes], Result]
"""Executes a command of watchers.c, and returns its counters."""


@functools.cache
def binary(grpc: bool) -> str:
    names = ["main", "links", "http_calls", "listings", "locks", "watchers", "watch_protocols"] + ["grpc_calls"] * grpc
    sources = ["support.c", "protobuf.c", *(f"coordination/{name}.c" for name in names)]
    return compile_c("coordination" + "-grpc" * grpc, *sources, *["-lnghttp2"] * grpc)


def raise_descriptor_limit() -> None:
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


def command(protocol: str, load: str, key: str, count: int, seconds: float, ports: list[int]) -> list[str]:
    return [binary(protocol != "http"), *map(str, (protocol, load, key, count, round(seconds * 1_000), *ports))]


def rate(protocol: str, load: str, key: str, count: int, seconds: float, ports: list[int]) -> Result:
    """Runs the load "list" on a prefix with `count` keys, or "lock" on an unused name with `count` waiters."""
    return json.loads(output(command(protocol, load, key, count, seconds, ports)))


@contextlib.contextmanager
def watching(
    protocol: str, load: str, prefix: str, count: int, ports: list[int], patience: float = PATIENCE
) -> Iterator[Watchers]:
    """Opens watchers of one "prefix" or of distinct "keys" on the first port. The prefix must have no keys."""
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with spawn(command(protocol, load, prefix, count, patience, ports), bufsize=0, **pipes) as process:

        def execute(order: bytes) -> Result:
            # If the client has exited, its error output has the reason.
            with contextlib.suppress(BrokenPipeError):
                process.stdin.write(order)
            if line := process.stdout.readline():
                return json.loads(line)
            reason = process.stderr.read().decode(errors="replace") or f"exit status {process.wait()}"
            raise BenchError(f"{load} watchers over {protocol}: {reason}")

        try:
            execute(b"")
            yield execute
        finally:
            end(process)
