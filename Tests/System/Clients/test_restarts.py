"""A server that stops gracefully, or closes an idle connection, leaves no write with an unknown outcome."""

import json
import os
import re
import select
import tempfile
import threading
import unittest
from contextlib import closing

from drivers import DRIVERS, STREAMING, Swift, background
from harness import http
from harness.cluster import Cluster
from harness.ports import host_port
from harness.program import executable
from harness.relay import FaultyRelay
from harness.waiting import eventually

ROUNDS = int(os.environ.get("FAILOVER_ROUNDS", "1"))


class Plain:
    """Opens a connection for each request, and only retries where that is certainly safe."""

    def __init__(self, addresses):
        self.addresses = addresses

    def run(self, _, key):
        for address in self.addresses * 100:
            try:
                status, _, body = http.request(address, "POST", f"/kv/{key}/increment", http.JSON, b'{"by":1}')
            except http.NotSent:
                continue
            except http.Lost as error:
                return f"unknown: {error}"
            if json.loads(body).get("outcome") != "not_applied":
                return json.loads(body)["value"] if status == 200 else f"unknown: {body}"
        return "failed: every address rejected the write"


class RestartTests(unittest.TestCase):
    def start(self, nodes, uses_tls=False):
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="kv-restarts-"))
        settings = {"partitions": 4, "heartbeat_ms": 200} | ({"security_folder": "security"} if uses_tls else {})
        cluster = Cluster(executable(build=False), folder, nodes, settings=settings)
        if uses_tls:
            cluster.command("security", "init")
            http.SECURITY.use(f"{folder}/security")
            self.addCleanup(http.SECURITY.__init__)
        return self.enterContext(cluster)

    def check_late_write(self, cluster, name):
        """For the server, a write sent after the close began is the same as one that was delayed by the network."""
        with closing(http.Connection(cluster.http[name])) as connection:
            connection.ask("GET", "/livez")
            cluster.servers[name].terminate()
            select.select([connection.socket], [], [], 60)
            status, _, body = connection.ask("PUT", "/kv/late", http.JSON, b'{"value":"v"}')
        self.assertEqual((status, json.loads(body)["outcome"]), (503, "not_applied"))
        self.assertEqual(cluster.servers[name].await_exit(60), 0)
        cluster.start()
        self.assertEqual(http.request(cluster.http[name], "GET", "/kv/late")[0], 404)

    def test_write_that_crosses_the_close(self):
        cluster = self.start(1)
        for name in cluster.servers:
            self.check_late_write(cluster, name)

    def test_write_that_crosses_the_close_with_tls(self):
        self.check_late_write(self.start(1, uses_tls=True), "worker1")

    def test_watch_survives_interrupted_tls_handshakes(self):
        cluster = self.start(1, uses_tls=True)
        relay = self.enterContext(closing(FaultyRelay(cluster.http["worker1"])))
        token = http.SECURITY.headers["Authorization"].split()[1]
        access = {"KV_CA": f"{cluster.folder}/security/ca.crt", "KV_TOKEN": token}

        def check(client):
            results = []
            relay.responses = 0
            background(lambda: results.append(client.run("watch", "k")))
            eventually(lambda: results or relay.responses >= 5, "the watch receives heartbeats")
            relay.set("close")
            relay.connections = 0
            eventually(lambda: results or relay.connections >= 2, "the client reconnects twice")
            relay.set(None)
            eventually(lambda: cluster.ask("/kv/k", method="PUT", document={"value": ""}) and results, "a change")
            self.assertEqual(results, ["k"])

        for driver in STREAMING:
            with (
                self.subTest(driver.__name__),
                closing(driver([f"https://{host_port(relay.address)}"], 30, True, access)) as client,
            ):
                check(client)

    def test_rolling_restart_fails_no_combined_write(self):
        cluster, is_over, bursts = self.start(3), threading.Event(), []
        client = self.enterContext(closing(Swift([cluster.url()], 30, True, {})))

        def count():
            while not is_over.wait(0.05):
                bursts.append(client.run("burst", "counter").split())

        def batches():
            texts = [http.request(cluster.http[name], "GET", "/metrics")[2].decode() for name in cluster.nodes]
            return sum(map(int, re.findall(r'^kv_http_requests_total\{route="batch".* (\d+)$', "".join(texts), re.M)))

        thread = background(count)
        try:
            # Three of them may be the client's probes.
            eventually(lambda: batches() > 3, "calls are combined")
            for name in cluster.nodes * ROUNDS:
                self.assertEqual(cluster.servers[name].stop(120), 0)
                cluster.start()
        finally:
            is_over.set()
            thread.join()
        for number, found in enumerate(bursts):
            self.assertEqual(found, sorted([str(4 * number + step) for step in range(1, 5)] * 50))

    def test_rolling_restart_fails_no_write(self):
        cluster, is_over = self.start(3), threading.Event()
        nodes = [cluster.http[name] for name in cluster.nodes]
        clients = [Plain(nodes[first:] + nodes[:first]) for first in range(3)]
        for urls in ([cluster.url()], [cluster.url(name) for name in cluster.nodes]):
            clients += [self.enterContext(closing(driver(urls, 30, True, {}))) for driver in DRIVERS]
        results = [[] for _ in clients]

        def count(number):
            while not is_over.wait(0.005):
                results[number].append(clients[number].run("incr", f"counter{number}"))

        threads = [background(count, number) for number in range(len(clients))]
        try:
            eventually(lambda: all(results), "every client has written")
            for name in cluster.nodes * ROUNDS:
                self.assertEqual(cluster.servers[name].stop(120), 0)
                cluster.start()
        finally:
            is_over.set()
            for thread in threads:
                thread.join()
        for client, found in zip(clients, results, strict=True):
            wrong = [result for expected, result in enumerate(found, 1) if result != str(expected)]
            self.assertEqual(wrong[:1], [], type(client).__name__)
        print(f"{sum(map(len, results))} writes", end=" ... ", flush=True)
