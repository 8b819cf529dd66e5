"""Runs suites as processes, several at a time, each with its own ports and log."""

import contextlib
import dataclasses
import functools
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable

from results import Result
from suites import ROOT, Options, Suite

# Below the ephemeral range, so that no outgoing connection takes a port while its server restarts.
PORTS = range(12_000, 32_000)
MAXIMUM_JOBS = 16
STOP_SECONDS = 30
# Linux may divide the CPU among sessions before it looks at the priority of a process, and each suite has its own.
LOWEST_PRIORITY = '[ ! -w /proc/self/autogroup ] || echo 19 >/proc/self/autogroup; exec nice -n 19 "$@"'
BACKGROUND_SLOWDOWN = 2
"""How many times its usual limit a suite may take if it gets only idle CPU time."""
NAMESPACE = ["unshare", "--map-root-user", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]


@functools.cache
def network_prefix() -> list[str]:
    """The command that gives a process its own loopback network, where the machine allows it."""
    try:
        return NAMESPACE if subprocess.run([*NAMESPACE, "true"], capture_output=True).returncode == 0 else []
    except FileNotFoundError:
        return []


def ports_of(slot: int, jobs: int) -> str:
    count = len(PORTS) // jobs
    return f"{PORTS[slot * count]}-{PORTS[(slot + 1) * count - 1]}"


class Job:
    """A running suite."""

    def __init__(self, suite: Suite, options: Options, ports: str, is_shown: bool):
        self.suite, self._log, self._began = suite, options.logs / f"{suite.name}.log", time.monotonic()
        own = {"TEST_PORTS": ports, "PYTHONUNBUFFERED": "1"}
        own |= {} if suite.is_short else {"TEST_FULL": "1"}
        own |= {} if options.seed is None else {"TEST_SEED": str(options.seed)}
        # A shell reports a missing program in the log, like any other failure.
        command = ["sh", "-c", LOWEST_PRIORITY if options.is_background else 'exec "$@"', "sh", *suite.command(options)]
        self._limit: float = 60 * suite.minutes * (BACKGROUND_SLOWDOWN if options.is_background else 1)
        with self._log.open("wb") as output:
            self._process = subprocess.Popen(
                [*(network_prefix() if suite.has_own_network else []), *command],
                cwd=ROOT,
                env=os.environ | own | suite.environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
        self._shown = self._log.open("rb") if is_shown else None

    def poll(self) -> Result | None:
        """The result, once the suite has exited or exceeded its time limit."""
        before = os.times()
        status, seconds = self._process.poll(), time.monotonic() - self._began
        if self._shown:
            sys.stdout.buffer.write(self._shown.read())
            sys.stdout.flush()
        if status is None and seconds < self._limit:
            return None
        self.stop()
        # The totals of children grow when one is reaped, and no other was reaped since `before`.
        after = os.times()
        cpu = after.children_user + after.children_system - before.children_user - before.children_system
        return dataclasses.replace(Result.read(self.suite, status, seconds, self._log), cpu_seconds=cpu)

    def stop(self) -> None:
        """Lets the suite stop its servers, then kills whatever is left of its process group."""
        with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
            os.killpg(self._process.pid, signal.SIGTERM)
            self._process.wait(STOP_SECONDS)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGKILL)
        self._process.wait()
        if self._shown:
            self._shown.close()


def run(suites: list[Suite], options: Options, jobs: int, finished: Callable[[Result], None], is_shown: bool) -> None:
    """Starts the suites in order, except that those which run alone come last. `is_shown` prints their output."""
    waiting = sorted(suites, key=lambda suite: suite.runs_alone)
    running: dict[int, Job] = {}
    options.logs.mkdir(parents=True, exist_ok=True)
    try:
        while waiting or running:
            while waiting and len(running) < (1 if waiting[0].runs_alone else jobs):
                suite, slot = waiting.pop(0), min(set(range(jobs)) - running.keys())
                running[slot] = Job(suite, options, ports_of(slot, jobs), is_shown)
            time.sleep(0.05)
            for slot, job in list(running.items()):
                if result := job.poll():
                    del running[slot]
                    finished(result)
    finally:
        for job in running.values():
            job.stop()
