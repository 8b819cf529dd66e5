"""The example service under checked load, while it is deployed as docs/library.md describes."""

import collections
import contextlib
import json
import threading

from harness import processes
from harness.waiting import eventually
from service import INSTANCES, ServiceCase


class Balancer:
    """Sends requests to the instances that are in service, and records everything that goes wrong."""

    def __init__(self, call):
        self.call = call
        self.in_service = set()
        self.locks = {number: threading.Lock() for number in INSTANCES}
        self.sums, self.sessions, self.failures = [], [], []
        self.served = collections.Counter()
        self.done = threading.Event()
        self.threads = [threading.Thread(target=self.serve, args=(number,)) for number in INSTANCES]
        for thread in self.threads:
            thread.start()

    def serve(self, number):
        while not self.done.wait(0.05):
            with self.locks[number]:
                if number in self.in_service:
                    self.send(number, "GET", "/ready", [])
                    self.send(number, "POST", "/counter", self.sums)
                    self.send(number, "POST", f"/sessions?user=user{number}", self.sessions)
                    self.served[number] += 1

    def send(self, number, method, path, results):
        status, body = self.call(number, method, path)
        if status == 200:
            results.append(body)
        else:
            self.failures.append((number, path, status, body))

    def add(self, number):
        before = self.served[number]
        self.in_service.add(number)
        eventually(lambda: self.served[number] > before, f"a request through app{number}")

    def remove(self, number):
        self.in_service.discard(number)
        with self.locks[number]:
            pass

    def stop(self):
        self.done.set()
        for thread in self.threads:
            thread.join()


class DeploymentTests(ServiceCase):
    @contextlib.contextmanager
    def load(self):
        self.balancer = balancer = Balancer(self.call)
        try:
            for number in self.servers:
                balancer.add(number)
            yield
        finally:
            balancer.stop()
        self.assertEqual(balancer.failures, [])
        self.assertEqual(sorted(map(int, balancer.sums)), list(range(1, len(balancer.sums) + 1)))
        self.assertEqual(self.succeed(1, "GET", "/counter"), len(balancer.sums))
        expected = sorted("sessions/" + json.loads(body)["id"] for body in balancer.sessions)
        self.assertEqual(self.kv("list", "sessions/").stdout.split(), expected)
        processes.shut_down(self.servers.values())

    def stop(self, number):
        self.balancer.remove(number)
        processes.shut_down([self.servers.pop(number)])

    def add(self, number, members=3):
        self.start(number, members)
        self.await_ready(number)
        self.balancer.add(number)

    def roll(self, order, members=3, keeps_disks=True):
        for number in order:
            self.stop(number)
            if not keeps_disks:
                self.wipe(number)
            self.add(number, members)

    def nodes(self):
        return sorted(node["name"] for node in json.loads(self.kv("nodes", "-o", "json").stdout)["nodes"])

    def test_a_rolling_deploy_with_kept_disks_and_a_plain_client(self):
        with self.load():
            self.add(4)
            self.roll([2, 1, 4, 3])
            self.assertEqual(self.nodes(), ["app1", "app2", "app3"])

    def test_a_rolling_deploy_with_new_disks(self):
        with self.load():
            self.roll([1, 3, 2], keeps_disks=False)

    def test_three_to_five_to_three_instances(self):
        with self.load():
            self.roll([1, 2, 3], members=5)
            for number in (4, 5):
                self.add(number, members=5)
            self.await_health()
            for number in (5, 4):
                self.balancer.remove(number)
                self.assertEqual(self.call(number, "POST", "/leave"), (200, b"left; stop this instance"))
                self.stop(number)
                self.wipe(number)
            status, body = self.call(3, "POST", "/leave")
            self.assertEqual(status, 409)
            self.assertIn(b"needs 3 healthy nodes, but 2 would remain", body)
            self.roll([3, 1, 2])
            self.await_health()
            self.assertEqual(self.nodes(), ["app1", "app2", "app3"])

    def test_the_leader_resigns_when_a_sibling_service_fails(self):
        def leader(number):
            return self.call(number, "GET", "/leader")[1].decode()

        with self.load():
            name = eventually(lambda: leader(1), "a leader")
            number = int(name.removeprefix("app"))
            other = number % 3 + 1
            self.balancer.remove(number)
            self.call(number, "POST", "/fail")
            self.assertEqual(self.servers[number].await_exit(120), 1)
            self.assertNotEqual(leader(other), name, "the lock was left to expire")
            successor = eventually(lambda: leader(other), "a new leader")
            eventually(lambda: self.succeed(other, "GET", "/statistics")["countedBy"] == successor, "its work")
            self.add(number)
