"""A cluster whose servers change between an older program and this one, with one configuration file throughout."""

import contextlib
import os
import re
import sqlite3
import subprocess
import threading
from collections.abc import Callable
from typing import Any

from cluster import CONTROLLER, NODES, Cluster
from embedded import Embedded
from harness.http import get_json
from harness.ports import host_port
from harness.processes import output
from harness.program import say
from tools import Nothing

START_SECONDS, HEAL_SECONDS, COMMAND_SECONDS = 60, 120, 90


def newest_level(program: str) -> int:
    """The highest cluster level that a binary supports."""
    return int(re.findall(r"cluster level (\d+)", output([program, "version"]))[0])


class Releases(Cluster):
    """Everybody runs `old` at first."""

    def __init__(self, old: str, new: str, folder: str, backend: str, net: Any) -> None:
        self.old, self.new = old, new
        super().__init__(old, folder, backend, net, Nothing(), False, [])
        self.programs = dict.fromkeys((*self.separate, *self.present), old)

    @property
    def admin(self) -> tuple[str, int]:
        """The address of the admin API."""
        return self.http[CONTROLLER]

    def order(self, is_rollback: bool) -> list[str]:
        """The controller is upgraded first and rolled back last: `kv upgrade next` is its command."""
        return [*self.present, CONTROLLER] if is_rollback else [CONTROLLER, *self.present]

    def configuration(self) -> dict[str, Any]:
        """Times are those of configs/*.json: who upgrades changes nothing for it."""
        configuration = super().configuration()
        configuration["cluster"] |= {"heartbeat_ms": 500, "fail_after_ms": 3000, "replace_after_ms": 5000}
        configuration["nodes"] = [node for node in configuration["nodes"] if node["name"] not in self.away]
        return configuration

    def command(self, *arguments: str, patience: float = COMMAND_SECONDS) -> subprocess.CompletedProcess[str]:
        """Runs the new program's `kv` against the controller."""
        host, port = self.admin
        return subprocess.run(
            [self.new, *arguments, "--url", f"http://{host}:{port}"], capture_output=True, text=True, timeout=patience
        )

    def must(self, *arguments: str) -> str:
        """What the command printed; raises OSError unless it succeeded."""
        result = self.command(*arguments)
        if result.returncode != 0:
            raise OSError(f"kv {' '.join(arguments)}: status {result.returncode}: {result.stdout}{result.stderr}")
        return result.stdout

    def exchange(self, name: str, program: str, note: Callable[[str], None]) -> None:
        """Stops a server, starts it with the other program, and waits until everything is whole, as the guide says.
        `note` is told of each phase."""
        if name != CONTROLLER and self.programs[name] == self.old:
            note("handing over")
            self.must("upgrade", "next", name)
        server = self.servers[name]
        note("stopping")
        status = server.stop()
        if status != 0:
            raise OSError(f"{name} did not stop cleanly: status {status}\n{server.log_end()}")
        server.command[0] = program
        note("starting")
        server.start()
        self.programs[name] = program
        self.expect_whole(name)

    def expect_whole(self, name: str) -> None:
        def check(_: str | None) -> None:
            if self.servers[name].ended_by_itself() is not None:
                raise OSError(f"{name} does not start:\n{self.servers[name].log_end()}")

        seconds, problem = self.await_whole(HEAL_SECONDS, check)
        if problem:
            raise OSError(f"not whole {seconds:.0f} s after {name} was started: {problem}")

    def refusal(self, name: str) -> str:
        """What the old program says when it is started on this server's folder; raises OSError when it stays."""
        server = self.servers[name]
        server.stop()
        before = os.path.getsize(server.log)
        server.command[0] = self.old
        server.start()
        try:
            status = server.process.wait(START_SECONDS)
        except subprocess.TimeoutExpired:
            raise OSError(f"the old program works in the folder of {name}") from None
        with open(server.log, errors="replace") as file:
            file.seek(before)
            words = file.read().strip()
        server.command[0] = self.new
        server.start()
        self.expect_whole(name)
        if status == 0:
            raise OSError(f"the old program ended with status 0 in the folder of {name}: {words}")
        return words

    def level(self) -> int:
        return self.ask("/upgrade")["level"]

    def markers(self) -> dict[str, str]:
        """What the folders say of their format, by server."""
        texts = {}
        for name in self.programs:
            with open(os.path.join(self.data(name), ".kv", "backend")) as file:
                texts[name] = file.readline().strip()
            if os.path.exists(database := os.path.join(self.data(name), "kv.sqlite3")):
                with contextlib.closing(sqlite3.connect(f"file:{database}?mode=ro", uri=True)) as connection:
                    texts[name] += f", sqlite {connection.execute('PRAGMA user_version').fetchone()[0]}"
        return texts


class EmbeddedReleases(Releases, Embedded):
    """The controller runs inside the nodes, and each node has a Redis listener."""

    def prepare_folders(self) -> None:
        self.redis = {name: self.address(name, 6379) for name in self.present}
        super().prepare_folders()

    def server_settings(self, name: str) -> dict[str, Any]:
        listeners = {"redis": [{"listen": host_port(self.redis[name])}]} if name in self.redis else {}
        return super().server_settings(name) | listeners

    @property
    def admin(self) -> tuple[str, int]:
        return self.consoles[self.present[0]]

    def order(self, is_rollback: bool) -> list[str]:
        """The active controller's node is first, so that a node of the other release has to take over."""
        active = self.ask("/health")["active"]
        say(f"the controller runs on {active}")
        return sorted(self.present, key=lambda name: name != active)


class Listener:
    """Notes what the controller says of the cluster's health while it is changed, in order, without repetitions."""

    def __init__(self, cluster: Releases) -> None:
        self.cluster = cluster
        self.step, self.said = "", dict[tuple[str, str, str], int]()
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)

    def run(self) -> None:
        while not self.stopping.wait(0.25):
            try:
                health = get_json(self.cluster.admin, "/health")
            except OSError:
                continue
            if health["verdict"] != "ok":
                said = (self.step, health["verdict"], "; ".join(health["reasons"]))
                self.said[said] = self.said.get(said, 0) + 1

    def stop(self) -> None:
        self.stopping.set()
        self.thread.join()
        for (step, verdict, reasons), times in self.said.items():
            say(f"{step}: {verdict}, {times} times: {reasons}")


__all__ = ["CONTROLLER", "NODES", "EmbeddedReleases", "Listener", "Releases", "newest_level"]
