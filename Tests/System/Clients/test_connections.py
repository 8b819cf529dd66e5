"""Every row of SCENARIOS runs against the clients that it names, each in its own process."""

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
from harness.drivers import CLIENTS, driver_command
from harness.ports import LOOPBACK
from harness.processes import end, inherited, spawn
from harness.program import ROOT, executable
from harness.waiting import eventually
from scenarios import PATIENCE, SCENARIOS, SLOW

HERE = pathlib.Path(__file__).parent


def command(client, timeout, url):
    if client in CLIENTS:
        return driver_command(client, timeout, [url])
    if client == "swift":
        return [str(pathlib.Path(executable(build=False)).with_name("kv-client-driver")), str(timeout), "given", url]
    return [sys.executable, str(HERE / "python_driver.py"), client, str(timeout), url]


class Trial(contextlib.ExitStack):
    """One client in one scenario, with its own proxy, CA file and key."""

    def start(self, test, name, client):
        scenario, self.test, self.key = SCENARIOS[name], test, f"{name}.{client}"
        self.client = client
        self.directory = directory = test.directory / self.key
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
            "NODE_EXTRA_CA_CERTS": self.ca,
            "SSL_CERT_FILE": self.ca if client == "go" else test.security["new"] / "ca.crt",
            "LD_PRELOAD": test.directory / "slow_names.so",
            "SLOW_NAMES": slow_names,
            "HUNG_NAMES": self.hung_names,
            "PYTHONPATH": f"{ROOT}/Sources/Clients/Python",
        }
        self._url, self._processes = f"https://{scenario.host}:{self.front.address[1]}", []
        self._environment = inherited() | {variable: str(path) for variable, path in paths.items()}
        if client != "cli":
            self._process = self._spawn(command(client, scenario.timeout, self._url), stdout=subprocess.PIPE)

    def _spawn(self, arguments, **pipes):
        process = self.enter_context(spawn(arguments, env=self._environment, text=True, stdin=subprocess.PIPE, **pipes))
        self.callback(end, process)
        self._processes.append(process)
        return process

    def kv(self, *arguments):
        return self._spawn([executable(build=False), "--url", self._url, *arguments], stdout=subprocess.DEVNULL)

    def signal(self, number):
        for process in self._processes:
            process.send_signal(number)

    def run(self, operation, suffix="", key=None):
        """`suffix` extends the key, and may add an argument after a space. `key` replaces it."""
        print(operation, self.key + suffix if key is None else key, file=self._process.stdin, flush=True)
        if not select.select([self._process.stdout], [], [], 2 * PATIENCE)[0]:
            raise TimeoutError(f"{operation} does not return")
        return self._process.stdout.readline().strip()

    def expect(self, operation, pattern, suffix=""):
        self.test.assertRegex(self.run(operation, suffix), f"^{pattern}$")

    def repeat(self, operation, until, before=lambda: None, suffix=""):
        results = []

        def succeeds():
            before()
            results.append(self.run(operation, suffix))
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

    def await_noticed_cut(self):
        """A write on a cut connection has an unknown outcome. Only Python checks a connection before it reuses it."""
        if self.client == "swift":
            half_closed, sockets = f":{self.front.address[1]:04X} 08 ", pathlib.Path("/proc/net/tcp")
            eventually(lambda: half_closed not in sockets.read_text(), "the client closes its connections", PATIENCE)

    def present(self, authority):
        self.front.present(self.test.security[authority])
        self.front.cut()

    def put(self, key=None, value="v"):
        self.test.cluster.ask(f"/kv/{key or self.key}", "worker1", "PUT", {"value": value})

    def get(self, key):
        entries = self.test.cluster.ask(f"/keys?values=true&limit=1&prefix={key}", "worker1")["keys"]
        return entries[0]["value"] if entries and entries[0]["key"] == key else None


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
            runs = {client: pool.submit(self.play, name, client) for client in SCENARIOS[name].clients}
        for client, run in runs.items():
            with self.subTest(client):
                run.result()


for row in SCENARIOS:
    setattr(ConnectionTests, f"test_{row}", lambda self, row=row: self.check(row))
