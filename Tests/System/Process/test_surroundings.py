"""A server outlasts its log's reader, signals and odd file systems, and the status says what it has noticed."""

import contextlib
import fcntl
import json
import os
import pathlib
import signal
import socket
import subprocess
import tempfile
import unittest

from harness import processes
from harness.cluster import Cluster
from harness.configuration import CONTROLLER, FAST_DETECTION
from harness.embedded import EmbeddedCluster
from harness.http import Connection, request
from harness.program import executable
from harness.waiting import await_ready, eventually

LOOPBACK_NAME = "0x7f000001"
"""To the configuration this is a host name. Every resolver maps it to 127.0.0.1, without an entry in /etc/hosts."""


class Case(unittest.TestCase):
    def make(self, kind=Cluster, nodes=1, settings=None, **options):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kv-surroundings-")))
        settings = FAST_DETECTION | {"partitions": 4, "replace_after_ms": 600_000} | (settings or {})
        self.cluster = kind(executable(), self.directory, nodes, settings=settings, **options)
        self.addCleanup(self.cluster.kill)
        return self.cluster

    def until(self, condition, what):
        await_ready(self.cluster.servers.values(), lambda: None if condition() else f"waiting for {what}", 120)

    def await_note(self, start):
        self.until(lambda: any(note.startswith(start) for note in self.cluster.ask("/health")["notes"]), start)

    def await_write(self, name):
        self.until(lambda: self.cluster.ask("/kv/key", name, "PUT", {"value": "value"}), f"a write through {name}")


class Pipe:
    """A server's standard error, which nothing reads unless the test does."""

    def __init__(self, server):
        self.path = f"{server.log}.pipe"
        os.mkfifo(self.path)
        self.descriptor, self.text = os.open(self.path, os.O_RDWR | os.O_NONBLOCK), b""
        server.command = ["sh", "-c", 'exec "$@" 2>"$0"', self.path, *server.command]

    def close(self):
        os.close(self.descriptor)

    def fill(self):
        with contextlib.suppress(BlockingIOError):
            for _ in range(fcntl.fcntl(self.descriptor, fcntl.F_GETPIPE_SZ)):
                os.write(self.descriptor, b"\n")

    def records(self):
        with contextlib.suppress(BlockingIOError):
            while True:
                self.text += os.read(self.descriptor, 1 << 20)
        return [json.loads(line) for line in self.text.split(b"\n")[:-1] if line]


class Logs(Case):
    def start(self, nodes):
        cluster = self.make(nodes=nodes, extra=lambda name: {"log": {"format": "json"}})
        pipes = {name: self.enterContext(contextlib.closing(Pipe(server))) for name, server in cluster.servers.items()}
        cluster.start()
        for pipe in pipes.values():
            pipe.fill()
        return cluster, pipes

    def test_a_failover_and_a_stop_complete_while_no_log_is_read(self):
        cluster, pipes = self.start(nodes=3)
        cluster.servers["worker3"].kill()
        self.until(lambda: cluster.ask("/health")["nodes"]["down"] == 1, "the failure")
        self.await_write("worker1")
        self.assertEqual(cluster.servers["worker2"].stop(patience=120), 0)
        self.until(lambda: any("worker3" in record["message"] for record in pipes[CONTROLLER].records()), "the line")

    def test_the_lines_beyond_the_buffer_are_counted(self):
        cluster, pipes = self.start(nodes=1)
        sent = 0

        def lost():
            metrics = request(cluster.http["worker1"], "GET", "/metrics")[2].decode().splitlines()
            return next(int(line.split()[1]) for line in metrics if line.startswith("kv_log_lines_lost_total "))

        # Each delete is an audit record. Control characters make its line long, because JSON escapes them.
        with contextlib.closing(Connection(cluster.http["worker1"])) as connection:
            while not lost():
                self.assertLess(sent, 50_000)
                for number in range(sent, sent + 200):
                    connection.json("DELETE", f"/keys?prefix={number}{'%01' * 180}")
                sent += 200
        self.await_write("worker1")
        self.await_note("worker1 has lost ")

        def count(message):
            return [int(r.get("lines", 1)) for r in pipes["worker1"].records() if r["message"].startswith(message)]

        self.until(lambda: sum(count("log lines lost")) == lost(), "the report of the loss")
        self.until(lambda: len(count("audit")) + lost() >= sent, "the buffered lines")
        self.assertGreater(len(pipes["worker1"].text), 4 << 20)


class Signals(Case):
    def test_servers_outlast_sighup(self):
        cluster = self.make()
        cluster.start()
        for server in cluster.servers.values():
            server.process.send_signal(signal.SIGHUP)
        self.await_write("worker1")
        self.assertEqual([server.stop() for server in cluster.servers.values()], [0, 0])

    def test_kv_up_ends_with_its_terminal(self):
        cluster = self.make()
        quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL, "env": processes.inherited()}
        up = processes.spawn(["env", "--default-signal", executable(), "up", "--config", cluster.path], **quiet)
        self.addCleanup(processes.end, up)
        cluster.await_healthy()
        up.send_signal(signal.SIGHUP)
        self.assertEqual(up.wait(120), -signal.SIGHUP)

        def is_closed(address):
            with socket.socket() as probe:
                return probe.connect_ex(address) != 0

        def has_exited():
            return subprocess.run(["pgrep", "-f", cluster.path], capture_output=True).returncode == 1

        eventually(lambda: all(map(is_closed, cluster.http.values())) and has_exited(), "the end of the servers")


class Names(Case):
    def rename_peer_host(self, content):
        node = content["nodes"][0]
        node["peer_listen"] = node["peer_listen"].replace("127.0.0.1", LOOPBACK_NAME)

    def test_a_name_that_resolves_to_loopback_is_noted_before_and_after_the_cluster_forms(self):
        cluster = self.make(EmbeddedCluster, nodes=2, settings={"allow_insecure_network": True})
        cluster.edit(self.rename_peer_host)
        cluster.servers["worker1"].start()
        note = f"worker1 listens only on the loopback address 127.0.0.1, because {LOOPBACK_NAME} resolves"
        self.await_note(note)
        self.assertEqual(cluster.ask("/health")["verdict"], "starting")
        cluster.start()
        self.await_note(note)
        self.assertEqual(sum("loopback" in text for text in cluster.ask("/health")["notes"]), 1)


class FileSystems(Case):
    def test_a_file_system_without_a_size_is_not_full(self):
        mounted = ["unshare", "--map-root-user", "--mount", "sh", "-c", 'mount -t ramfs none "$0" && exec "$@"']
        if subprocess.run([*mounted, tempfile.gettempdir(), "true"], capture_output=True).returncode != 0:
            self.skipTest("needs a mount namespace")
        backends = {CONTROLLER: "lmdb", "worker1": "lmdb", "worker2": "sqlite"}
        cluster = self.make(nodes=2, backend=backends)
        (self.directory / "data").mkdir()
        for server in cluster.servers.values():
            server.command = [*mounted, str(self.directory / "data"), *server.command]
        cluster.start()
        for name in cluster.nodes:
            self.until(lambda name=name: cluster.ask("/health", name)["bytes_free"] == 1 << 50, "the free space")
            self.await_write(name)
