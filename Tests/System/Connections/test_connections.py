"""Every row of SCENARIOS runs against the Swift client and both Python clients, each in its own process."""

import contextlib
import pathlib
import re
import select
import subprocess
import sys
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor

from front import Front
from harness.cluster import Cluster
from harness.ports import LOOPBACK
from harness.processes import end, inherited, spawn
from harness.program import ROOT, executable
from harness.waiting import eventually
from scenarios import PATIENCE, SCENARIOS, SLOW

HERE = pathlib.Path(__file__).parent
CLIENTS = ("swift", "blocking", "asyncio")


def command(client, timeout, url):
    if client == "swift":
        return [str(pathlib.Path(executable(build=False)).with_name("kv-client-driver")), str(timeout), "given", url]
    return [sys.executable, str(HERE / "python_driver.py"), client, str(timeout), url]


class Trial(contextlib.ExitStack):
    """One client in one scenario, with its own proxy, CA file and key."""

    def start(self, test, name, client):
        scenario, self.test, self.key = SCENARIOS[name], test, f"{name}.{client}"
        directory = test.directory / self.key
        directory.mkdir()
        self.old_ca, self.new_ca = ((test.security[each] / "ca.crt").read_text() for each in ("old", "new"))
        self.ca, self.hung_names, slow_names = (directory / each for each in ("ca.crt", "hung", "slow"))
        self.ca.write_text(self.old_ca)
        self.front = Front(scenario.host.replace("localhost", LOOPBACK), test.cluster.http["worker1"])
        self.callback(self.front.close)
        self.present("old")
        self.front.handshake_seconds = SLOW if scenario.slow == "handshakes" else 0
        if scenario.slow == "names":
            slow_names.touch()
        paths = {
            "KV_CA": self.ca,
            "SSL_CERT_FILE": test.security["new"] / "ca.crt",
            "LD_PRELOAD": test.directory / "slow_names.so",
            "SLOW_NAMES": slow_names,
            "HUNG_NAMES": self.hung_names,
            "PYTHONPATH": f"{ROOT}/Sources/Clients/Python",
        }
        arguments = command(client, scenario.timeout, f"https://{scenario.host}:{self.front.port}")
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        environment = inherited() | {variable: str(path) for variable, path in paths.items()}
        self._process = self.enter_context(spawn(arguments, env=environment, text=True, **pipes))
        self.callback(end, self._process)

    def run(self, operation):
        print(operation, self.key, file=self._process.stdin, flush=True)
        if not select.select([self._process.stdout], [], [], 2 * PATIENCE)[0]:
            raise TimeoutError(f"{operation} does not return")
        return self._process.stdout.readline().strip()

    def expect(self, operation, pattern):
        self.test.assertRegex(self.run(operation), f"^{pattern}$")

    def repeat(self, operation, until, before=lambda: None):
        results = []

        def succeeds():
            before()
            results.append(self.run(operation))
            return re.fullmatch(until, results[-1])

        eventually(succeeds, lambda: f"{operation} returns {results[-1]!r} instead of {until!r}", PATIENCE)

    def expect_no_request(self):
        """Writes fail until the client has tried a new connection, and nothing is sent on it."""
        self.front.cut()
        connections, requests = self.front.connections, len(self.front.requests)
        # A read comes first, because a write on a connection that was just cut has an unknown outcome.
        self.expect("get", "failed: .*")
        eventually(lambda: self.expect("incr", "failed: .*") or self.front.connections > connections, "a connection")
        self.test.assertEqual((self.front.requests[requests:], self.front.plain_connections), ([], 0))

    def present(self, authority):
        self.front.present(self.test.security[authority])
        self.front.cut()

    def put(self):
        self.test.cluster.ask(f"/kv/{self.key}", "worker1", "PUT", {"value": "v"})


class ConnectionTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.directory = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="kv-connections-")))
        kv, cls.security = executable(build=False), {}
        library = cls.directory / "slow_names.so"
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, HERE / "slow_names.c", "-ldl"], check=True)
        for name in ("old", "new"):
            Cluster(kv, cls.directory / name, 1, settings={"security_folder": "security"}).command("security", "init")
            cls.security[name] = cls.directory / name / "security"
        cls.cluster = cls.enterClassContext(Cluster(kv, cls.directory / "cluster", 1, settings={"partitions": 4}))

    def play(self, name, client):
        with Trial() as trial:
            trial.start(self, name, client)
            SCENARIOS[name].play(trial)

    def check(self, name):
        with ThreadPoolExecutor() as pool:
            runs = {client: pool.submit(self.play, name, client) for client in CLIENTS}
        for client, run in runs.items():
            with self.subTest(client):
                run.result()


for row in SCENARIOS:
    setattr(ConnectionTests, f"test_{row}", lambda self, row=row: self.check(row))
