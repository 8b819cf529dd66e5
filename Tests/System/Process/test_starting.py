"""A cluster never starts empty by accident, and what follows it survives one that does."""

import http.server
import json
import os
import pathlib
import re
import shutil
import signal
import struct
import subprocess
import tempfile
import threading
import time
import unittest

import kvstore
from harness import configuration, processes
from harness.cluster import Cluster
from harness.embedded import EmbeddedCluster
from harness.program import executable
from harness.waiting import eventually

FAST = {"partitions": 2, "heartbeat_ms": 100}
ACL = "system.posix_acl_access"


class Case(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kv-start-")))

    def make(self, kind=Cluster, nodes=1, **settings):
        cluster = kind(executable(build=False), self.directory, nodes, settings=FAST | settings)
        self.addCleanup(cluster.kill)
        return cluster

    def kv(self, *words, status=0):
        command, environment = [executable(build=False), *words], processes.inherited()
        done = subprocess.run(command, cwd=self.directory, env=environment, capture_output=True, text=True, timeout=120)
        self.assertEqual(done.returncode, status, done.stderr)
        return done.stderr


class Creating(Case):
    def follow_the_log(self, kind):
        cluster = self.make(kind, 2, allow_bootstrap=False)
        cluster.start(wait=False)
        log = self.directory / "worker2.log"
        command = eventually(lambda: re.search("`kv (bootstrap .*?)`", log.read_text()), "the command in the log")
        self.assertEqual(cluster.ask("/health")["map_epoch"], 0)
        self.kv(*command[1].split())
        cluster.await_healthy()

    def test_the_logged_command_creates_a_cluster_with_a_separate_controller(self):
        self.follow_the_log(Cluster)

    def test_the_logged_command_creates_a_cluster_with_an_embedded_controller(self):
        self.follow_the_log(EmbeddedCluster)

    def test_the_built_in_configuration_is_not_used_beside_a_file(self):
        self.kv("init")
        for words in (["up"], ["controller"], ["node", "--name", "worker1"], ["config", "check"]):
            self.assertIn("add --config cluster.json", self.kv(*words, status=1))
        self.assertEqual(os.listdir(self.directory), ["cluster.json"])
        self.kv("config", "check", "--config", "cluster.json")

    def test_no_directory_is_created_for_a_path_that_needs_a_shell(self):
        cluster = self.make()
        content = json.loads(pathlib.Path(cluster.path).read_text())
        for path in ("~/kv", "$HOME/kv", "data/${HOSTNAME}", f"{self.directory}/$NAME"):
            content["nodes"][0]["backend"]["path"] = f"{path}/worker1"
            content["controller"]["backend"]["path"] = f"{path}/controller"
            configuration.write(cluster.path, content)
            for words in (["up"], ["controller"], ["node", "--name", "worker1"], ["config", "check"]):
                self.assertIn("are not expanded", self.kv(*words, "--config", cluster.path, status=1))
        self.assertEqual(os.listdir(self.directory), ["cluster.json"])

    def test_the_name_of_the_working_directory_does_not_matter(self):
        self.directory /= '~a"$b'
        self.directory.mkdir()
        self.kv("init")
        self.kv("config", "check", "cluster.json")
        path = json.loads((self.directory / "cluster.json").read_text())["nodes"][0]["backend"]["path"]
        self.assertEqual(path, f"{self.directory.resolve()}/data/demo/worker1")


class Stopping(Case):
    def test_a_signal_stops_a_server_at_every_moment_of_its_start(self):
        def handles_sigterm(server):
            status = pathlib.Path(f"/proc/{server.pid}/status").read_text()
            return int(re.search(r"SigCgt:\s*(\w+)", status)[1], 16) >> (signal.SIGTERM - 1) & 1

        for server in self.make().servers.values():
            for delay in (0, 0, 0, 0.001, 0.003, 0.01, 0.03):
                server.start()
                # Any pause between these checks would miss the moment at which the first handler appears.
                while not handles_sigterm(server):
                    server.check()
                time.sleep(delay)
                self.assertEqual(server.stop(), 0, f"{server.name} after {delay} s:\n{server.last_words()}")


class Following(Case):
    def test_views_keep_their_state_until_a_new_cluster_has_keys(self):
        cluster = self.make()
        cluster.start()
        cluster.ask("/kv/shop/host", method="PUT", document={"value": "old"})
        file, log = self.directory / "shop.json", self.directory / "watch.log"
        words = ["watch", "--url", cluster.url(), "--view", "shop/", "--file", file]
        watch = processes.spawn([cluster.executable, *words], stderr=self.enterContext(log.open("w")))
        self.addCleanup(watch.wait)
        self.addCleanup(watch.kill)
        view = self.enterContext(self.enterContext(kvstore.Client(cluster.url())).view("shop/"))
        eventually(file.exists, "the first document")

        cluster.kill()
        shutil.rmtree(self.directory / "data")
        cluster.start()
        cluster.ask("/kv/other", method="PUT", document={"value": "unrelated"})
        eventually(lambda: "a new cluster has replaced" in log.read_text(), "the command's warning")
        eventually(lambda: getattr(view.last_error, "code", None) == "new_cluster", "the view's error")
        self.assertEqual((view["shop/host"].value, view.is_current), (b"old", False))
        self.assertIn('"old"', file.read_text())

        cluster.ask("/kv/shop/host", method="PUT", document={"value": "restored"})
        eventually(lambda: view.is_current and '"restored"' in file.read_text(), "the restored key")
        self.assertEqual(view["shop/host"].value, b"restored")
        self.kv("del", "shop/host", "--url", cluster.url())
        eventually(lambda: not view and json.loads(file.read_text()) == {"keys": []}, "the deletion")

    def test_a_replaced_file_keeps_its_acl_and_gains_none(self):
        # As after `setfacl -m u:60001:r` on a file with mode 600.
        entries = [(1, 6, -1), (2, 4, 60001), (4, 0, -1), (16, 4, -1), (32, 0, -1)]
        acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)
        file = self.directory / "file"
        file.touch(0o600)
        try:
            os.setxattr(file, ACL, acl)
        except OSError as error:
            self.skipTest(f"cannot set an ACL: {error}")
        cluster = self.make()
        cluster.start()
        url = ["--url", cluster.url()]
        view = ["watch", *url, "--view", "shop/", "--count", "1", "--file"]
        for words in (view, ["snapshot", "save", *url, "--force"], ["init", "--force"]):
            before = file.stat().st_ino
            self.kv(*words, file)
            self.assertNotEqual(file.stat().st_ino, before)
            self.assertEqual(os.getxattr(file, ACL), acl, words)
        os.removexattr(file, ACL)
        os.setxattr(self.directory, "system.posix_acl_default", acl)
        self.kv(*view, file)
        self.assertNotIn(ACL, os.listxattr(file))


class Recovering(Case):
    def test_any_response_from_a_dropped_node_prevents_the_recovery(self):
        cluster = self.make(nodes=3, fail_after_ms=500)
        cluster.start()
        for name in ("worker2", "worker3"):
            cluster.servers[name].kill()
        eventually(lambda: cluster.ask("/health")["nodes"]["down"] == 2, "two nodes are down")
        recover = ["recover", "--yes", "--accept-loss", "--url", cluster.url()]

        class Responder(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_response_only(status)
                self.end_headers()

        with http.server.ThreadingHTTPServer(cluster.http["worker2"], Responder) as server:
            threading.Thread(target=server.serve_forever, daemon=True).start()
            try:
                for status in (401, 503):
                    self.assertIn(f"worker2 at {cluster.url('worker2')} (status {status})", self.kv(*recover, status=1))
            finally:
                server.shutdown()
        self.kv(*recover)
