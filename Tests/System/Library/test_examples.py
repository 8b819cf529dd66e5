"""Runs the programs of Examples/Embedding."""

import json
import pathlib
import re
import subprocess
import tempfile
import threading
import unittest

from harness import ports, processes
from harness.http import request
from harness.program import ROOT
from harness.waiting import eventually
from service import ServiceCase, example

HELLO = pathlib.Path(ROOT, "Examples/Embedding/Sources/hello/main.swift")
OWN_NETWORK = ["unshare", "--map-root-user", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]


class HelloTests(unittest.TestCase):
    def test_it_remembers_its_visits(self):
        # Its ports are the default ones, so they must be free where the test cannot have its own network.
        has_namespaces = subprocess.run([*OWN_NETWORK, "true"], capture_output=True).returncode == 0
        command = [*(OWN_NETWORK if has_namespaces else []), example("hello")]
        with tempfile.TemporaryDirectory() as folder:
            for visit in (1, 2):
                output = processes.output(command, cwd=folder, timeout=120)
                self.assertEqual(output, f"Hello, world! This is visit {visit}.\n")

    def test_the_pages_show_its_code(self):
        def blocks(page):
            return re.findall(r"^```swift\n(.*?)^```", pathlib.Path(ROOT, page).read_text(), re.MULTILINE | re.DOTALL)

        for page in ("docs/library.md", "Sources/Library/Store/KVStore.docc/KVStore.md"):
            self.assertIn(HELLO.read_text(), blocks(page), page)
        (excerpt,) = blocks("README.md")
        self.assertIn(excerpt.removesuffix("}\n"), HELLO.read_text())


class SessionsTests(ServiceCase):
    def test_the_persist_driver_keeps_a_sessions_expiry_until_it_is_removed(self):
        key = "sessions/" + self.succeed(1, "POST", "/sessions?user=first")["id"]

        def expiry():
            return json.loads(request((ports.LOOPBACK, self.base + 11), "GET", f"/kv/{key}")[2])["expires_at"]

        before = expiry()
        self.succeed(2, "PUT", f"/{key}?user=second")
        self.assertEqual((self.succeed(3, "GET", f"/{key}")["user"], expiry()), ("second", before))
        eventually(lambda: b'"sessions":1' in self.call(1, "GET", "/statistics")[1], "the leader's count")
        self.assertEqual(self.call(1, "DELETE", f"/{key}")[0], 204)
        self.assertEqual(self.call(2, "GET", f"/{key}")[0], 404)

    def test_sessions_and_the_counter_survive_a_kill_of_each_instance(self):
        results, done = [], threading.Event()

        def count(number):
            while not done.wait(0.01):
                if self.servers[number].runs:
                    results.append(self.call(number, "POST", "/counter"))

        counters = [threading.Thread(target=count, args=(number,)) for number in self.servers]
        for thread in counters:
            thread.start()
        try:
            for victim in self.servers:
                self.survive(victim, results)
        finally:
            done.set()
            for thread in counters:
                thread.join()
        self.assertLessEqual({status for status, _ in results}, {200, 503, 504})
        sums = [int(body) for status, body in results if status == 200]
        unknown = sum(status == 504 for status, _ in results)
        self.assertEqual(len(sums), len(set(sums)), "an acknowledged increment was lost")
        total = self.succeed(1, "GET", "/counter")
        self.assertTrue(max(len(sums), *sums) <= total <= len(sums) + unknown, (len(sums), unknown, total))
        processes.shut_down(self.servers.values())

    def survive(self, victim, results):
        session = self.succeed(victim, "POST", f"/sessions?user=user{victim}")
        path = f"/sessions/{session['id']}"
        self.servers[victim].kill()
        killed_at = len(results)
        views = 0
        for number in set(self.servers) - {victim}:
            # A view that was forwarded to the killed leader has an unknown outcome.
            body = eventually(lambda number=number: self.view(number, path), "a view of the session")
            self.assertEqual(body["user"], f"user{victim}")
            self.assertGreater(body["views"], views)
            views = body["views"]
        eventually(lambda: any(status == 200 for status, _ in results[killed_at + 10 :]), "increments after the kill")
        self.servers[victim].start()
        self.await_health()
        self.assertGreater(self.succeed(victim, "GET", path)["views"], views)
        self.assertEqual(self.call(victim, "GET", "/sessions/none")[0], 404)

    def view(self, number, path):
        status, body = self.call(number, "GET", path)
        self.assertIn(status, (200, 503, 504), body)
        return json.loads(body) if status == 200 else None
