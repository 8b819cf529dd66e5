"""The machines of one scenario: their installation, their failures, and what an operator can know about them."""

import glob
import json
import os
import random
import shlex
import shutil
import subprocess
import time

from harness import processes
from harness.cluster import Cluster
from harness.embedded import EmbeddedCluster
from harness.http import SECURITY
from harness.waiting import eventually
from scenario import CUT, FAIL, LATE, NEVER, NOW, ROLLBACK, WIPE, Failure, Scenario

CLIENT_PORT, CONTROL_PORT = 8001, 8000
PARTITIONS = 8


class LoopbackBlock:
    """Gives each machine a loopback address that no other test is likely to use. Links cannot be cut."""

    def __init__(self, names: tuple[str, ...]):
        block = f"127.{random.randint(1, 250)}.{random.randint(0, 250)}"
        self.addresses = {name: f"{block}.{number}" for number, name in enumerate(names, 1)}

    def namespace(self, _: str) -> None:
        return None


def configure(scenario: Scenario, executable: str, directory: str, network) -> Cluster:
    """The cluster without the nodes that join later."""
    settings = {
        "name": "operated",
        "partitions": PARTITIONS,
        "replication": dict(zip(("replicas", "write_quorum", "read_quorum"), scenario.policy, strict=True)),
        "heartbeat_ms": 300,
        "fail_after_ms": 1800,
        "replace_after_ms": 3000 if scenario.rereplicates else 3_600_000,
        "bootstrap_wait_ms": 3000,
        "allow_bootstrap": scenario.allows_bootstrap,
    }
    settings |= (
        {"security_folder": f"{directory}/security"} if scenario.is_secured else {"allow_insecure_network": True}
    )
    kind = EmbeddedCluster if scenario.is_embedded else Cluster
    return kind(executable, directory, len(scenario.configured), settings=settings, network=network, usual_ports=True)


class Machine:
    def __init__(self, name: str, cluster: Cluster):
        self.name, self.host, self.directory = name, cluster.net.addresses[name], cluster.data(name)
        self.server = cluster.servers.get(name) or cluster.server(name)
        self.namespace, self.usual_command = self.server.namespace, self.server.command
        self.available, self.restarts = NOW, False
        self.is_cut, self.is_dropped, self.is_rolled_back = False, False, False
        self.failed_pid: int | None = None
        self.has_directory = True
        self.has_data = True
        """Whether the directory certainly has replicas. A new member has none until the cluster is healthy."""
        self._old_directories = 0

    @property
    def is_healthy(self) -> bool:
        return self.server.runs and self.has_data and not (self.is_cut or self.is_dropped or self.is_rolled_back)

    @property
    def has_failed_storage(self) -> bool:
        """It ends when the node is stopped, or has rebuilt its directory by itself."""
        is_rebuilt = os.path.exists(f"{self.directory}/data.mdb")
        return self.server.runs and self.server.pid == self.failed_pid and not is_rebuilt

    def note_rejoin(self) -> None:
        """A node can move its data aside and rejoin as a new member, without the operator."""
        count = len(glob.glob(f"{self.directory}/.kv-old-*"))
        if count > self._old_directories:
            self.has_data = self.is_dropped = self.is_rolled_back = False
        self._old_directories = count

    def start(self, command: list[str] | None = None) -> None:
        self.server.command = command or self.usual_command
        self.server.start()
        self.restarts = False

    def copy_directory(self) -> None:
        """The copy is what a crash would leave."""
        shutil.rmtree(f"{self.directory}.copy", ignore_errors=True)
        self.server.pause()
        if self.server.runs:
            os.waitid(os.P_PID, self.server.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        subprocess.run(["cp", "-a", "--sparse=always", self.directory, f"{self.directory}.copy"], check=True)
        self.server.resume()


class Machines:
    def __init__(self, scenario: Scenario, executable: str, directory: str, network, log):
        self.scenario, self.executable, self.directory = scenario, executable, directory
        self.network, self.log = network, log
        cluster = configure(scenario, executable, directory, network)
        self.all = {name: Machine(name, cluster) for name in scenario.processes}
        self.configuration = cluster.path
        self.snapshot = os.path.join(directory, "backup.kvsnap")
        self.environment: dict[str, str] = {}
        self._rules: set[tuple[str, str]] = set()

    def url(self, name: str) -> str:
        return f"{'https' if self.scenario.is_secured else 'http'}://{self.all[name].host}:{CONTROL_PORT}"

    def kv(
        self, words: list[str], through: list[str], on: str | None = None, timeout: float | None = None
    ) -> subprocess.CompletedProcess:
        """Runs a client command with the control ports of `through` in KV_URL, or any command on a machine."""
        namespace = self.all[on].namespace if on else None
        command = [*(["nsenter", f"--net={namespace}"] if namespace else []), self.executable, *words]
        environment = processes.inherited() | self.environment | {"KV_URL": ",".join(map(self.url, through))}
        return subprocess.run(
            command,
            env=environment,
            cwd=self.directory,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=timeout,
        )

    def require(self, line: str, through: list[str] | None = None) -> None:
        """Repeats the command, because a cluster that is starting rejects it."""
        attempts = []

        def succeeds():
            attempts.append(self.kv(shlex.split(line), through or [self.scenario.founder]))
            return attempts[-1].returncode == 0 or time.sleep(0.5)

        eventually(succeeds, lambda: f"kv {line}: {attempts[-1].stderr}")

    def install(self) -> None:
        scenario = self.scenario
        if scenario.is_secured:
            self.require("security init --config cluster.json")
            SECURITY.use(f"{self.directory}/security")
            token = SECURITY.headers["Authorization"].removeprefix("Bearer ")
            self.environment = {"KV_CA": f"{self.directory}/security/ca.crt", "KV_TOKEN": token}
        self.create_cluster()

    def create_cluster(self) -> None:
        scenario = self.scenario
        joined = [name for name in scenario.nodes if name not in scenario.configured]
        for machine in self.all.values():
            if machine.name not in joined:
                machine.start()
        if not scenario.allows_bootstrap:
            # The manual's KV_URL lists all nodes, and the first to respond need not be the founder.
            self.require("bootstrap", list(reversed(scenario.configured)) if scenario.is_embedded else None)
        for machine in map(self.all.get, joined):
            self.require(f"invite {machine.name} --address {machine.host}")
            options = ["--join", f"{machine.name}.invite", "--data-dir", machine.directory]
            machine.usual_command = [self.executable, "node", *options]
            if machine.namespace is None:
                # On loopback, a joining node would pick random ports.
                ports = {"": CLIENT_PORT, "PEER_": 9001} | ({"CONTROL_": CONTROL_PORT} if scenario.is_embedded else {})
                machine.server.environment = {f"KV_NODE_{k}LISTEN": f"{machine.host}:{v}" for k, v in ports.items()}
            machine.start()

    def health(self, through: list[str]) -> dict | str:
        """What `kv status` shows, or its error."""
        done = self.kv(["status", "-o", "json", "--timeout", "2s"], through)
        return json.loads(done.stdout) if done.returncode == 0 else done.stderr

    def strike(self, failures: list[Failure]) -> None:
        self.log(f"incident: {failures}")
        for failure in failures:
            machine = self.all[failure.name]
            machine.available, machine.restarts = failure.available, failure.restarts
            if failure.kind == CUT and machine.namespace:
                machine.is_cut = True
            elif failure.kind == FAIL:
                machine.failed_pid = machine.server.pid
            else:
                machine.server.kill()
        self._update_network()
        for failure in failures:
            machine = self.all[failure.name]
            if failure.kind in (WIPE, FAIL, ROLLBACK):
                machine.server.pause()
                shutil.rmtree(machine.directory, ignore_errors=True)
                machine.server.resume()
                machine.has_data, machine.has_directory = False, failure.kind == ROLLBACK
            if failure.kind == ROLLBACK:
                os.rename(f"{machine.directory}.copy", machine.directory)
                machine.is_rolled_back = True
            if machine.restarts and machine.available == NOW:
                machine.start()

    def return_late_machines(self) -> bool:
        late = [machine for machine in self.all.values() if machine.available == LATE]
        for machine in late:
            self.log(f"{machine.name} is available again" + " and restarts" * machine.restarts)
            machine.available, machine.is_cut = NOW, False
            if machine.restarts:
                machine.start()
        self._update_network()
        return bool(late)

    def repair_network(self) -> bool:
        """Whether there was anything to repair."""
        cut = [machine for machine in self.all.values() if machine.is_cut and machine.available == NOW]
        for machine in cut:
            machine.is_cut = False
        self._update_network()
        return bool(cut)

    def _update_network(self) -> None:
        """The machines that are cut off still reach each other, and clients reach all."""
        machines = self.all.values()
        wanted = {(one.name, other.name) for one in machines for other in machines if one.is_cut != other.is_cut}
        for rule in wanted - self._rules:
            self.network.drop(*rule)
        for rule in self._rules - wanted:
            self.network.restore(*rule)
        self._rules = wanted

    @property
    def remaining_nodes(self) -> list[Machine]:
        return [self.all[name] for name in self.scenario.nodes if self.all[name].available != NEVER]

    def note_health(self) -> None:
        self.repair_network()
        for machine in self.all.values():
            if machine.available == NOW:
                machine.has_directory = machine.has_data = True
                machine.is_dropped = machine.is_rolled_back = False
