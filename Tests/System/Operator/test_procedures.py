"""Incidents that the generated operator excludes, repaired as the product and the manual say."""

import dataclasses
import functools
import json
import os
import pathlib
import random
import re
import shlex
import shutil
import socket
import tempfile
import time
import unittest

from harness.disks import fill_disk
from harness.http import SECURITY, get_json, request
from harness.ports import free_address, host_port
from harness.processes import Server, end_all, output
from harness.program import executable
from harness.waiting import eventually, problem_of
from ledger import Ledger
from machines import CLIENT_PORT, CONTROL_PORT, LoopbackBlock, Machines
from responder import Operator
from scenario import FAIL, NEVER, NOW, ROLLBACK, STOP, WIPE, Failure, Scenario

THREE = ("worker1", "worker2", "worker3")
STANDARD = Scenario(THREE, THREE, True, False, True, (3, 2, 2), False, False, None)


class Case(unittest.TestCase):
    def create(self, **changes):
        scenario = dataclasses.replace(STANDARD, **changes)
        self.directory = self.enterContext(tempfile.TemporaryDirectory(prefix="kv-recovery-"))
        self.addCleanup(SECURITY.__init__)
        self.addCleanup(end_all)
        network = LoopbackBlock(("controller", *scenario.nodes))
        self.machines = Machines(scenario, executable(), self.directory, network, print)
        return self.machines

    def start(self, **changes):
        self.create(**changes).install()
        self.await_healthy(self.machines.scenario.founder)

    def await_healthy(self, through):
        count = len(self.machines.scenario.nodes)
        self.await_status(through, lambda health: health["verdict"] == "ok" and health["nodes"]["up"] == count)
        self.kv("status --wait 60", through)

    def await_status(self, through, condition):
        seen = []

        def look():
            time.sleep(0.2)
            seen.append(self.machines.health([through]))
            return isinstance(seen[-1], dict) and condition(seen[-1]) and seen[-1]

        return eventually(look, lambda: seen[-1])

    def kv(self, line, through="worker1", status=0):
        done = self.machines.kv(shlex.split(line), [through])
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        return (done.stdout + done.stderr).strip()

    def put(self, key, through):
        eventually(lambda: self.machines.kv(["put", key, "x"], [through]).returncode == 0, f"a write of {key}")

    def stop(self, *names):
        for name in names:
            self.machines.all[name].server.kill()

    def restart(self, *names):
        for name in names:
            self.machines.all[name].start()

    def follow(self, through, when, *names, command=""):
        """Waits for this step in the status, and runs its commands."""

        def steps(health):
            offered = [step for step in health.get("advice", []) if command in str(step["commands"])]
            return [step for step in offered if (step["when"], sorted(step["nodes"])) == (when, list(names))]

        operator = Operator(self.machines, Ledger(), random.Random(0), reads_prose=False)
        self.assertTrue(operator.act(steps(self.await_status(through, steps))))
        self.assertEqual([name for name, succeeded in operator.commands if not succeeded], [])

    def recover(self, through):
        self.await_status(through, lambda health: any("kv recover" in str(step) for step in health.get("advice", [])))
        command = re.search("to apply this plan: kv (.*)", self.kv("recover", through))[1]
        return self.kv(command, through)


class DroppedNodeTests(Case):
    def drop_two_nodes(self):
        """Leaves all nodes stopped."""
        self.start()
        self.put("before", "worker1")
        self.stop("worker2", "worker3")
        self.assertIn("--as-new    # on the machine of worker2", self.recover("worker1"))
        self.put("first", "worker1")
        self.await_status("worker1", lambda health: "kv remove worker2" in str(health.get("advice")))
        url = self.machines.url("worker1")
        self.assertIn(f"kv remove worker2 --url {url}\n", self.kv(f"status --url {url}") + "\n")
        self.stop("worker1")

    def diverge(self):
        self.drop_two_nodes()
        self.restart("worker2", "worker3")
        self.put("second", "worker2")
        # Neither is serving when the two sides meet.
        self.stop("worker2", "worker3")
        self.restart("worker1")
        for name in ("worker2", "worker3"):
            self.restart(name)
            self.await_status("worker1", lambda health, name=name: f"{name} continued apart" in str(health["reasons"]))
        for name in ("worker2", "worker3"):
            address = (self.machines.all[name].host, CLIENT_PORT)
            eventually(lambda at=address: b"left_behind" in request(at, "GET", "/readyz")[2], f"{name} stops serving")

    def bring_back(self, through, *names):
        for name in names:
            self.follow(through, "can_return_as_new", name)
        self.await_healthy(through)

    def old_keys(self, name):
        """The number of keys in the data that was moved aside."""
        self.kv(f"snapshot save --data-dir {self.machines.all[name].directory}/.kv-old-lmdb old.kvsnap")
        return json.loads(self.kv("snapshot inspect -o json old.kvsnap"))["records"]

    def test_the_operator_keeps_the_recovered_continuation(self):
        self.diverge()
        text = self.kv("status")
        for step in self.machines.health(["worker1"])["advice"]:
            for line in (step["text"], *(command["run"] for command in step["commands"])):
                self.assertIn(line, text)
        self.put("third", "worker1")
        metrics = (self.machines.all["worker1"].host, CONTROL_PORT), "GET", "/metrics"
        self.assertIn(b"\nkv_cluster_split 1", request(*metrics)[2])
        self.assertNotIn("--as-new", text)
        self.kv(re.search("kv (alarm dismiss .*)", text)[1])
        self.assertIn(b"\nkv_cluster_split 0", request(*metrics)[2])
        self.bring_back("worker1", "worker2", "worker3")
        self.assertEqual(self.kv("list -o raw").split(), ["before", "first", "third"])
        self.assertEqual(self.old_keys("worker2"), 2)

    def test_the_operator_keeps_the_other_continuation(self):
        self.diverge()
        self.stop(*THREE)
        self.restart("worker2", "worker3")
        self.await_status("worker2", lambda health: str(health["reasons"]).count("was left behind") == 2)
        self.assertNotEqual(self.machines.kv(["put", "lost", "x"], ["worker2"]).returncode, 0)
        plan = self.kv("recover", "worker2")
        self.assertIn("an earlier recovery has continued without worker2, worker3", plan)
        self.assertNotIn("no acknowledged writes are missing", plan)
        self.kv("recover --yes --stopped worker1", "worker2", status=1)
        self.recover("worker2")
        self.bring_back("worker2", "worker1")
        self.assertEqual(self.kv("list -o raw").split(), ["before", "second"])
        self.assertEqual(self.old_keys("worker1"), 2)

    def test_the_operator_keeps_the_other_side_of_a_separate_controller(self):
        self.start(is_embedded=False)
        self.stop("worker2", "worker3")
        self.recover("controller")
        self.put("first", "controller")
        self.stop("controller", "worker1")
        self.restart("worker2", "worker3")
        self.machines.require(f"put second x --url http://{self.machines.all['worker2'].host}:{CLIENT_PORT}")
        self.restart("controller", "worker1")
        health = self.await_status("controller", lambda health: "worker2, worker3 continued" in str(health["reasons"]))
        self.stop("controller", "worker1")
        step = next(step for step in health["advice"] if step["when"] == "keep_other")
        Operator(self.machines, Ledger(), random.Random(0), reads_prose=False).act([step | {"when": "always"}])
        self.recover("controller")
        self.bring_back("controller", "worker1")
        self.assertEqual(self.kv("list -o raw", "controller"), "second")
        self.assertEqual(self.old_keys("worker1"), 1)

    def test_the_step_that_a_dropped_node_shows_works_after_it_is_stopped(self):
        self.start(configured=THREE[:1])
        self.stop("worker1", "worker2")
        self.recover("worker3")
        self.restart("worker2")
        health = self.await_status("worker2", lambda health: "kv invite worker2" in str(health.get("advice")))
        self.stop("worker2")
        self.machines.require(re.search("kv (invite worker2 [^']*)", str(health["advice"]))[1], ["worker2"])
        self.follow("worker3", "can_return_as_new", "worker2")
        self.await_status("worker3", lambda health: health["nodes"]["up"] == 2)


class PlanTests(Case):
    def test_a_production_cluster_gives_no_step_twice_for_a_wiped_node(self):
        self.start(allows_bootstrap=False)
        self.machines.strike([Failure("worker1", WIPE, NOW, True), Failure("worker2", STOP, NEVER, False)])
        health = self.await_status("worker3", lambda h: "active" not in h and "If worker2" in str(h.get("advice")))
        for step in health["advice"][:-1]:
            self.assertIn("with its data, repair its network. If it is stopped", step["text"])
        self.assertEqual(health["advice"][-1]["commands"], [{"run": "kv recover"}])

    def test_an_operator_who_knows_of_a_rollback_rejects_the_assumption(self):
        self.start(nodes=THREE[:1], configured=THREE[:1], policy=(1, 1, 1), is_embedded=False)
        self.put("kept", "controller")
        self.machines.all["worker1"].copy_directory()
        self.put("lost", "controller")
        self.machines.strike([Failure("worker1", ROLLBACK, NOW, True), Failure("controller", WIPE, NOW, True)])
        self.await_status("controller", lambda health: health["recovery_needed"])
        first = self.kv("recover", "controller")
        self.assertIn("were not restored from copies unnoticed", first)
        second = self.kv(re.search("kv (recover --restored .*)", first)[1], "controller")
        self.assertRegex(second, "recent writes may be lost.* 8 of 8 partitions")
        self.kv(re.search("to apply this plan: kv (.*)", second)[1], "controller")
        self.await_healthy("controller")
        self.assertEqual(self.kv("list -o raw", "controller"), "kept")


class MovedPartitionTests(Case):
    """Partitions with one replica move after worker3's directory is copied. Then worker1 fails, and the copy starts."""

    def setUp(self):
        self.start(policy=(1, 1, 1))
        self.partitions = {f"key-{number}": self.ask(f"/map?key=key-{number}")["partition"] for number in range(48)}
        for key in self.partitions:
            self.put(key, "worker1")

    def ask(self, path):
        return get_json((self.machines.all["worker2"].host, CONTROL_PORT), path)

    def held_by(self, name):
        return {number for number, one in enumerate(self.ask("/map")["partitions"]) if name in one["members"]}

    def move(self, command):
        self.kv(f"{command} worker3")
        eventually(lambda: bool(self.held_by("worker3")) == (command == "undrain"), command)
        self.await_healthy("worker1")

    def check_recovery_after(self, command):
        copied = self.held_by("worker3")
        self.machines.all["worker3"].copy_directory()
        self.move(command)
        # The peers need this long to learn of a state that is later than the copy.
        time.sleep(3)
        lost = (self.held_by("worker1") | self.held_by("worker3")) - copied
        self.machines.strike([Failure("worker1", STOP, NEVER, False), Failure("worker3", ROLLBACK, NOW, True)])
        self.await_status("worker3", lambda health: "rolled_back" in str(health) and "kv recover" in str(health))
        self.assertEqual(json.loads(self.kv("recover -o json", "worker3"))["lost"], sorted(lost))
        self.recover("worker3")
        listing = eventually(lambda: self.machines.kv(["list", "-o", "raw"], ["worker2"]).stdout, "a listing")
        self.assertEqual(set(listing.split()), {key for key, number in self.partitions.items() if number not in lost})

    def test_partitions_that_the_copy_lacks_are_reported_as_lost(self):
        self.move("drain")
        self.check_recovery_after("undrain")

    def test_partitions_that_only_the_copy_has_are_recovered(self):
        self.check_recovery_after("drain")


class MistakeTests(Case):
    def test_a_snapshot_rescues_what_deleted_directories_held(self):
        self.start()
        self.put("kept", "worker1")
        self.machines.strike([Failure(name, FAIL, NOW, False) for name in THREE[:2]])
        self.follow("worker3", "lacks_snapshot", *THREE[:2])
        self.assertEqual(self.kv("snapshot get rescued.kvsnap kept"), "x")
        self.assertIn("--accept-loss", self.kv("recover --yes", "worker3", status=1))
        self.assertRegex(self.recover("worker3"), "worker1 +storage failed")
        self.put("later", "worker3")
        self.assertEqual(self.kv("list -o raw", "worker3").split(), ["kept", "later"])

    def save_without_the_controller(self):
        node = (self.machines.all["worker1"].host, CLIENT_PORT)
        eventually(lambda: "lost" in get_json(node, "/health"), "the node's report of the loss")
        self.stop("controller")
        save = f"snapshot save --url http://{host_port(node)} alone.kvsnap"
        self.assertIn("lacks the keys", self.kv(save, status=1))
        self.restart("controller")
        self.await_status("controller", lambda health: "lost" in health)

    def test_only_a_snapshot_from_before_a_loss_ends_the_advice(self):
        self.start(nodes=THREE[:2], configured=THREE[:2], policy=(1, 1, 1), is_embedded=False)
        kv = functools.partial(self.kv, through="controller")
        for number in range(16):
            kv(f"put k{number} x")
        kv("snapshot save before.kvsnap")
        self.stop("worker2")
        lost = re.search(r"--partitions (\S+)", self.recover("controller"))[1]
        self.assertIn("lacks the keys", kv("snapshot save after.kvsnap", status=1))
        self.assertIn("lost partitions", kv("snapshot inspect after.kvsnap", status=1))
        self.assertIn("lacks the keys", kv("export after.jsonl", status=1))
        self.save_without_the_controller()
        self.assertIn("after their loss", kv(f"snapshot restore --partitions {lost} after.kvsnap", status=1))
        self.assertIn("after their loss", kv("snapshot restore after.kvsnap"))
        eventually(lambda: "snapshot.restore_end" in kv("events"), "the audit record")
        self.assertIn("If you have a snapshot from before 20", kv("status"))
        self.assertNotIn("has not reported", kv("status"))
        kv(f"snapshot restore --partitions {lost} before.kvsnap")
        self.await_status("controller", lambda health: "lost" not in health)
        self.assertEqual(kv("count"), "16")
        kv("snapshot save --force after.kvsnap")
        kv("export --force after.jsonl")

    def test_a_replaced_node_keeps_its_settings_without_any_option(self):
        self.start(configured=THREE[:2])
        self.machines.require("invite worker4 --address 127.0.0.1")
        join = [executable(), "node", "--join", "worker4.invite", "--data-dir", "worker4"]
        redis = free_address()
        options = shlex.split(f"--backend sqlite --weight 50 --zone rack9 --redis-listen {host_port(redis)}")
        server = Server("worker4", join + options, f"{self.directory}/worker4.log")
        for is_replacement in (False, True):
            server.start()
            self.await_status("worker1", lambda health: health["nodes"]["up"] == 4)
            node = next(node for node in json.loads(self.kv("nodes -o json"))["nodes"] if node["name"] == "worker4")
            self.assertEqual((node["backend"], node["weight"], node["zone"]), ("sqlite", 50, "rack9"))
            eventually(lambda: not problem_of(lambda: socket.create_connection(redis).close()), "the Redis listener")
            server.kill()
            self.await_status("worker1", lambda health: health["nodes"]["up"] == 3)
            if not is_replacement:
                shutil.rmtree(f"{self.directory}/worker4")
                self.machines.require("invite worker4 --replace --address 127.0.0.1")
                server.command = join
        pathlib.Path(self.directory, "worker4.invite").write_bytes(os.urandom(4096))
        server.start()
        self.await_status("worker1", lambda health: health["nodes"]["up"] == 4)

    def test_all_addresses_change(self):
        self.start(nodes=(*THREE, "worker4"), is_secured=True)
        self.put("kept", "worker1")
        self.stop(*THREE, "worker4")
        old = self.machines.all["worker1"].host.removesuffix("1")
        for name in ("cluster.json", "data/worker4/.kv/join/cluster.json", "security/worker4.hosts"):
            file = pathlib.Path(self.directory, name)
            file.write_text(file.read_text().replace(old, f"{old}1"))
        for machine in self.machines.all.values():
            machine.host, machine.server.environment = machine.host.replace(old, f"{old}1"), {}
        self.assertIn("worker4.hosts", self.kv("security init --renew --config cluster.json"))
        for suffix in ("crt", "key"):
            shutil.copy(f"{self.directory}/security/worker4.{suffix}", f"{self.directory}/data/worker4/.kv/join")
        self.restart(*THREE)
        health = self.await_status("worker1", lambda h: "active" in h and "addresses_changed" in str(h.get("advice")))
        step = next(step for step in health["advice"] if step["when"] == "addresses_changed")
        Operator(self.machines, Ledger(), random.Random(0), reads_prose=False).act([step | {"when": "always"}])
        self.await_healthy("worker4")
        self.assertEqual(self.kv("get kept", "worker4"), "x")


class AlarmTests(Case):
    def test_the_loss_of_a_zone_with_half_the_nodes_is_acknowledged(self):
        names = tuple(f"worker{number}" for number in range(1, 7))
        machines = self.create(nodes=names, configured=names, rereplicates=True)
        for name, zone in zip(names, "aabccc", strict=True):
            machines.all[name].server.environment = {"KV_NODE_ZONE": zone}
        machines.install()
        self.await_healthy("worker1")
        machines.strike([Failure(name, STOP, NEVER, False) for name in names[3:]])
        self.follow("worker1", "data_is_gone", *names[3:], command="kv alarm")
        self.await_status("worker1", lambda health: health["partitions"]["ok"] == health["partitions"]["total"])


class RejoinTests(Case):
    def test_the_advice_for_a_corrupt_founder_creates_no_cluster(self):
        self.start(configured=THREE[:1])
        self.put("kept", "worker1")
        self.stop("worker1")
        founder = self.machines.all["worker1"]
        os.remove(f"{founder.directory}/.kv/backend")
        error = self.kv(shlex.join(founder.usual_command[1:]), status=1)
        self.assertIn("move its data directory away, and follow the steps that `kv status` shows", error)
        os.rename(founder.directory, f"{founder.directory}.old")
        self.follow("worker2", "can_return", "worker1")
        self.await_healthy("worker1")
        self.assertEqual(self.kv("get kept"), "x")
        self.assertNotIn("rejected this node", pathlib.Path(self.directory, "worker1.log").read_text())

    def test_a_node_that_runs_without_data_needs_no_step(self):
        self.start()
        self.machines.strike([Failure("worker2", WIPE, NOW, True), Failure("worker3", WIPE, NOW, False)])
        health = self.await_status("worker1", lambda health: "including 8 leaderless" in str(health["reasons"]))
        self.assertNotIn("kv alarm", str(health))
        result = self.recover("worker1")
        self.assertRegex(result, "worker2 +running without data")
        self.assertEqual(re.findall(r"kv rejoin (\w+)", result), ["worker3"])
        self.follow("worker1", "can_return_as_new", "worker3")
        self.await_healthy("worker1")

    def test_it_harms_no_directory(self):
        self.start()
        directory, url = self.machines.all["worker2"].directory, self.machines.url("worker1")
        self.assertIn("in use", self.kv(f"rejoin worker2 --data-dir {directory} --as-new", status=1))
        self.stop("worker2")
        self.assertIn("is a member", self.kv(f"rejoin worker2 --data-dir {directory} --as-new --url {url}", status=1))
        self.assertIn("data of worker2", self.kv(f"rejoin worker3 --data-dir {directory} --as-new", status=1))
        # The directories of earlier releases lack this file.
        os.remove(f"{directory}/.kv/node-name")
        for words, status, text in (
            (f"wroker2 --url {url}", 1, "has not confirmed"),
            (f"worker2 --url {self.machines.url('worker2')}", 1, "has not confirmed"),
            ("worker2", 64, "needs --url"),
            ("controller", 1, "the data of a node"),
        ):
            self.assertIn(text, self.kv(f"rejoin {words} --data-dir {directory} --as-new", status=status))
        self.assertIn("without --replace", self.kv("invite wroker2 --replace", status=1))
        self.assertIn("neither empty nor", self.kv(f"rejoin worker2 --data-dir {self.directory}", status=1))
        self.assertEqual(list(pathlib.Path(self.directory).glob("**/.kv-old-*")), [])

    def test_a_marked_directory_creates_no_cluster_even_on_request(self):
        for is_embedded in (True, False):
            with self.subTest(is_embedded=is_embedded):
                machines = self.create(nodes=THREE[:1], configured=THREE[:1], policy=(1, 1, 1), is_embedded=is_embedded)
                founder = machines.scenario.founder
                rejoin = f"rejoin {founder} --data-dir {machines.all[founder].directory}"
                self.assertIn("did not exist", self.kv(rejoin))
                self.assertNotIn("did not exist", self.kv(rejoin))
                machines.install()
                self.await_status(founder, lambda health: "belongs to an existing cluster" in str(health["reasons"]))
                self.assertIn("existing cluster", self.kv("bootstrap --wait 6", founder, status=1))
                end_all()


class RestoreTests(Case):
    def test_the_way_back_from_a_total_loss(self):
        """docs/backups.md, with a read-only backup token and two joined nodes."""
        self.start(configured=THREE[:1], is_secured=True, allows_bootstrap=False)
        security, admin = f"{self.directory}/security", dict(self.machines.environment)
        shutil.copytree(security, f"{security}.saved")
        tokens = {
            name: self.machines.kv(["security", "add", name, "--permissions", rights], ["worker1"]).stdout.strip()
            for name, rights in (("backup", "read"), ("app", "write"))
        }
        self.put("greeting", "worker1")
        self.kv("security save tokens.saved")
        self.machines.environment["KV_TOKEN"] = tokens["backup"]
        self.machines.require("snapshot save nightly.kvsnap")
        self.stop(*THREE)
        for lost in ("data", "security"):
            shutil.rmtree(f"{self.directory}/{lost}")
        os.rename(f"{security}.saved", security)
        self.machines.environment = admin
        self.machines.create_cluster()
        self.await_healthy("worker1")
        self.assertIn("kv security restore", self.kv("snapshot restore nightly.kvsnap"))
        self.kv("security restore tokens.saved")
        self.machines.environment["KV_TOKEN"] = tokens["app"]
        eventually(lambda: self.machines.kv(["get", "greeting"], ["worker3"]).stdout.strip() == "x", "the app's token")

    def test_a_restore_of_some_partitions_leaves_the_others(self):
        self.start(nodes=THREE[:1], configured=THREE[:1], policy=(1, 1, 1))
        keys = [f"k{number}" for number in range(12)]
        for key in keys:
            self.put(key, "worker1")
        self.kv("snapshot save all.kvsnap")
        self.kv("del --prefix k")
        for wrong in ("8", "3-1", "1,,2", "x", "1-2-3"):
            self.assertIn("from 0 to 7", self.kv(f"snapshot restore --partitions {wrong} all.kvsnap", status=1))
        self.kv("snapshot restore --partitions 0-2,7 all.kvsnap")
        chosen = [key for key in keys if json.loads(self.kv(f"map {key} -o json"))["partition"] in (0, 1, 2, 7)]
        self.assertEqual(self.kv("list -o raw").split(), sorted(chosen))
        self.assertTrue(0 < len(chosen) < len(keys))

    def start_on_a_small_disk(self):
        machines = self.create(nodes=THREE[:1], configured=THREE[:1], policy=(1, 1, 1))
        disk = f"{self.directory}/data"
        os.mkdir(disk)
        try:
            output(["mount", "-t", "tmpfs", "-o", "size=330m", "none", disk])
        except OSError as error:
            self.skipTest(str(error))
        self.addCleanup(output, ["umount", "--lazy", disk])
        machines.install()
        self.await_healthy("worker1")
        return pathlib.Path(disk)

    def status_of_put(self, key, size):
        address = (self.machines.all["worker1"].host, CLIENT_PORT)
        headers = {"Content-Type": "application/octet-stream", "X-KV-Internal": "true"}
        return request(address, "PUT", f"/kv/{key}", headers, bytes(size))[0]

    def test_a_full_disk_accepts_a_limited_number_of_pauses_each_time(self):
        disk = self.start_on_a_small_disk()
        for _ in range(2):
            eventually(lambda: self.status_of_put("key", 900_000) == 200, "free space")
            self.await_healthy("worker1")
            fill_disk(disk, leave=30 << 20)
            self.await_status("worker1", lambda health: "writes resume at" in str(health["reasons"]))
            pauses = [self.status_of_put("%7Bdb%7D!root", 20) for _ in range(257)]
            self.assertEqual(self.status_of_put("key", 1), 507)
            self.assertEqual(pauses, [200] * 256 + [507])
            (disk / "filler").unlink()

    def test_a_restore_on_a_full_disk(self):
        self.start_on_a_small_disk()
        self.put("kept", "worker1")
        self.kv("snapshot save good.kvsnap")
        self.kv("del kept")
        numbers = iter(range(100_000))

        def is_full():
            return self.status_of_put(f"junk/{next(numbers)}", 900_000) == 507

        eventually(lambda: all(is_full() for _ in range(200)), "a full disk")
        self.assertIn("Enlarge the disks or delete keys", self.kv("snapshot restore --keep good.kvsnap", status=5))
        self.assertIn("junk/", self.kv("snapshot restore --replace --dry-run good.kvsnap"))
        self.kv("snapshot restore --replace --yes good.kvsnap")
        self.assertEqual(self.kv("list -o raw"), "kept")
