"""The same scenarios for both implementations. `kv lock` uses the Swift client."""

import contextlib
import json
import os
import random
import signal
import sqlite3
from unittest import mock

import kvstore
from harness.interceptor import Interceptor
from harness.waiting import eventually
from support import LockCase


class Scenarios:
    def proxy(self):
        return self.enterContext(Interceptor(self.cluster.http["worker1"]))

    def test_waiters_acquire_in_order_and_leave_no_keys(self):
        holders = [self.start()]
        tokens = [self.token(holders[0])]
        for start in (self.other, self.start, self.other):
            holders.append(start())
            self.await_waiters(len(holders) - 1)
        for holder in holders:
            holder.stdin.close()
        tokens += [self.token(holder) for holder in holders[1:]]
        for holder in holders:
            self.exits(holder, 0)
        self.assertEqual(tokens, sorted(set(tokens)))
        self.assertEqual(self.keys(), [])

    def test_a_waiter_joins_with_one_request_although_others_keep_arriving(self):
        tail, proxy, joins = f"{self.name}/.queue{{{self.name}}}", self.proxy(), []

        def overtake(body, send):
            if tail in [step["key"] for step in json.loads(body)["then"]] and f"{tail}/" not in str(self.keys()):
                joins.append(body)
                self.store.put(tail, b"rival%d" % min(len(joins), 5))
            return send()

        proxy.on_write = overtake
        self.store.put(self.name, b"other")
        waiter = self.start(url=proxy.url)
        self.await_waiters(1)
        self.assertEqual(len(joins), 1)
        self.store.delete(self.name)
        self.token(waiter)

    def test_a_timeout_names_the_holder(self):
        self.token(self.other(label="host7"))
        for wait in (0, 0.2):
            self.assertIn(" host7", self.exits(self.start(wait=wait), 4))
        self.assertEqual(self.keys(), [self.name])

    def test_an_interrupted_waiter_leaves_the_queue(self):
        self.token(self.other())
        waiter = self.start()
        self.await_waiters(1)
        waiter.send_signal(signal.SIGINT)
        self.exits(waiter, -signal.SIGINT)
        self.assertEqual((self.keys(), waiter.stdout.read()), ([self.name], b""))

    def test_a_crashed_holder_and_waiter_expire_even_without_watches(self):
        self.store.put(self.name, b"crashed")
        crashed, proxy = self.other(ttl=1), self.proxy()
        self.await_waiters(1)
        proxy.hidden = ("/watch",)
        waiter = self.start(url=proxy.url)
        self.await_waiters(2)
        crashed.kill()
        self.store.put(self.name, b"crashed", ttl=0.5)
        self.token(waiter)
        self.finish(waiter)

    def test_ownership_depends_on_the_value_and_not_the_version(self):
        holder = self.start(ttl=6)
        self.token(holder)
        self.store.put(self.name, self.store.get(self.name).value, ttl=6)
        self.await_renewal()
        self.store.put(self.name, b"other")
        self.assertIn("overwritten", self.exits(holder, 7))
        self.assertEqual(self.store.get(self.name).value, b"other")

    def test_the_release_reports_a_loss(self):
        holder = self.start()
        self.token(holder)
        self.store.delete(self.name)
        self.finish(holder, 7)

    def test_every_write_can_lose_its_response(self):
        seen, proxy = set(), self.proxy()

        def lose_first(body, send):
            response, request = send(), json.loads(body)
            comparison = (request.get("if") or [{}])[0]
            kind = (*sorted(comparison), comparison.get("key"), request["then"][0]["op"])
            if kind in seen or b'"committed":true' not in response.peek():
                return response
            seen.add(kind)
            return None

        proxy.on_write = lose_first
        first = self.other()
        token = self.token(first)
        second = self.start(url=proxy.url)
        self.await_waiters(1)
        self.finish(first)
        self.assertGreater(self.token(second), token)
        self.finish(second)
        self.assertGreaterEqual(len(seen), 5, "join, acquire, renew, release and cleanup")
        self.assertEqual(self.keys(), [])

    def test_a_failed_queue_cleanup_does_not_change_the_result_of_the_release(self):
        def drop_cleanup(body, send):
            first = json.loads(body)["then"][0]
            return None if first["op"] == "delete" and first["key"] != self.name else send()

        for status in (0, 7):
            self.name += "x"
            self.store.put(self.name, b"other")
            proxy = self.proxy()
            proxy.on_write = drop_cleanup
            holder = self.start(url=proxy.url)
            self.await_waiters(1)
            self.store.delete(self.name)
            self.token(holder)
            if status:
                self.store.delete(self.name)
            holder.stdin.close()
            self.assertNotIn("cannot release", self.exits(holder, status))

    def test_a_delayed_renewal_has_no_effect(self):
        delayed, proxy = [], self.proxy()
        holder = self.start(url=proxy.url, ttl=6)
        self.token(holder)
        proxy.on_write = lambda body, send: send() if delayed else delayed.append(send)
        before = self.store.get(self.name).version
        eventually(lambda: delayed and self.store.get(self.name).version != before, "a second renewal")
        self.assertFalse(json.load(delayed[0]())["committed"])
        self.finish(holder)

    def test_a_disconnected_holder_stops(self):
        proxy = self.proxy()
        holder = self.start(url=proxy.url, ttl=2)
        self.token(holder)
        proxy.on_write = lambda body, send: None
        self.assertIn("not renewed in time", self.exits(holder, 7))

    def test_limits(self):
        for name in (self.id().ljust(200, "x"), self.id() + "{tag} é%?"):
            self.name = name
            holder = self.start(label="x" * 1024, ttl=86_400)
            self.token(holder)
            self.exits(self.start(wait=0.1), 4)
            self.finish(holder)
        for options in ({"ttl": 0.9}, {"ttl": 86_401}, {"label": "x" * 1025}):
            self.exits(self.start(**options), 64)
        for name in ("", "x" * 201, "a{", "a}", "{}{a}"):
            self.name = name
            self.exits(self.start(), 64)


class SwiftTests(Scenarios, LockCase):
    start, other = LockCase.cli, LockCase.python


class PythonTests(Scenarios, LockCase):
    start, other = LockCase.python, LockCase.cli

    def test_an_exception_releases_the_lock(self):
        with self.assertRaises(KeyError), self.store.lock(self.name) as lock:
            self.assertEqual(self.store.get(self.name).value, lock.owner)
            self.assertFalse(lock.wait_lost(0.01))
            raise KeyError
        self.assertTrue(lock.wait_lost())
        self.assertRaises(kvstore.LockLost, lock.check)
        self.assertEqual(self.keys(), [])

    def test_a_forked_child_neither_holds_nor_releases_the_lock(self):
        context = self.store.lock(self.name)
        with context as lock:
            if (child := os.fork()) == 0:
                held = lock.held
                try:
                    context.__exit__(None, None, None)
                finally:
                    os._exit(held)
            self.assertEqual(os.waitpid(child, 0)[1], 0)
            self.assertEqual(self.keys(), [self.name])

    def test_a_waiter_keeps_its_deadline_if_its_watch_cannot_start(self):
        self.store.put(self.name, b"other")
        attempts = []

        def reject(_):
            attempts.append(None)
            self.assertLess(len(attempts), 20, "the watch is still retried after the deadline")
            raise kvstore.Unavailable("too many streams")

        with mock.patch.object(kvstore.Watch, "_connect", side_effect=reject), self.assertRaises(kvstore.LockTimeout):
            self.enterContext(self.store.lock(self.name, ttl=600, wait=1))

    def test_tokens_compare_numerically(self):
        self.assertLess(kvstore.FencingToken.parse("2.3.9"), kvstore.FencingToken.parse("2.3.10"))

    def test_fixed_width_tokens_sort_numerically_in_sql(self):
        draw = random.Random(1)
        numbers = [0, 2**63, 2**64 - 1, *(10**digits - less for digits in range(1, 20) for less in (0, 1))]
        tokens = [kvstore.FencingToken(*draw.choices(numbers, k=3)) for _ in range(5_000)]
        with contextlib.closing(sqlite3.connect(":memory:")) as database:
            database.execute("CREATE TABLE tokens (dotted TEXT, fixed CHAR(60))")
            database.executemany("INSERT INTO tokens VALUES (?, ?)", [(str(each), each.fixed_width) for each in tokens])
            for collation in ("BINARY", "NOCASE", "RTRIM"):
                rows = database.execute(f"SELECT dotted FROM tokens ORDER BY fixed COLLATE {collation}")
                self.assertEqual([kvstore.FencingToken.parse(dotted) for (dotted,) in rows], sorted(tokens))

    def test_the_cli_has_the_same_fixed_width_token(self):
        dotted, fixed = self.line(self.cli("echo $KV_FENCING_TOKEN $KV_FENCING_TOKEN_FIXED_WIDTH")).split()
        self.assertEqual(fixed, kvstore.FencingToken.parse(dotted).fixed_width)
        self.assertEqual(fixed, "".join(part.zfill(20) for part in dotted.split(".")))


class FailoverTests(LockCase):
    def test_holders_survive_a_hung_leader(self):
        holders = {}
        for name, start in (("{failover}cli", self.cli), ("{failover}python", self.python)):
            self.name = name
            holders[self.name] = start(ttl=15)
            self.token(holders[self.name])
        replicas = self.cluster.ask("/replicas?key=%7Bfailover%7Dcli")["replicas"]
        leader = next(replica["node"] for replica in replicas if replica["role"] == "leader")
        others = [self.cluster.url(node) for node in self.cluster.nodes if node != leader]
        self.store = self.enterContext(kvstore.Client(others))
        before = {name: self.store.get(name).expires_at for name in holders}
        self.addCleanup(self.cluster.await_settled)
        self.addCleanup(self.cluster.servers[leader].resume)
        self.cluster.servers[leader].pause()
        eventually(lambda: all(self.store.get(name).expires_at > before[name] for name in holders), "renewals")
        for holder in holders.values():
            self.finish(holder)
