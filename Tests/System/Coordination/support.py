"""Starts lock holders as processes."""

import os
import select
import sys
import unittest
from subprocess import PIPE

import kvstore
from harness import processes
from harness.suite import shared_cluster
from harness.waiting import eventually


class LockCase(unittest.TestCase):
    def setUp(self):
        self.cluster, self.name = shared_cluster(), self.id()
        self.url = ",".join(self.cluster.url(node) for node in self.cluster.nodes)
        self.store = self.enterContext(kvstore.Client(self.url.split(","), timeout=60))

    def spawn(self, command, **options):
        environment = processes.inherited() | {"PYTHONPATH": os.pathsep.join(sys.path)}
        options = {"stdin": PIPE, "stdout": PIPE, "stderr": PIPE, "bufsize": 0, "env": environment} | options
        process = self.enterContext(processes.spawn(command, **options))
        self.addCleanup(processes.end, process)
        return process

    def arguments(self, **options):
        options = {"url": self.url, "ttl": 600} | options
        return [self.name, *(word for name, value in options.items() for word in (f"--{name}", str(value)))]

    def command_line(self, *command, **options):
        return [self.cluster.executable, "lock", *self.arguments(**options), "--", *command]

    def cli(self, script="echo $KV_FENCING_TOKEN; exec cat", **options):
        return self.spawn(self.command_line("sh", "-c", script, **options))

    def python(self, **options):
        return self.spawn([sys.executable, "-B", "-m", "holder", *self.arguments(**options)])

    def line(self, process):
        self.assertTrue(select.select([process.stdout], [], [], 120)[0], "the process printed nothing")
        return process.stdout.readline().decode().strip() or self.fail(process.stderr.read().decode())

    def token(self, process):
        return kvstore.FencingToken.parse(self.line(process))

    def exits(self, process, status):
        process.wait(120)
        errors = process.stderr.read().decode()
        self.assertEqual(process.returncode, status, errors)
        return errors

    def finish(self, process, status=0):
        process.stdin.close()
        self.exits(process, status)

    def keys(self):
        return list(self.store.keys(self.name))

    def await_waiters(self, count):
        eventually(lambda: sum("}/" in key for key in self.keys()) == count, f"{count} waiters")

    def await_renewal(self):
        before = self.store.get(self.name).expires_at
        eventually(lambda: self.store.get(self.name).expires_at > before, "a renewal")
