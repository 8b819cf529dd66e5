"""Every credential, on every route and peer message, at a node in each of four states."""

import concurrent.futures
import json
import pathlib
import select
import shutil
import socket
import ssl
import threading
import time

import credential_rows as rows
from harness import certificates, processes
from harness.case import Case
from harness.embedded import EmbeddedCluster
from harness.http import request
from harness.joining import join
from harness.ports import host_port
from harness.waiting import eventually
from impostor import SECRET, Impostor, greeting, stored_node

# A used invitation contains the key of the node that joined with it.
MEMBERS = {"member", "used"}
OUTSIDERS = {"removed", "earlier", "unused", "expired", "withdrawn"}


class Credentials(Case):
    maxDiff = None

    def test_every_route_and_message_has_a_row(self):
        self.assertEqual({row[0].replace("{own}", "{name}") for row in rows.ROUTES}, set(rows.served_routes()))
        self.assertCountEqual(rows.PEER_MESSAGES, rows.peer_tags())

    def test_the_matrix(self):
        cluster = self.prepare()
        before = self.observe()
        for name in ("worker1", "worker2"):
            self.check(f"normal {name}", name)
        self.assertEqual(self.observe(), before)
        self.assertFalse(cluster.ask("/health")["recovery_needed"])

        plan = self.during_recoveries(lambda: self.check("recovering", cluster.await_active()))
        states = {(node["name"], node["state"]) for node in plan["nodes"]}
        barred = {(name, "excluded") for name in ("worker4", "expired", "withdrawn")}
        self.assertEqual({each for each in states if each[1] != "answered"}, barred | {("unused", "unverified")})
        self.assertEqual(self.observe(), before)

        for name in ("worker2", "worker3", "extra"):
            cluster.servers[name].kill()
        self.until(lambda: "active" not in cluster.ask("/health"), "the loss of the controller")
        self.check("controller down", "worker1")
        self.assertTrue(self.holders["member"].is_welcomed(cluster.peers["worker1"], self.hello("worker2"), []))
        self.assertEqual(self.status(self.app, "worker1"), 200)

        cluster.kill()
        shutil.rmtree(cluster.data("worker1"))
        cluster.servers["worker1"].start()
        self.await_token(self.environment["KV_TOKEN"], True)
        self.check("empty", "worker1", has_map=False)
        cluster.start(wait=False)
        self.await_token(self.environment["KV_TOKEN"], True)
        cluster.await_healthy()
        after = self.observe()
        self.assertEqual((after["tokens"], after["key"], after["nodes"]), (before["tokens"], "value", before["nodes"]))
        self.assertEqual(select.select([self.trap], [], [], 0)[0], [], "a node contacted an impostor's address")

    def prepare(self):
        cluster = self.start(EmbeddedCluster, nodes=4, secure=True)
        self.kv("put", "key", "value")
        self.app = self.kv("security", "add", "app", "--timeout", "60s")
        self.holders = {kind: self.invite(kind, "1s" if kind == "expired" else "1h") for kind in ("expired", "unused")}
        self.holders |= {"withdrawn": self.invite("withdrawn"), "earlier": self.invite("extra")}
        issued = int(time.time())
        for name in ("withdrawn", "extra"):
            self.kv("remove", name)
        self.remove("worker4")
        self.until(lambda: int(time.time()) > issued, "a later second, which is the resolution of a certificate")
        self.holders["used"] = self.invite("extra")
        join(cluster, "extra", "extra.invite")
        self.await_leading("extra")
        foreign = self.folder / "foreign"
        settings = json.loads(pathlib.Path(cluster.path).read_text())
        settings["cluster"]["security_folder"] = str(foreign)
        (self.folder / "foreign.json").write_text(json.dumps(settings))
        processes.output([cluster.executable, "security", "init", "--config", self.folder / "foreign.json"])
        authority = self.security / "ca.crt"
        self.holders |= {
            "member": Impostor("worker2", certificates.context(self.security, "worker2")),
            "removed": Impostor("worker4", certificates.context(self.security, "worker4")),
            "foreign": Impostor("worker2", certificates.context(foreign, "worker2", authority)),
            "none": Impostor("worker2", ssl.create_default_context(cafile=authority)),
        }
        self.trap = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.id = int(cluster.ask("/health")["cluster_id"])
        self.revoked = [token["id"] for token in cluster.ask("/tokens")["tokens"]]
        self.stored = {
            name: eventually(lambda name=name: stored_node(cluster.data("worker1"), name), f"{name} in the stored map")
            for name in cluster.nodes
        }
        cluster.await_settled()
        return cluster

    def invite(self, name, ttl="1h"):
        self.kv("invite", name, "--address", "127.0.0.1", "--ttl", ttl)
        invitation = json.loads((self.folder / f"{name}.invite").read_text())["cluster"]["invitation"]
        return Impostor(name, certificates.context(self.security, name), int(invitation))

    def observe(self):
        cluster_map = self.cluster.ask("/map")
        return {
            "nodes": sorted(node["name"] for node in cluster_map["nodes"]),
            "replicas": [sorted(partition["members"]) for partition in self.cluster.ask("/partitions")["partitions"]],
            "tokens": self.cluster.ask("/tokens/backup"),
            "key": self.kv("get", "key"),
        }

    def hello(self, sender, receiver="worker1"):
        return greeting(self.id, self.stored[sender], self.stored[receiver])

    def during_recoveries(self, action):
        """Runs dry runs back to back, while the outsiders respond to them. Returns a plan that lists them."""
        plans, done, active = [], threading.Event(), self.cluster.await_active()

        def plan():
            while not done.is_set():
                status, _, body = request(self.cluster.control[active], "GET", "/recover")
                if status == 200 and len(json.loads(body)["nodes"]) == len(self.cluster.nodes) + 4:
                    plans.append(json.loads(body))

        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            planning = pool.submit(plan)
            try:
                action()
                self.until(lambda: self.heartbeats(active) and plans, "a plan with all nodes")
            finally:
                done.set()
            planning.result()
        return plans[-1]

    def heartbeats(self, receiver):
        control, address = host_port(self.trap.getsockname()), self.cluster.control[receiver]
        return {
            kind: self.holders[kind].heartbeat(address, self.id, control, self.revoked) for kind in sorted(OUTSIDERS)
        }

    def check(self, state, receiver, has_map=True):
        members = MEMBERS if has_map else set()
        holders = (MEMBERS | OUTSIDERS) - ({"earlier"} if has_map else set())
        allowed = {rows.ANYONE: set(self.holders) - {"foreign"}, rows.HOLDERS: holders, rows.MEMBERS: members}
        cells, served = [], rows.served_routes()
        for operation, who, *details in rows.ROUTES:
            ports = [(self.cluster.control[receiver], who)]
            if served.get(operation):
                ports.append((self.cluster.http[receiver], rows.MEMBERS if who == rows.HOLDERS else who))
            cells += [
                (kind, address, operation, details, kind in allowed.get(rule, ()))
                for address, rule in ports
                for kind in self.holders
            ]
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            wrong = [(cell, found) for cell, found in zip(cells, pool.map(self.try_cell, cells), strict=True) if found]
        self.assertEqual(wrong, [], state)

        statuses = self.heartbeats(receiver)
        self.assertEqual({kind for kind, status in statuses.items() if status == 403}, OUTSIDERS - holders, state)
        self.assertLessEqual(set(statuses.values()), {200, 403, 421, 503}, state)
        tags = rows.peer_tags()
        messages = [bytes([tags[name]]) + bytes(64) for name in rows.PEER_MESSAGES]
        for kind, holder in self.holders.items():
            posing = holder.heartbeat(self.cluster.control[receiver], self.id, "127.0.0.1:1", [], "worker3")
            self.assertIn(posing, (None, 401, 403), f"{state}: {kind} sent another node's heartbeat")
            for sender in {"worker3", "worker2", "extra"} - {receiver, holder.name if kind in members else ""}:
                is_welcomed = holder.is_welcomed(self.cluster.peers[receiver], self.hello(sender, receiver), messages)
                self.assertFalse(is_welcomed, f"{state}: {kind} has a link as {sender}")
        self.assertIn(self.status(SECRET, receiver), (401, 429), state)

    def try_cell(self, cell):
        """None if the cell holds, and otherwise what happened."""
        kind, address, operation, details, is_allowed = cell
        holder, (method, path) = self.holders[kind], operation.split()
        target = path.format(key="key", name="worker3", own=holder.name) + "".join(details[:1])
        try:
            # An admitted request may wait for a quorum or a controller.
            status, _ = holder.send(address, method, target, *details[1:], timeout=0.5 if is_allowed else 60)
        except TimeoutError:
            return None if is_allowed else "timeout"
        return None if (status not in (None, 401, 403)) == is_allowed else f"status {status}"
