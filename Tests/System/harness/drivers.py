"""The JavaScript client and the Go example, as processes that read one command from each line and respond with one.

    read KEY                           ok VERSION VALUE | absent
    write KEY VALUE [absent|VERSION]   ok VERSION | condition_failed [VERSION]
    remove KEY [VERSION]               ok | condition_failed [VERSION]
    add KEY AMOUNT                     ok VERSION SUM
    view PREFIX                        done; follows the prefix from then on
    state                              {"view": {KEY: VALUE}}, the last state that the follower got
    lock NAME TTL                      ok TOKEN; waits for up to 60 s
    hold SECONDS                       held after that time, or lost as soon as the lock is
    unlock                             ok | lost

Any command can also respond with `failed: ...` if it had no effect, or with `unknown: ...`."""

import os
import select
import subprocess

from .processes import end, inherited, spawn
from .program import ROOT

CLIENTS = ("javascript", "go")
HUNG_SECONDS = 120


def driver_command(client, timeout, urls):
    """The job `go` builds the Go driver, and sets GO_DRIVER to its path."""
    if client == "go":
        return [os.environ["GO_DRIVER"], str(timeout), *urls]
    return ["node", f"{ROOT}/Tests/System/JavaScriptClient/driver.mjs", str(timeout), *urls]


class Driver:
    """Its process is killed when the thread that created it exits."""

    def __init__(self, client, timeout, urls, environment=None):
        self.client, pipes = client, {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        command = driver_command(client, timeout, urls)
        self.process = spawn(command, env=inherited() | (environment or {}), text=True, **pipes)

    def run(self, *words):
        """Raises OSError if the process hangs or exits."""
        print(*words, file=self.process.stdin, flush=True)
        if not select.select([self.process.stdout], [], [], HUNG_SECONDS)[0]:
            raise TimeoutError(f"the {self.client} driver does not respond to {words}")
        if not (line := self.process.stdout.readline()):
            raise OSError(f"the {self.client} driver exited during {words}")
        return line.strip()

    def close(self):
        with self.process:
            end(self.process)
