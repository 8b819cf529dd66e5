"""Reads with `wait`, at nodes and through the controller."""

import json
import os
import random
import re
import resource
import socket
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.client import HTTPConnection

from harness.case import Case
from harness.configuration import CONTROLLER
from harness.http import JSON, request
from harness.waiting import eventually

SEED = int(os.environ.get("TEST_SEED", 1))
NAMES = ["{f}/a", "{f}/b", "{f}/c", "{f}/d/1", "{f}/d/2", "{f}/e"]


def page(state, keep=lambda key: True, limit=100, value=lambda value: None):
    keys = sorted(filter(keep, state))
    return [(key, value(state[key])) for key in keys[:limit]], []


def grouped(state):
    return page(state, lambda key: "/d/" not in key)[0], ["{f}/d/"] * any("/d/" in key for key in state)


# For each request, the part of a state that it shows.
VIEWS = {
    "/kv/?key={f}/a": lambda state: state.get("{f}/a"),
    "/keys?prefix={f}/": page,
    "/keys?prefix={f}/&values=true": lambda state: page(state, value=str),
    "/keys?prefix={f}/&values=true&limit=2": lambda state: page(state, limit=2, value=str),
    "/keys?prefix={f}/&preview=1": lambda state: page(state, value=lambda value: value[0]),
    "/keys?prefix={f}/&delimiter=/": grouped,
    "/keys?prefix={f}/&start={f}/b&end={f}/d": lambda state: page(state, lambda key: "{f}/b" <= key < "{f}/d"),
    "/keys?prefix={f}/&cursor=e2Z9L2I": lambda state: page(state, lambda key: key > "{f}/b"),
    "/keys?prefix={f}/&match=d/": lambda state: page(state, lambda key: "d/" in key),
}


def limit_watches(count):
    return lambda name: {} if name == CONTROLLER else {"limits": {"max_streams": count}}


class Follower(threading.Thread):
    """Repeats a waiting read at random servers. `responses` has, for each response other than 304, the index of the
    last state that was acknowledged before the request, the view, and the rest of what may justify a response."""

    def __init__(self, target, addresses, states, stop):
        super().__init__(daemon=True)
        self.target, self.addresses, self.states, self.stop = target, addresses, states, stop
        self.responses, self.errors = [], []

    def run(self):
        generator, tag = random.Random(f"{SEED}{self.target}"), None
        while not self.stop.is_set():
            oldest = len(self.states) - 2
            wait = f"&wait={generator.choice(['0s', '50ms', '1s'])}" if self.responses else ""
            headers = {"If-None-Match": tag} if tag else {}
            try:
                status, headers, body = request(generator.choice(self.addresses), "GET", self.target + wait, headers)
            except OSError:
                status = 503
            if status in (503, 504):
                time.sleep(0.05)
            elif status in (200, 304, 404):
                tag = headers.get("etag")
                if status != 304:
                    self.responses.append((max(0, oldest), *self.parse(json.loads(body))))
            else:
                self.errors.append(body)
                return

    @staticmethod
    def parse(body):
        if "keys" not in body:
            return body.get("value"), body.get("version")
        return ([(item["key"], item.get("value")) for item in body["keys"]], body["prefixes"]), not body["next_cursor"]


class WaitingReads(Case):
    def get(self, target, tag=None, at="worker1", method="GET", **headers):
        """The status, the ETag and the body."""
        headers |= {"If-None-Match": tag} if tag else {}
        status, headers, body = request(self.cluster.http[at], method, target, headers, timeout=120)
        return status, headers.get("etag"), body.decode()

    def send(self, method, target, document, at="worker1"):
        """Repeats a request until it succeeds. Returns its response."""

        def attempt():
            status, _, body = request(self.cluster.http[at], method, target, JSON, json.dumps(document).encode())
            self.assertIn(status, (200, 204, 503, 504), body)
            return status < 300 and [json.loads(body or "null")]

        return eventually(attempt, target)[0]

    def put(self, key, value, **fields):
        return self.send("PUT", f"/kv/{key}", {"value": value, **fields})["version"]

    def waiting(self, target, tag=None, **options):
        """Starts a request that outlasts the test unless something ends it."""
        pool = ThreadPoolExecutor(1)
        self.addCleanup(pool.shutdown, wait=False)
        return pool.submit(self.get, target + "wait=5m", tag, **options)

    def fill(self, count, places, **headers):
        """Starts `count` waiting reads, which use up the limit. A probe can take the place of one for a moment."""
        futures = [None] * count

        def is_full():
            for index, future in enumerate(futures):
                if future is None or future.done():
                    futures[index] = self.waiting("/kv/app/k?", at=places[index % len(places)], **headers)
            time.sleep(0.2)
            return self.get("/kv/app/k?wait=0s", **headers)[0] == 503 and not any(future.done() for future in futures)

        eventually(is_full, "the limit of watches")
        return futures

    def test_equal_requests_share_their_reads(self):
        self.start(nodes=1, extra=limit_watches(100))

        def reads():
            return int(re.search(r"^kv_reads_total\S* (\d+)", self.get("/metrics")[2], re.MULTILINE)[1])

        futures, before = self.fill(100, ["worker1"]), reads()
        self.put("app/k", "value")
        self.assertEqual({future.result()[0] for future in futures}, {200})
        self.assertIn(eventually(lambda: reads() - before, "the metrics of the read"), range(1, 50))

    def test_a_burst_of_waiting_reads_does_not_overload_the_node(self):
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        limits = {"limits": {"max_streams": 1_000, "max_inflight": 600}}
        cluster = self.start(extra=lambda name: {} if name == CONTROLLER else limits)
        cluster.await_settled()
        clients = [self.enterContext(closing(HTTPConnection(*cluster.http["worker1"], 120))) for _ in range(900)]
        for client in clients:
            client.connect()
        # The reads pile up while their followers cannot confirm them.
        others = [cluster.servers[name] for name in ("worker2", "worker3")]
        for server in others:
            server.pause()
        for index, client in enumerate(clients):
            client.request("GET", f"/kv/burst/{index}?wait=0s")
        time.sleep(0.2)
        for server in others:
            server.resume()
        self.assertEqual([body for client in clients if b"overloaded" in (body := client.getresponse().read())], [])

    def test_followers_see_only_states_that_existed_and_end_with_the_last(self):
        cluster, generator = self.start(), random.Random(SEED)
        states, stop = [{}], threading.Event()
        self.addCleanup(stop.set)
        followers = [Follower(target, list(cluster.http.values()), states, stop) for target in VIEWS for _ in "ab"]
        for follower in followers:
            follower.start()
        for step in range(120):
            if step in (40, 80):
                victim = cluster.servers[generator.choice(["worker2", "worker3"])]
                victim.kill()
            elif step in (60, 100):
                victim.start()
                cluster.await_healthy()
            changes = {name: generator.choice([None, "x1", "x2", "y1"]) for name in generator.sample(NAMES, 2)}
            states.append({key: value for key, value in (states[-1] | changes).items() if value})
            operations = [
                {"op": "put", "key": key, "value": value} if value else {"op": "delete", "key": key}
                for key, value in changes.items()
            ]
            # The condition keeps an attempt with an unknown outcome from taking effect later.
            condition = {"key": "{f}step", **({"value": str(step - 1)} if step else {"absent": True})}
            operations.append({"op": "put", "key": "{f}step", "value": str(step)})
            self.send("POST", "/txn", {"if": [condition], "then": operations})
            time.sleep(generator.choice([0, 0, 0.05]))
        for follower in followers:
            last = VIEWS[follower.target](states[-1])
            eventually(
                lambda it=follower, last=last: it.errors or (it.responses and it.responses[-1][1] == last),
                lambda it=follower, last=last: f"{it.target} ends with {it.responses[-1:]} instead of {last}",
            )
        stop.set()
        for follower in followers:
            follower.join()
            self.assertEqual(follower.errors, [])
            views, index, previous = [VIEWS[follower.target](state) for state in states], 0, None
            for oldest, *response in follower.responses:
                self.assertNotEqual(response, previous, f"seed {SEED}: {follower.target} responded needlessly")
                self.assertIn(response[0], views[max(index, oldest) :], f"seed {SEED}: {follower.target}")
                index, previous = views.index(response[0], max(index, oldest)), response

    def test_only_a_change_ends_a_wait_during_failovers(self):
        cluster = self.start()
        names = [f"app/{number}" for number in range(12)]
        for name in names:
            self.put(name, "old")
        target = "/keys?prefix=app/&values=true&"
        tag = eventually(lambda: self.get(target)[1], "a listing")
        direct, forwarded = self.waiting(target, tag), [self.waiting(target, tag, at=CONTROLLER) for _ in cluster.nodes]
        self.put("other", "value")
        self.put(names[0], "old")
        cluster.servers["worker2"].kill()
        for name in names:
            self.put(name, "old")
        self.assertEqual(eventually(lambda: self.get(target, at="worker3")[1], "a listing"), tag)
        self.put(names[0], "new")
        for future in (direct, *forwarded):
            status, _, body = future.result()
            # On a loaded machine, the election can outlast a node's attempts to read.
            if status == 503:
                status, _, body = self.get(target + "wait=5m", tag)
            self.assertEqual((status, json.loads(body)["keys"][0]["value"]), (200, "new"))

    def test_keys(self):
        self.start(nodes=1)
        for at in ("worker1", CONTROLLER):
            path = f"/kv/{at}?"
            self.assertEqual(self.get(path + "wait=10ms", at=at), (304, None, ""))
            creation = self.waiting(path, at=at)
            version = self.put(at, "one")
            status, tag, _ = creation.result()
            self.assertEqual((status, tag), (200, f'"{version}-json"'))
            for form in (tag, version, f'"{version}"', f"W/{tag}", f'"{version}-json-gzip"', f'"99.9.9", {tag}'):
                self.assertEqual(self.get(path + "wait=1ms", form, at), (304, tag, ""))
            self.assertEqual(self.get(path + "wait=1ms", tag, at, "HEAD"), (304, tag, ""))
            self.assertEqual(self.get(path + "wait=5m&raw=true", '"99.9.9"', at), (200, f'"{version}"', "one"))
            rewrite = self.waiting(path, tag, at=at)
            version = self.put(at, "one")
            self.assertEqual(rewrite.result()[:2], (200, f'"{version}-json"'))
            self.assertEqual(self.get(path + "wait=5m", self.put(at, "two", ttl=0.5), at)[0], 404)
            large = self.waiting(path + "raw=true&", at=at)
            self.put(at, "v" * 200_000)
            self.assertEqual(large.result()[2], "v" * 200_000)

    def test_browsers_do_not_store_listings(self):
        """After a 304, they would show the old versions."""
        for address in self.start(nodes=1).http.values():
            with urllib.request.urlopen(self.url(address) + "/keys", timeout=120) as response:
                self.assertIn("no-store", response.headers.get_all("Cache-Control"))

    def test_a_renewal_wakes_no_listing_and_gives_a_304_the_new_version(self):
        self.start(nodes=1)
        operation, ttls = {"op": "put", "key": "member", "value": "up"}, iter(range(600, 60_000))

        def run(operation):
            return self.send("POST", "/session", {"ttl": next(ttls), "operations": [operation]})["results"][0]

        def renews_silently():
            nonlocal receipt
            tag = self.get("/kv/member")[1]
            future = pool.submit(self.get, "/kv/member?wait=1s", tag)
            time.sleep(0.5)
            receipt = run({"op": "renew", "key": "member", "receipt": receipt})["receipt"]
            # On a loaded machine, the renewal may precede or follow the wait, which is then repeated.
            return future.result()[:2] == (304, self.get("/kv/member")[1]) != (304, tag)

        receipt, pool = run(operation)["receipt"], self.enterContext(ThreadPoolExecutor(1))
        listing = self.waiting("/keys?values=true&", self.get("/keys?values=true")[1])
        eventually(renews_silently, "a 304 with the renewed version")
        self.put("member", "down")
        self.assertIn('"down"', listing.result()[2])

    def test_limits_revocation_and_shutdown(self):
        cluster = self.start(nodes=1, secure=True, extra=limit_watches(4))
        token = self.kv("security", "add", "app", "--prefix", "app/", "--timeout", "60s")
        self.await_token(token, True)
        app = {"Authorization": f"Bearer {token}"}

        for target in ("/keys?wait=5m", "/kv/secret?wait=5m"):
            self.assertEqual(self.get(target, **app)[0], 403)
        futures = self.fill(2, ["worker1", CONTROLLER], **app)
        self.assertEqual(self.get("/kv/app/k?wait=0s")[0], 304)
        self.kv("security", "remove", "app", "--timeout", "60s")
        self.assertEqual([future.result()[0] for future in futures], [401, 401])
        futures = self.fill(4, ["worker1", CONTROLLER])
        for name in (CONTROLLER, "worker1"):
            cluster.servers[name].stop()
        for future in futures:
            self.assertEqual(json.loads(future.result()[2])["code"], "not_ready")

    def test_a_disconnect_frees_the_place_of_a_waiting_read(self):
        cluster = self.start(nodes=1, extra=limit_watches(1))

        def is_full(address):
            with socket.create_connection(address) as client:
                client.sendall(b"GET /kv/k?wait=5m HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
                time.sleep(0.2)
                return "too_many_streams" in self.get("/kv/k?wait=0s")[2]

        for address in cluster.http.values():
            eventually(lambda address=address: is_full(address), "the limit of watches")
            eventually(lambda: self.get("/kv/k?wait=0s")[0] == 304, "a free place")

    def test_a_client_may_disconnect_at_any_moment(self):
        cluster, generator = self.start(nodes=1, extra=limit_watches(4)), random.Random(SEED)
        operations = [{"op": "put", "key": f"p/{index}", "value": "v"} for index in range(1_000)]
        self.send("POST", "/batch", {"operations": operations})
        targets = {target: self.get(target)[1] for target in ("/keys?prefix=p/&limit=1000", "/kv/?key=p/1")}
        for _ in range(300):
            target, tag = generator.choice(list(targets.items()))
            with socket.create_connection(generator.choice(list(cluster.http.values()))) as client:
                client.sendall(
                    f"GET {target}&wait=5m HTTP/1.1\r\nHost: 127.0.0.1\r\nIf-None-Match: {tag}\r\n\r\n".encode()
                )
                time.sleep(generator.choice([0, 0, generator.random() / 200]))
        self.fill(4, ["worker1"])
