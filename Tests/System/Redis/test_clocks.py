"""One of three nodes has a wrong clock, which must change no expiry in HTTP, locks, Redis or the CLI."""

import json
import os
import pathlib
import struct
import subprocess
import time

from harness import processes
from harness.http import request
from harness.program import ROOT
from harness.waiting import eventually
from support import Case, binary, new_cluster

HOUR = 3_600
WRONG = "worker1"


class ClockTests(Case):
    def setUp(self):
        self.cluster = new_cluster(3, settings={"partitions": 8})
        shim = f"{self.cluster.folder}/disturb.so"
        processes.output(["cc", "-shared", "-fPIC", "-o", shim, f"{ROOT}/Tests/System/Nemesis/disturb.c", "-ldl"])
        for name in self.cluster.nodes:
            control = pathlib.Path(self.cluster.folder, f"{name}.control")
            control.write_bytes(bytes(24))
            self.cluster.servers[name].environment = {"LD_PRELOAD": shim, "NEMESIS_CONTROL": str(control)}
        self.watch(self.enterContext(self.cluster)).await_settled()

    def shift(self, seconds, name=WRONG):
        with open(self.cluster.servers[name].environment["NEMESIS_CONTROL"], "r+b", buffering=0) as file:
            file.write(struct.pack("=qqq", 0, 0, seconds))

    def kv(self, *arguments):
        """Runs the CLI on the machine with the wrong clock."""
        environment = processes.inherited() | self.cluster.servers[WRONG].environment
        environment["KV_URL"] = self.cluster.url(WRONG)
        return subprocess.run([binary(), *arguments], capture_output=True, text=True, env=environment, timeout=120)

    def ask(self, name, method, path, document=None):
        return self.cluster.ask(path, name, method, document)

    def write(self, prefix, names):
        """Writes keys with a TTL of an hour, and checks that their expiry is by the true time."""
        for number in range(24):
            name, key, before = names[number % len(names)], f"{prefix}{number}", time.time()
            self.ask(name, "PUT", f"/kv/{key}", {"value": "x", "ttl": HOUR})
            found = self.ask(name, "GET", f"/ttl/{key}")
            after = time.time()
            self.assertTrue(before - 1 <= found["expires_at"] / 1_000 - HOUR <= after + 1, found)
            self.assertTrue(before - 1 <= found["expires_at"] / 1_000 - found["ttl"] <= after + 1, found)

    def count(self, prefix):
        return len(self.ask("worker2", "GET", f"/keys?prefix={prefix}&limit=1000")["keys"])

    def test_keys_and_locks_ignore_a_clock_that_jumps(self):
        self.write("cart/", self.cluster.nodes)
        holder = processes.spawn(
            [binary(), "lock", "--url", self.cluster.url(WRONG), "--ttl", "10m", "job", "--", "sleep", "600"]
        )
        self.addCleanup(processes.end, holder)
        eventually(lambda: request(self.cluster.http[WRONG], "GET", "/kv/job")[0] == 200, "the lock")
        for seconds in (2 * HOUR, -2 * HOUR, 10 * 365 * 24 * HOUR):
            self.shift(seconds)
            self.write(f"{seconds}/", self.cluster.nodes)
            self.assertEqual(self.count("cart/"), 24)
            self.assertIn("is held by", self.kv("lock", "--wait", "0s", "job", "--", "true").stderr)
        eventually(lambda: f"The clock of {WRONG}" in json.dumps(self.cluster.ask("/health")), "the status")
        self.shift(-2 * HOUR)
        for number in range(24):
            self.ask(WRONG, "PUT", f"/kv/short/{number}", {"value": "x", "ttl": 1})
        eventually(lambda: self.count("short/") == 0, "the expiry")

    def test_redis_ignores_a_wrong_clock_on_its_leader(self):
        leader = self.cluster.leader()
        redis = self.connect(self.cluster.redis(leader))
        redis.call("SET", "kept", "x", "EX", HOUR)
        for seconds in (2 * HOUR, -2 * HOUR, 3 * HOUR):
            if seconds == 3 * HOUR:
                self.cluster.servers[self.cluster.followers()[0]].kill()
            self.shift(seconds, leader)
            before = time.time()
            redis.call("SET", "new", "x", "EX", HOUR)
            times = [
                int(redis.call("TIME")[0]),
                redis.call("EXPIRETIME", "new") - HOUR,
                int(redis.call("XADD", f"stream{seconds}", "*", "a", "b").split(b"-")[0]) / 1_000,
            ]
            self.assertTrue(all(before - 2 <= shown <= time.time() + 2 for shown in times), times)
            self.assertGreater(redis.call("TTL", "kept"), 0)

    def test_nodes_that_start_with_a_wrong_clock_delete_nothing(self):
        self.write("cart/", self.cluster.nodes)
        self.shift(2 * HOUR)
        for stopped in ([WRONG], self.cluster.nodes):
            for name in stopped:
                self.cluster.servers[name].kill()
            # The second time, no running node has an agreed time and the third clock is missing.
            for name in (WRONG, "worker2"):
                self.cluster.servers[name].start()
            eventually(lambda: self.kv("ls", "cart/").returncode == 0, "a listing")
            self.write(f"after{len(stopped)}/", [WRONG, "worker2"])
            self.assertEqual(self.count("cart/"), 24)

    def test_a_clock_that_stood_still_during_an_outage_shortens_no_ttl(self):
        self.write("cart/", self.cluster.nodes)
        for name in self.cluster.nodes:
            self.cluster.servers[name].kill()
        time.sleep(4)
        self.shift(-4)
        for name in (WRONG, "worker2"):
            self.cluster.servers[name].start()
        eventually(lambda: self.kv("ls", "cart/").returncode == 0, "a listing")
        self.write("after/", [WRONG, "worker2"])

    def test_a_restore_from_the_wrong_machine_skips_no_live_key(self):
        self.write("cart/", self.cluster.nodes)
        self.shift(2 * HOUR)
        for save, load in ((("snapshot", "save"), ("snapshot", "restore")), (("export",), ("import",))):
            path = os.path.join(self.cluster.folder, save[0])
            for command in ((*save, path), ("del", "--prefix", "cart/"), (*load, path)):
                done = self.kv(*command)
                self.assertEqual(done.returncode, 0, done.stderr)
            self.assertEqual(self.count("cart/"), 24)
