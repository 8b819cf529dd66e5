"""Faults aimed at the node that runs the controller. The nemesis adds network partitions and checks linearizability."""

import pathlib
import shutil
import threading
import time

from case import Case
from harness.configuration import CONTROLLER
from harness.processes import output
from harness.waiting import eventually


class Faults(Case):
    def during_a_drain(self, fault):
        cluster = self.start(self.create(5, partitions=32))
        active = cluster.await_active()
        drained = next(name for name in cluster.nodes if name != active)
        cluster.ask(f"/nodes/{drained}/drain", method="POST")
        fault(cluster.servers[active])
        self.await_moved_off(drained)
        self.kv("undrain", drained)
        cluster.servers[active].resume()
        self.assert_intact()

    def test_kill_during_a_move(self):
        self.during_a_drain(lambda server: server.kill())

    def test_pause_during_a_move(self):
        self.during_a_drain(lambda server: server.pause())

    def test_removing_the_controllers_node(self):
        cluster = self.start(self.create(4))
        active = cluster.await_active()
        self.kv("remove", active)
        self.await_document("/health", lambda health: "node_rejected" in health["reason_codes"])
        cluster.servers.pop(active).stop()
        cluster.nodes = tuple(name for name in cluster.nodes if name != active)
        self.assert_intact()

    def test_empty_directory(self):
        self.wipe(self.start(self.create()).await_active())
        self.assert_intact()

    def test_old_copy(self):
        cluster = self.start(self.create())
        active, copy = cluster.await_active(), f"{self.folder}/copy"
        cluster.servers[active].stop()
        output(["cp", "-a", cluster.data(active), copy])
        self.assert_intact()
        cluster.ask("/policy", method="PUT", document={"replicas": 3})
        self.wipe(active)
        shutil.move(copy, cluster.data(active))
        self.assert_rebuilt(active)
        self.assertEqual(cluster.ask("/policy")["source"], "command")

    def assert_rebuilt(self, name):
        self.cluster.start(wait=False)
        eventually(lambda: list(pathlib.Path(self.cluster.data(name)).glob(".kv-old-*")), "the old data is moved")
        self.assert_intact()

    def test_backend_replacement(self):
        cluster = self.start(self.create())
        active = cluster.await_active()
        self.kv("upgrade", "next", active)
        cluster.servers[active].stop()
        self.retire_backend(active)
        cluster.edit(lambda content: content["nodes"][cluster.nodes.index(active)]["backend"].update(type="sqlite"))
        self.assert_rebuilt(active)
        self.assertEqual(cluster.ask(f"/nodes/{active}")["backend"], "sqlite")

    def test_changing_all_types_at_once_keeps_the_nodes(self):
        cluster = self.start(self.create())
        ids = {name: cluster.ask(f"/nodes/{name}")["id"] for name in cluster.nodes}
        cluster.kill()
        cluster.edit(lambda content: [node["backend"].update(type="sqlite") for node in content["nodes"]])
        cluster.start()
        for name in cluster.nodes:
            self.await_document(f"/nodes/{name}", lambda node: node.get("backend_change", {}).get("percent") == 100)
        cluster.kill()
        cluster.start()
        self.assert_intact()
        nodes = cluster.ask("/nodes")["nodes"]
        self.assertEqual({node["name"]: node["id"] for node in nodes if node["backend"] == "sqlite"}, ids)

    def test_converting_all_backends_keeps_the_state(self):
        cluster = self.start(self.create())
        cluster.ask("/policy", method="PUT", document={"replicas": 3})
        cluster.stop()

        def convert(content):
            for node in content["nodes"]:
                old = node["backend"]["path"]
                output([cluster.executable, "backend", "convert", "--from", old, "--to", f"file:{old}-file"])
                node["backend"] = {"type": "file", "path": f"{old}-file"}

        cluster.edit(convert)
        self.assert_intact()
        self.assertEqual(cluster.ask("/policy")["source"], "command")

    def test_all_directories_restored_from_different_times(self):
        cluster = self.start(self.create())
        for name in cluster.nodes:
            cluster.servers[name].stop()
            output(["cp", "-a", cluster.data(name), f"{self.folder}/{name}"])
            self.assert_intact()
        cluster.kill()
        for name in cluster.nodes:
            self.wipe(name)
            shutil.move(f"{self.folder}/{name}", cluster.data(name))
        cluster.start(wait=False)
        self.repeat("recover", "--yes", "--accept-loss", "--restored", *cluster.nodes)
        self.assert_intact()

    def test_the_disk_reserve_does_not_stop_the_controller(self):
        cluster = self.start(self.create())
        cluster.stop()
        cluster.edit(lambda content: [node.update(limits={"disk_reserve_bytes": 1 << 50}) for node in content["nodes"]])
        cluster.start(wait=False)
        self.await_document("/nodes", lambda found: [node["state"] for node in found["nodes"]] == ["degraded"] * 3)
        cluster.await_active()
        self.assertEqual(cluster.ask("/policy", method="PUT", document={"replicas": 3})["source"], "command")

    def test_corrupt_backend(self):
        cluster = self.start(self.create())
        active = cluster.await_active()
        cluster.servers[active].stop()
        (path,) = pathlib.Path(cluster.data(active)).rglob("data.mdb")
        path.write_bytes(b"x" * 65_536)
        self.assert_rebuilt(active)

    def test_a_takeover_does_not_apply_a_wrong_file(self):
        cluster = self.start(self.create(4))
        active = cluster.await_active()
        cluster.edit(lambda content: content["cluster"].update(replication={"replicas": 4}))
        for name in cluster.nodes:
            if name != active:
                cluster.servers[name].stop()
                cluster.start()
        cluster.servers[active].kill()
        self.await_moved_off(active)
        self.assertEqual(cluster.ask("/policy")["replicas"], 3)

    def test_an_empty_first_node_founds_no_second_cluster(self):
        cluster = self.start(self.create(bootstrap_wait_ms=100))
        cluster.kill()
        self.wipe("worker1")
        for name in ("worker1", "worker2"):
            cluster.servers[name].start()
            self.await_document("/health", bool)
            time.sleep(3)
            self.assertIn(cluster.ask("/health").get("cluster_id"), (None, self.identity))
        self.assert_intact()

    def test_two_of_three_nodes_start_alone(self):
        cluster = self.start(self.create())
        cluster.kill()
        for name in ("worker2", "worker3"):
            cluster.servers[name].start()
        cluster.await_active()
        self.assert_intact()

    def test_a_single_node(self):
        self.start(self.create(1)).stop()
        self.assert_intact()

    def test_recovery_through_a_node_that_lost_its_data(self):
        cluster = self.start(self.create())
        self.wipe("worker1")
        self.wipe("worker2")
        cluster.start(wait=False)
        self.repeat("recover", "--yes", "--accept-loss", through="worker2")
        self.assert_intact()

    def repeat(self, *command, through=None):
        errors = []

        def attempt():
            done = self.cluster.kv(*command, through=through)
            errors.append(done.stderr)
            return done.returncode == 0

        eventually(attempt, lambda: errors[-1])

    def interrupt(self, delay, victims, *command):
        """Kills and restarts the victims while the command runs. The delays sample its steps."""
        thread = threading.Thread(target=self.cluster.kv, args=command, kwargs={"through": "worker3"})
        thread.start()
        time.sleep(delay)
        for name in victims:
            self.cluster.servers[name].kill()
        for name in victims:
            self.cluster.servers[name].start()
        thread.join()

    def test_kill_during_retire(self):
        for number, delay in enumerate((0.05, 0.1, 0.15, 0.2, 0.3, 0.6)):
            with self.subTest(delay=delay):
                cluster = self.start(self.create(separate=True))
                self.interrupt(delay, cluster.servers if number % 2 else [CONTROLLER], "controller", "retire")
                self.repeat("controller", "retire")
                cluster.embed()
                self.assert_intact()
                cluster.kill()

    def test_kill_during_recover(self):
        for delay in (0.5, 2, 2.5, 3, 4.5):
            with self.subTest(delay=delay):
                cluster = self.start(self.create())
                self.wipe("worker1")
                self.wipe("worker2")
                self.await_document("/health", lambda health: "active" not in health)
                self.interrupt(delay, ["worker3"], "recover", "--yes", "--accept-loss")
                self.await_document("/health", self.is_recovered)
                self.assert_intact()
                cluster.kill()

    def is_recovered(self, health):
        if "active" in health and not health["recovery_needed"]:
            return True
        return self.cluster.kv("recover", "--yes", "--accept-loss").returncode == 0
