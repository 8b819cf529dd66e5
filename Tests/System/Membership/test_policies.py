"""The common policies on real processes, through a failure, a replacement and a change."""

import json
import os
import pty
import re
import shutil
import signal
import subprocess
import tempfile
import unittest

from harness import configuration, processes
from harness.cluster import Cluster
from harness.http import JSON, request
from harness.program import executable
from harness.waiting import eventually

VICTIM = "worker1"
PARTITIONS = 8


def sizes(replicas, write, read):
    return {"replicas": replicas, "write_quorum": write, "read_quorum": read}


class PolicyTest(unittest.TestCase):
    def create(self, policy, nodes):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        settings = {"partitions": PARTITIONS, "replication": sizes(*policy), "replace_after_ms": 500}
        self.cluster = Cluster(executable(), directory, nodes=nodes, settings=settings)
        self.addCleanup(self.cluster.kill)

    def start(self, policy, nodes):
        self.create(policy, nodes)
        self.cluster.start()
        self.cluster.await_settled()

    def kv(self, *arguments, status=0):
        command = [executable(), *arguments, "--url", self.cluster.url()]
        done = subprocess.run(command, capture_output=True, text=True, env=processes.inherited())
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def replica_counts(self):
        return {len(partition["members"]) for partition in self.cluster.ask("/partitions")["partitions"]}


class Failures(PolicyTest):
    def call(self, method, key):
        content = (JSON, b'{"value":"kept"}') if method == "PUT" else ()
        return request(self.cluster.http["worker2"], method, f"/kv/{key}?timeout=500", *content)[0]

    def write_a_key_per_partition(self):
        tags = {self.cluster.ask(f"/map?key={number}x{number}")["partition"]: number for number in range(60)}
        self.assertEqual(len(tags), PARTITIONS)
        self.keys = [f"%7B{tags[index]}x{tags[index]}%7D" for index in range(PARTITIONS)]
        for key in self.keys:
            eventually(lambda key=key: self.call("PUT", key) == 200, "a write succeeds")
        self.cluster.await_settled()

    def report_is_true(self):
        rows = sorted(self.cluster.ask("/partitions")["partitions"], key=lambda row: row["partition"])
        self.seen = [(row["reads"], row["writes"]) for row in rows]
        return self.seen == [(self.call("GET", key) == 200, self.call("PUT", f"{key}2") == 200) for key in self.keys]

    def check(self, policy, tolerated, then):
        self.start(policy, nodes=max(3, policy[0] + 1))
        self.write_a_key_per_partition()
        redundancy = {"copies": policy[0], "node_failures": tolerated}
        eventually(lambda: self.cluster.ask("/health")["redundancy"] == redundancy, f"the health has {redundancy}")

        self.cluster.servers[VICTIM].kill()
        eventually(lambda: "node_down" in self.cluster.ask("/health")["reason_codes"], "the failure is reported")
        eventually(
            lambda: self.report_is_true() and all(writes for _, writes in self.seen) == (tolerated > 0),
            lambda: f"requests do what is reported: {self.seen}",
        )
        if tolerated == 0:
            self.recover(may_lose=policy[1] == 1)
        shutil.rmtree(self.cluster.data(VICTIM))
        self.cluster.start()
        self.kv("status", "--wait", "120")

        self.kv("policy", "--replicas", str(then[0]), "--write-quorum", str(then[1]), "--read-quorum", str(then[2]))
        eventually(lambda: self.cluster.ask("/policy")["partitions_left"] == 0, "the change has finished")
        self.assertEqual(self.replica_counts(), {then[0]})
        for key in self.keys:
            status = eventually(lambda key=key: (found := self.call("GET", key)) < 500 and found, "a read succeeds")
            self.assertIn(status, (200, 404) if policy[1] == 1 else (200,))

    def recover(self, may_lose):
        self.assertEqual(self.cluster.ask("/health")["verdict"], "failed")
        plan = self.kv("recover")
        self.assertEqual("may be lost" in plan, may_lose, plan)
        self.kv("recover", "--yes", status=1)
        options = f"--accept-loss --plan {self.cluster.ask('/recover')['plan']}" if may_lose else f"--stopped {VICTIM}"
        self.assertIn(f"to apply this plan: kv recover --yes {options} --url {self.cluster.url()}\n", plan)
        self.kv("recover", "--yes", *options.split())

    def test_1_1_1(self):
        self.check((1, 1, 1), tolerated=0, then=(3, 2, 2))

    def test_2_2_1(self):
        self.check((2, 2, 1), tolerated=0, then=(3, 3, 1))

    def test_3_3_1(self):
        self.check((3, 3, 1), tolerated=0, then=(3, 1, 3))

    def test_3_1_3(self):
        self.check((3, 1, 3), tolerated=0, then=(2, 2, 1))

    def test_5_3_3(self):
        self.check((5, 3, 3), tolerated=2, then=(1, 1, 1))


class Commands(PolicyTest):
    def answer(self, text):
        """Lowers the replication factor on a terminal, and returns the exit status."""
        ours, theirs = pty.openpty()
        os.write(ours, text)
        command = [executable(), "policy", "--replicas", "1", "--url", self.cluster.url()]
        try:
            return subprocess.call(command, stdin=theirs, stdout=theirs, stderr=theirs, env=processes.inherited())
        finally:
            os.close(ours)
            os.close(theirs)

    def test_a_change_is_explained_and_fewer_replicas_need_confirmation(self):
        self.start((3, 2, 2), nodes=3)
        plan = self.kv("policy", "--write-quorum", "3", "--dry-run")
        for line in ("new: replicas 3, write quorum 3, read quorum 2", "survive no node failure", "moves no data"):
            self.assertIn(line, plan)
        self.assertIn("raise one of them", self.kv("policy", "--write-quorum", "1", status=1))
        self.assertEqual(self.answer(b"\n"), 1)
        self.assertEqual(self.kv("policy"), "replicas 3, write quorum 2, read quorum 2 (from the configuration)\n")
        self.assertEqual(self.answer(b"y\n"), 0)
        eventually(lambda: self.replica_counts() == {1}, "the replicas are deleted")
        self.assertIn("single replica", self.kv("status"))

    def test_kv_up_prints_the_policy_in_force_and_one_line_for_a_failure(self):
        self.start((3, 3, 1), nodes=3)
        self.cluster.stop()
        with open(self.cluster.path) as file:
            content = json.load(file)
        content["cluster"]["replication"] = sizes(3, 2, 2)
        configuration.write(self.cluster.path, content)
        log = self.enterContext(open(f"{self.cluster.folder}/up.log", "a+"))
        command = [executable(), "up", "--no-restart", "--config", self.cluster.path]
        up = processes.spawn(command, stderr=log, cwd=self.cluster.folder, env=processes.inherited())
        self.addCleanup(up.wait)
        self.addCleanup(up.terminate)

        def printed():
            log.seek(0)
            return log.read()

        process = eventually(lambda: re.search(r"worker3: \S+, process (\d+)\n", printed()), printed)
        self.assertIn("policy: replicas 3, write quorum 3, read quorum 1 (kept from an earlier", printed())
        self.assertIn("kv policy --replicas 3 --write-quorum 2 --read-quorum 2", printed())
        # After a joint restart, one node may lead every partition at first. Its failure would stop reads too.
        self.cluster.await_settled()
        os.kill(int(process[1]), signal.SIGKILL)
        eventually(lambda: "cluster is failed: Writes fail in 8 partitions" in printed(), printed)
        after = printed().partition("worker3    | was killed by signal 9")[2]
        self.assertTrue(after)
        self.assertNotRegex(after, "worker3 has sent no heartbeat|worker3 is down|allow nodes to connect")
