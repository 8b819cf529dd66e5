"""Instances of the `sessions` example, from the debug build or from the directory in TEST_EXAMPLES."""

import contextlib
import json
import os
import random
import shutil
import socket
import subprocess
import tempfile
import unittest

from harness import ports, processes
from harness.http import request
from harness.program import ROOT, executable
from harness.waiting import eventually

INSTANCES = range(1, 6)
OFFSETS = [tens + instance for tens in (0, 10, 20, 30) for instance in INSTANCES]


def example(name):
    outside = os.environ.get("TEST_EXAMPLES")
    return f"{outside}/{name}" if outside else f"{ROOT}/.build/debug/kv-example-{name}"


def free_base():
    """A base port for `sessions` whose ports are all free."""
    for base in random.sample(ports.PORTS[: -OFFSETS[-1]], 50):
        with contextlib.ExitStack() as stack, contextlib.suppress(OSError):
            for offset in OFFSETS:
                stack.enter_context(socket.socket()).bind((ports.LOOPBACK, base + offset))
            return base
    raise OSError("no range of ports is free")


class ServiceCase(unittest.TestCase):
    """Each test starts with three ready instances."""

    def setUp(self):
        self.directory = self.enterContext(tempfile.TemporaryDirectory())
        self.base = free_base()
        self.servers = {}
        for number in (1, 2, 3):
            self.start(number)
        self.await_health()

    def start(self, number, members=3):
        command = [example("sessions"), str(number), str(self.base)]
        server = processes.Server(
            f"app{number}", command, f"{self.directory}/app{number}.log", {"MEMBERS": str(members)}
        )
        self.addCleanup(server.kill)
        server.start()
        self.servers[number] = server

    def wipe(self, number):
        shutil.rmtree(f"{self.directory}/data/sessions/app{number}")

    def kv(self, *arguments):
        url = ",".join(f"127.0.0.1:{self.base + 30 + number}" for number in (1, 2, 3))
        command = [executable(build=False), *arguments, "--url", url]
        return subprocess.run(command, capture_output=True, text=True, env=processes.inherited())

    def await_health(self):
        def is_healthy():
            for server in self.servers.values():
                server.check()
            return self.kv("status", "--wait", "5").returncode == 0

        eventually(is_healthy, lambda: self.kv("status").stdout)
        for number in self.servers:
            self.await_ready(number)

    def await_ready(self, number):
        def is_ready():
            self.servers[number].check()
            return self.call(number, "GET", "/ready")[0] == 200

        eventually(is_ready, lambda: f"app{number}: {self.call(number, 'GET', '/ready')}")

    def call(self, number, method, path):
        """The status and the body. A lost connection is an unknown outcome, like status 504."""
        try:
            status, _, body = request((ports.LOOPBACK, self.base + number), method, path, timeout=120)
        except OSError as error:
            return 504, str(error).encode()
        return status, body

    def succeed(self, number, method, path):
        status, body = self.call(number, method, path)
        self.assertEqual(status, 200, body)
        return json.loads(body)
