"""Failover, maintenance and recovery with an embedded controller."""

import http.client
import pathlib

from case import KEYS, Case
from harness.configuration import CONTROLLER
from harness.embedded import Traffic
from harness.http import SECURITY, get_json, request
from harness.ports import free_address, host_port


class Operation(Case):
    def test_a_secured_cluster_heals_after_losing_its_controller(self):
        security = pathlib.Path(self.folder, "security")
        cluster = self.create(4, security_folder=str(security))
        cluster.command("security", "init")
        reader = {"Authorization": f"Bearer {cluster.command('security', 'add', 'reader').strip()}"}
        SECURITY.use(security)
        self.addCleanup(SECURITY.__init__)
        cluster.environment = {"KV_CA": str(security / "ca.crt"), "KV_TOKEN": (security / "admin.token").read_text()}
        self.start(cluster)
        for name, address in cluster.control.items():
            self.assertIn(b"<html", request(address, "GET", "/")[2])
            self.assertEqual(request(address, "GET", "/nodes", reader)[0], 200)
            self.assertEqual(request(address, "POST", "/upgrade/finish", reader)[0], 403)
            self.assertEqual(request(address, "GET", "/nodes", {"Authorization": "Bearer wrong"})[0], 401)
            self.assertEqual(get_json(address, "/policy", 30, "PUT", {"replicas": 3})["source"], "command")
            self.assertIn("controller: worker", self.kv("status", "--wait", "120", through=name))
        active = cluster.await_active()
        cluster.servers[active].kill()
        self.await_moved_off(active)
        self.assertEqual(cluster.ask("/policy")["source"], "command")
        self.assert_intact()

    def test_no_request_fails_during_the_switch_over_and_a_rolling_restart(self):
        cluster = self.start(self.create(separate=True))
        self.assertNotIn("active", cluster.ask("/health"))
        with Traffic(cluster) as traffic:
            self.kv("controller", "retire")
            self.assertIn(get_json(cluster.http[CONTROLLER], "/health", 30)["active"], cluster.nodes)
            self.kv("controller", "retire")
            cluster.embed()
            for name in cluster.nodes:
                self.assertEqual(cluster.servers[name].stop(), 0)
                cluster.start()
        self.assertEqual(traffic.failures, [])
        self.assertTrue(traffic.keys)
        self.assertEqual(traffic.lost(), [])
        self.assert_intact()

    def test_the_last_node_reports_the_lost_majority_and_recovers(self):
        cluster = self.start(self.create())
        self.wipe("worker1")
        self.wipe("worker2")
        health = self.await_document(
            "/health", lambda health: {"no_controller", "no_quorum"} <= set(health["reason_codes"])
        )
        self.assertEqual((health["verdict"], health.get("active")), ("failed", None))
        self.assertIn("no controller is active", cluster.kv("events").stderr)
        self.assertRegex(self.kv("status"), "worker1, worker2|worker2, worker1")
        self.assertEqual(request(cluster.control["worker3"], "POST", "/nodes/worker1/drain")[0], 503)
        self.assertRegex(self.kv("recover"), "(worker1, worker2|worker2, worker1) must be stopped")
        self.assertNotEqual(cluster.kv("recover", "--yes").returncode, 0)
        self.kv("recover", "--yes", "--accept-loss")
        self.assertEqual(cluster.await_active(), "worker3")
        self.await_document(f"/kv/{KEYS[0]}", lambda entry: entry["value"] == KEYS[0])
        self.assert_intact()

    def test_a_forwarded_stream_closes_when_the_controller_hangs(self):
        cluster = self.start(self.create())
        active = cluster.await_active()
        other = next(name for name in cluster.nodes if name != active)
        connection = http.client.HTTPConnection(*cluster.control[other], timeout=120)
        self.addCleanup(connection.close)
        connection.request("GET", "/stream")
        stream = connection.getresponse()
        self.assertEqual(stream.readline(), b"event: state\n")
        self.assertIn(f'"active":"{active}"'.encode(), stream.readline())
        cluster.servers[active].pause()
        stream.read()
        cluster.await_active()

    def test_all_addresses_change_at_once(self):
        cluster = self.start(self.create())
        cluster.stop()
        ports = {"listen": cluster.http, "peer_listen": cluster.peers, "control_listen": cluster.control}

        def move(content):
            for node in content["nodes"]:
                for setting, addresses in ports.items():
                    addresses[node["name"]] = free_address()
                    node[setting] = host_port(addresses[node["name"]])

        cluster.edit(move)
        self.assert_intact()
