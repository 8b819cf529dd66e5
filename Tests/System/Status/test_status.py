"""The status of real processes whose disks or links fail partly, and `kv status --probe`."""

import concurrent.futures
import contextlib
import http.client
import http.server
import json
import pathlib
import struct
import sys
import tempfile
import threading
import unittest

from harness import processes, resp
from harness.configuration import CONTROLLER
from harness.embedded import EmbeddedCluster
from harness.http import get_json, request
from harness.ports import free_address, host_port
from harness.program import ROOT, executable
from harness.waiting import eventually

sys.path.append(f"{ROOT}/Tests/System/Nemesis")
import network

FOREVER = 3_600_000
PROBE_PREFIX = ".kv-probe-5d1c7be04a96f382/"


class Case(unittest.TestCase):
    def make(self, separate=False, net=None, **settings):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kv-status-")))
        settings = {"partitions": 4, "replace_after_ms": FOREVER} | settings
        self.cluster = EmbeddedCluster(executable(), self.directory, settings=settings, separate=separate, network=net)
        self.addCleanup(self.cluster.kill)
        shim = f"{self.directory}/disturb.so"
        processes.output(["cc", "-shared", "-fPIC", "-o", shim, f"{ROOT}/Tests/System/Nemesis/disturb.c", "-ldl"])
        for name, server in self.cluster.servers.items():
            (self.directory / name).write_bytes(bytes(24))
            server.environment = {"LD_PRELOAD": shim, "NEMESIS_CONTROL": str(self.directory / name)}
        return self.cluster

    def start(self, cluster):
        cluster.start()
        cluster.await_settled()
        return cluster

    def delay_syncs(self, name, milliseconds):
        with open(self.directory / name, "r+b") as control:
            control.write(struct.pack("=qq", 0, milliseconds))

    def await_health(self, address, condition, meanwhile=lambda: None):
        """Every request must get a response."""
        seen = []

        def look():
            meanwhile()
            seen[:] = [get_json(address, "/health", 60)]
            return condition(seen[0]) and seen[0]

        return eventually(look, lambda: f"the status is {seen}")

    def put(self, address, key, timeout=5000, value=b"value"):
        return request(address, "PUT", f"/kv/{key}?timeout={timeout}", {"Content-Type": "text/plain"}, value)[0]


class Disks(Case):
    def test_writes_that_wait_for_a_slow_disk_are_reported_and_nothing_moves(self):
        cluster = self.start(self.make(replication={"replicas": 3, "write_quorum": 3, "read_quorum": 1}))
        active = cluster.await_active()
        slow = next(name for name in cluster.nodes if name != active)
        members = [set(row["members"]) for row in cluster.ask("/map")["partitions"]]
        self.delay_syncs(slow, 2500)
        with concurrent.futures.ThreadPoolExecutor(24) as pool:
            health = self.await_health(
                cluster.control[active],
                lambda health: "requests_failing" in health["reason_codes"],
                lambda: list(pool.map(lambda key: self.put(cluster.http[active], key, 2000), range(24))),
            )
        self.assertEqual((health["verdict"], health["unavailable"]), ("degraded", {"reads": 0, "writes": 4}))
        self.assertIn(f"of {slow} ", health["reasons"][health["reason_codes"].index("requests_failing")])
        self.assertEqual([request(cluster.http[name], "GET", "/readyz")[0] for name in cluster.nodes], [200] * 3)
        self.assertEqual([set(row["members"]) for row in cluster.ask("/map")["partitions"]], members)
        self.delay_syncs(slow, 0)
        cluster.await_healthy()

    def test_redis_commands_that_wait_for_a_slow_disk_are_reported(self):
        cluster, address = self.make(replication={"replicas": 3, "write_quorum": 3, "read_quorum": 1}), free_address()
        cluster.edit(lambda content: content["nodes"][0].update(redis=[{"listen": host_port(address)}]))
        active = self.start(cluster).await_active()
        slow = next(name for name in cluster.nodes if name != active)
        redis = self.enterContext(resp.Connection(address))
        self.delay_syncs(slow, 2500)
        health = self.await_health(
            cluster.control[active],
            lambda health: f"Redis database wait for {slow}" in str(health["reasons"]),
            lambda: redis.call("SET", "key", "value"),
        )
        self.assertEqual((health["verdict"], health["unavailable"]["writes"]), ("degraded", 1))

    def test_every_node_reports_two_hung_disks_and_advises_no_recovery(self):
        cluster = self.start(self.make())
        active = cluster.await_active()
        hung = {name for name in cluster.nodes if name != active}
        for name in hung:
            self.delay_syncs(name, FOREVER)

        def is_reported(health):
            stalled = {entry["node"] for entry in health.get("conditions", []) if entry["code"] == "disk_stalled"}
            return stalled == hung and health["verdict"] == "failed" and "no_controller" in health["reason_codes"]

        for name in cluster.nodes:
            health = self.await_health(cluster.control[name], is_reported)
            self.assertEqual((health["unavailable"]["writes"], health["redundancy"]["node_failures"]), (4, 0))
            self.assertNotIn("recover", json.dumps([health["reasons"], health.get("advice")]))

    def test_a_separate_controller_with_a_hung_disk_reports_a_failure_and_forwards_writes(self):
        cluster = self.start(self.make(separate=True))
        self.delay_syncs(CONTROLLER, FOREVER)
        cluster.servers["worker3"].kill()
        wanted = {"controller_storage_failed", "node_down"}
        self.await_health(
            cluster.http[CONTROLLER],
            lambda health: wanted <= set(health["reason_codes"]) and health["nodes"]["up"] == 2,
        )
        self.assertEqual(self.put(cluster.http[CONTROLLER], "key"), 200)

    def test_events_that_are_followed_from_a_blocked_controller_do_not_start_with_old_ones(self):
        cluster = self.start(self.make(separate=True))
        address, last = cluster.http[CONTROLLER], cluster.ask("/events")["events"][-1]["id"]
        self.delay_syncs(CONTROLLER, 8000)
        cluster.servers["worker3"].kill()
        self.await_health(address, lambda health: "controller_storage_failed" in health["reason_codes"])
        stream = self.enterContext(contextlib.closing(http.client.HTTPConnection(*address, timeout=120)))
        stream.request("GET", "/events", headers={"Accept": "text/event-stream"})
        lines = iter(stream.getresponse().readline, b"")
        self.delay_syncs(CONTROLLER, 0)
        self.await_health(address, lambda health: "controller_storage_failed" not in health["reason_codes"])
        cluster.servers["worker2"].kill()
        self.assertGreater(next(int(line[3:]) for line in lines if line.startswith(b"id:")), last)

    def test_the_nodes_speak_for_a_controller_that_is_paused(self):
        cluster = self.make(separate=True)
        cluster.edit(lambda content: [node.pop("control_listen") for node in content["nodes"]])
        cluster.control = dict.fromkeys(cluster.nodes, cluster.http[CONTROLLER])
        self.start(cluster).servers[CONTROLLER].pause()
        done = cluster.kv("status", "--url", f"{cluster.url()},{cluster.url('worker2')}")
        self.assertEqual(done.returncode, 1)
        self.assertIn("worker2: ok, connected to 2 of 2 peers", done.stderr)


class Clocks(Case):
    def test_the_controllers_timeouts_do_not_depend_on_the_wall_clock(self):
        cluster = self.make()
        for name in cluster.nodes:
            (self.directory / name).write_bytes(struct.pack("=qqq", 0, 0, -3_600))
        self.start(cluster).await_active()
        self.assertEqual(cluster.ask("/health")["verdict"], "ok")


class Text(Case):
    def test_a_controller_that_has_just_started_promises_no_margin_and_shows_no_empty_node(self):
        cluster = self.start(self.make())
        documents = {path: cluster.ask(path) for path in ("/health", "/nodes")}

        class Controller(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                body = json.dumps(documents.get(self.path, {})).encode()
                self.send_response_only(200)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

        server = self.enterContext(http.server.ThreadingHTTPServer(free_address(), Controller))
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        node = documents["/nodes"]["nodes"][0]

        def margin_and_keys():
            lines = cluster.kv("status", "--url", f"http://{host_port(server.server_address)}").stdout.splitlines()
            margin = next(line for line in lines if line.startswith("redundancy:")).split("; ")[1]
            return margin, next(line for line in lines if line.startswith(node["name"])).split()[4]

        self.assertEqual(margin_and_keys(), ("survives 1 node failure", str(node["keys"])))
        documents["/health"]["verdict"] = "starting"
        del node["last_heartbeat_ms_ago"]
        self.assertEqual(margin_and_keys(), ("the margin is not known yet", "-"))


class Links(Case):
    def start_apart(self):
        net = network.private_or_loopback(["worker1", "worker2", "worker3", CONTROLLER])
        if isinstance(net, network.Loopback):
            self.skipTest("cutting links needs root")
        return net, self.start(self.make(net=net, allow_insecure_network=True))

    def drop_large_packets(self, net, receiver, sender, change="-I"):
        large = ["-m", "length", "--length", "1200:65535"]
        net.inside(receiver, "iptables", "-w", change, "INPUT", "-s", net.addresses[sender], *large, "-j", "DROP")

    def test_a_link_that_drops_large_packets_is_named_and_is_no_margin(self):
        net, cluster = self.start_apart()
        active = cluster.await_active()
        one, other = (name for name in cluster.nodes if name != active)
        self.drop_large_packets(net, one, other)
        health = self.await_health(
            cluster.control[active],
            lambda health: any("MTU" in text and one in text and other in text for text in health["reasons"]),
            lambda: [self.put(cluster.http[active], key, value=bytes(4000)) for key in range(8)],
        )
        self.assertEqual((health["verdict"], health["redundancy"]["node_failures"]), ("degraded", 0))

    def test_an_idle_node_that_receives_no_large_packets_is_not_ready_until_that_is_fixed(self):
        net, cluster = self.start_apart()
        active = cluster.await_active()
        cut, third = (name for name in cluster.nodes if name != active)
        for peer in (active, third):
            self.drop_large_packets(net, cut, peer)
        eventually(lambda: request(cluster.http[cut], "GET", "/readyz")[0] == 503, lambda: f"{cut} is still ready")
        self.assertEqual([request(cluster.http[name], "GET", "/readyz")[0] for name in (active, third)], [200, 200])
        self.assertEqual({self.put(cluster.http[active], key, value=bytes(4000)) for key in range(8)}, {200})
        for peer in (active, third):
            self.drop_large_packets(net, cut, peer, "-D")
        cluster.await_healthy()
        self.assertEqual(self.put(cluster.http[cut], "key", value=bytes(4000)), 200)

    def test_a_node_that_is_cut_off_from_the_controller_uses_its_peer_or_admits_a_partial_view(self):
        net, cluster = self.start_apart()
        active = cluster.await_active()
        cut, third = (name for name in cluster.nodes if name != active)
        net.drop(active, cut)
        net.drop(cut, active)
        health = self.await_health(
            cluster.control[cut],
            lambda health: "through a peer" in str(health["notes"]) and health["nodes"]["down"] == 1,
        )
        self.assertEqual((health["verdict"], health["active"], health.get("advice")), ("degraded", active, None))
        self.await_health(cluster.control[cut], lambda health: health["unavailable"] == {"reads": 0, "writes": 0})
        plan = cluster.kv("recover", through=cut)
        self.assertEqual((plan.returncode, plan.stdout), (1, ""))
        self.assertIn(f"Run kv status against {third}", plan.stderr)
        self.assertIn(f"controller: {active}", cluster.kv("status", through=third).stdout)

        port = str(cluster.control[third][1])
        net.inside(cut, "iptables", "-w", "-I", "OUTPUT", "-p", "tcp", "--dport", port, "-j", "DROP")
        health = self.await_health(cluster.control[cut], lambda health: "partial_view" in health["reason_codes"])
        self.assertEqual(health["verdict"], "degraded")
        self.assertFalse({"advice", "unavailable", "redundancy"} & set(health))
        self.assertIn("partitions: 4, state unknown", cluster.kv("status", through=cut).stdout)


class Probe(Case):
    def probe(self):
        done = self.cluster.kv("status", "--probe", "-o", "json")
        rows = json.loads(done.stdout)["probes"]
        return done.returncode, [(row["node"], row["bytes"], *row["write"], *row["read"]) for row in rows]

    def test_it_reaches_every_node_and_leaves_nothing_visible(self):
        cluster = self.start(self.make())
        address = cluster.http["worker1"]
        watch = self.enterContext(contextlib.closing(http.client.HTTPConnection(*address, timeout=120)))
        watch.request("GET", "/watch", headers={"Accept": "text/event-stream"})
        lines = iter(watch.getresponse().readline, b"")
        next(line for line in lines if b"reset" in line)
        rows = [(name, size, "duration_ms", "duration_ms") for name in cluster.nodes for size in (16, 256 << 10)]
        self.assertEqual(self.probe(), (0, rows))

        # The first key stands for one that a probe could not delete. The others follow it in every partition.
        keys = {f"key{number}" for number in range(20)}
        self.assertEqual(self.put(address, f"{PROBE_PREFIX}lasting"), 400)
        self.assertEqual(cluster.kv("put", f"{PROBE_PREFIX}left", "x", "--ttl", "180").returncode, 0)
        self.assertEqual({self.put(address, key) for key in keys}, {200})
        events = (json.loads(line[5:])["key"] for line in lines if line.startswith(b"data:") and b'"key"' in line)
        self.assertEqual({next(events) for _ in keys}, keys)
        self.assertEqual({entry["key"] for entry in cluster.ask("/keys")["keys"]}, keys)
        self.assertEqual(cluster.kv("count").stdout, "20\n")
        snapshot = self.directory / "snapshot"
        self.assertEqual(cluster.kv("snapshot", "save", str(snapshot)).returncode, 0)
        self.assertEqual([word in snapshot.read_bytes() for word in (b"key19", PROBE_PREFIX.encode())], [True, False])

    def test_a_watch_resumes_across_it_without_a_reset(self):
        address = self.start(self.make(partitions=1)).http["worker1"]

        def watch(headers):
            connection = self.enterContext(contextlib.closing(http.client.HTTPConnection(*address, timeout=120)))
            connection.request("GET", "/watch", headers={"Accept": "text/event-stream"} | headers)
            return iter(connection.getresponse().readline, b"")

        position = next(line[3:].strip() for line in watch({}) if line.startswith(b"id:"))
        self.assertEqual([self.put(address, "key"), self.put(address, "key"), self.probe()[0]], [200, 200, 0])
        events = (line[6:].strip() for line in watch({"Last-Event-ID": position}) if line.startswith(b"event:"))
        self.assertEqual([next(events), next(events)], [b"put", b"put"])

    def test_it_reports_a_value_that_it_cannot_delete(self):
        cluster = self.make()

        class ProxyWithoutDelete(http.server.BaseHTTPRequestHandler):
            def forward(self):
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                fields = {name: self.headers[name] for name in ("Accept", "Content-Type") if name in self.headers}
                status, _, body = request(cluster.http["worker2"], self.command, self.path, fields, body or None)
                self.send_response_only(status)
                self.send_header("KV-Served-By", "worker2")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            do_GET = do_PUT = forward  # noqa: N815

            def log_message(self, *_):
                pass

        proxy = self.enterContext(http.server.ThreadingHTTPServer(free_address(), ProxyWithoutDelete))
        threading.Thread(target=proxy.serve_forever).start()
        self.addCleanup(proxy.shutdown)
        cluster.edit(lambda content: content["nodes"][1].update(public_url=f"http://{host_port(proxy.server_address)}"))
        done = self.start(cluster).kv("status", "--probe")
        self.assertEqual((done.returncode, done.stderr.strip()), (1, "kv: the probe failed through worker2"))
        self.assertIn("worker2: cannot delete the value", done.stdout)
        self.assertEqual(cluster.kv("count").stdout, "0\n")

    def test_it_keeps_to_the_value_limit_and_names_the_node_that_fails(self):
        cluster = self.make()
        cluster.edit(lambda content: [node.update(limits={"max_value_bytes": 40_000}) for node in content["nodes"]])
        self.start(cluster).servers["worker3"].stop()
        cluster.await_active()
        rows = [(name, size, "duration_ms", "duration_ms") for name in cluster.nodes[:2] for size in (16, 32 << 10)]
        self.assertEqual(self.probe(), (1, rows + [("worker3", size, "error", "error") for size in (16, 256 << 10)]))
        self.assertIn("the probe failed through worker3", cluster.kv("status", "--probe").stderr)
