"""The rules of docs/writing-a-client.md that only Examples/Go implements, and its worker."""

import functools
import json
import pathlib
import select
import signal
import subprocess
import tempfile
import unittest

import kvstore
from harness.interceptor import Interceptor
from harness.ports import host_port
from harness.processes import end, inherited, spawn
from harness.relay import FaultyRelay
from harness.suite import shared_cluster
from harness.waiting import eventually


class GoExampleTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.products = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="kv-go-")))
        subprocess.run([pathlib.Path(__file__).parent / "GoDriver/build", cls.products], check=True)
        cls.cluster = shared_cluster()
        cls.urls = [cls.cluster.url(node) for node in cls.cluster.nodes]
        cls.store = cls.enterClassContext(kvstore.Client(cls.urls, timeout=60))

    def start(self, program, *arguments):
        environment = inherited() | {"KV_URL": ",".join(self.urls)}
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}
        process = self.enterContext(spawn([self.products / program, *arguments], env=environment, **pipes))
        self.addCleanup(end, process)
        return process

    def line(self, process):
        self.assertTrue(select.select([process.stdout], [], [], 120)[0], "the process printed nothing")
        return process.stdout.readline().decode().strip()

    def ask(self, process, command):
        process.stdin.write(f"{command}\n".encode())
        return self.line(process)

    def driver(self, *urls):
        return functools.partial(self.ask, self.start("driver", "60", *urls))

    def proxy(self, on_write):
        proxy = self.enterContext(Interceptor(self.cluster.http["worker1"]))
        proxy.on_write = on_write
        return proxy.url

    def test_an_increment_is_applied_once_although_its_response_is_lost(self):
        ask = self.driver(self.proxy(lambda _, send: send().close()), *self.urls)
        self.assertEqual(ask("add lost 5"), "unknown: an earlier attempt was applied")
        self.assertEqual(self.store.get("lost").value, b"5")

    def test_an_increment_is_applied_once_although_its_first_attempt_arrives_last(self):
        held = []
        ask = self.driver(self.proxy(lambda _, send: held.append(send)), *self.urls)
        self.assertRegex(ask("add late 5"), r"^ok \S+ 5$")

        def is_delivered():
            with held[0]() as response:
                return response.status == 200

        eventually(is_delivered, "the first attempt arrives")
        self.assertEqual(self.store.get("late").value, b"5")

    def test_a_put_is_not_repeated(self):
        held = []
        ask = self.driver(self.proxy(lambda _, send: held.append(send)), *self.urls)
        self.assertRegex(ask("write plain v"), "^unknown: ")
        self.assertEqual((len(held), ask("read plain")), (1, "absent"))

    def test_a_lock_is_acquired_although_the_response_is_lost(self):
        ask = self.driver(self.proxy(lambda _, send: send().close()), *self.urls)
        self.assertEqual(ask("lock unanswered 600"), f"ok {self.store.get('unanswered').version}")

    def test_a_lock_outlasts_a_hung_node_and_excludes_another_client(self):
        relay = FaultyRelay(self.cluster.http["worker1"])
        self.addCleanup(relay.close)
        ask = self.driver(f"http://{host_port(relay.address)}", *self.urls)
        token = kvstore.FencingToken.parse(ask("lock hung 15").removeprefix("ok "))
        relay.set("hang")
        with self.assertRaises(kvstore.LockTimeout), self.store.lock("hung", wait=16):
            pass
        self.assertEqual((ask("hold 0"), ask("unlock")), ("held", "ok"))
        with self.store.lock("hung", wait=60) as lock:
            self.assertGreater(lock.token, token)

    def test_a_lock_is_lost_without_renewals_or_with_another_value(self):
        relay = FaultyRelay(self.cluster.http["worker1"])
        self.addCleanup(relay.close)
        ask = self.driver(f"http://{host_port(relay.address)}")
        self.assertRegex(ask("lock replaced 5"), "^ok ")
        self.store.put("replaced", b"other")
        self.assertEqual((ask("hold 100"), ask("unlock")), ("lost", "lost"))
        self.assertEqual(self.store.get("replaced").value, b"other")
        self.assertRegex(ask("lock silent 5"), "^ok ")
        relay.set("hang")
        self.assertEqual(ask("hold 100"), "lost")

    def test_a_follower_sees_changes_on_every_page(self):
        values = {f"pages/{number:04}": "old" for number in range(2_000)}
        self.store.batch([kvstore.Put(key, b"old") for key in values])
        ask = self.driver(*self.urls)
        ask("view pages/")
        for key in ("pages/1500", "pages/z", "pages/", "pages/0999a"):
            self.store.put(key, b"new")
            values[key] = "new"
            eventually(lambda: json.loads(ask("state"))["view"] == values, f"the follower has {key}", 60)

    def test_the_next_worker_leads_when_the_leader_stops(self):
        first = self.start("example")
        token = self.line(first)
        self.assertRegex(token, r"^leading with token \d{60}$")
        self.assertEqual(self.line(first), "change 1 map[]")
        second = self.start("example")
        self.store.put("flags/dark", b"on")
        self.assertEqual(self.line(first), "change 2 map[flags/dark:on]")
        first.send_signal(signal.SIGTERM)
        self.assertEqual(first.wait(120), 0)
        self.assertGreater(self.line(second), token)
        self.assertEqual(self.line(second), "change 3 map[flags/dark:on]")
