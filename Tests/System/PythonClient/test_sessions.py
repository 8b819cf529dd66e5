"""Sessions, views, `keep_ttl` and the heartbeat option, on scripted servers and on a cluster."""

import asyncio
import json
import os
import subprocess
import sys
import threading
import unittest

from async_case import AsyncCase, until
from harness.processes import inherited
from harness.suite import shared_cluster
from harness.waiting import eventually
from kvstore import Client, Invalid, OutcomeUnknown, Put, Refused, Reset, Unavailable
from scripted import HANG_UP, Mock, answer, problem
from test_streams import event, stream


def result(operation, status, **fields):
    body = json.dumps({"results": [{"op": operation, "key": "k", "status": status, **fields}]}).encode()
    return answer(200, body, "application/json", KV_Served_By="worker1")


PUT, DELETED = result("put", 200, receipt="first"), result("delete", 204)


class ScriptedTests(unittest.TestCase):
    def client(self, *script, timeout=60):
        self.mock = self.enterContext(Mock(*script))
        return self.enterContext(self.mock.client(timeout))

    def sent(self):
        return [json.loads(body)["operations"][0]["op"] for _, body in self.mock.requests]

    def test_a_put_with_an_unknown_outcome_is_not_repeated_but_a_delete_is(self):
        with (
            self.assertLogs("kvstore") as logs,
            self.client(HANG_UP, PUT, HANG_UP, DELETED).session(ttl=600) as session,
        ):
            self.assertRaises(OutcomeUnknown, session.put, "k", b"")
            self.assertEqual(session.held, set())
            session.put("k", b"")
        self.assertEqual(self.sent(), ["put", "put", "delete", "delete"])
        self.assertRaisesRegex(Invalid, "has ended", session.put, "k", b"")
        self.assertIn("'k' may still appear", logs.output[0])

    def test_a_put_adopts_the_current_version(self):
        script = result("put", 412, version="1.2.3"), PUT, DELETED
        with self.client(*script).session(ttl=600) as session:
            session.put("k", b"")
        conditions = [json.loads(body)["operations"][0].get("if_version") for _, body in self.mock.requests[:2]]
        self.assertEqual(conditions, ["absent", "1.2.3"])

    def test_a_hung_server_costs_the_key_and_does_not_prevent_leaving(self):
        self.addCleanup((ended := threading.Event()).set)
        store = self.client(PUT, lambda _: ended.wait())
        with self.assertLogs("kvstore") as logs, store.session(ttl=2) as session:
            session.put("k", b"")
            self.assertEqual(session.wait_lost(), {"k": "unconfirmed"})
        self.assertIn("will expire", logs.output[0])

    def test_a_forked_child_neither_holds_nor_deletes_the_keys(self):
        with (block := self.client(PUT, DELETED).session(ttl=600)) as session:
            session.put("k", b"")
            if (child := os.fork()) == 0:
                status = 1
                try:
                    block.__exit__(None, None, None)
                    status = int(session.lost != {"k": "unconfirmed"})
                finally:
                    os._exit(status)
            self.assertEqual((os.waitpid(child, 0)[1], self.sent(), session.held), (0, ["put"], {"k"}))

    def test_a_view_that_cannot_start_raises_the_cause(self):
        self.assertRaises(Refused, self.client(problem(403, "forbidden")).view().__enter__)
        self.assertIn("Accept: text/event-stream;progress=true\r\n", self.mock.requests[0][0])
        self.assertRaises(Unavailable, self.client(HANG_UP).view(timeout=0.1).__enter__)

    def test_the_heartbeat_is_sent_only_on_request_and_scales_the_silence(self):
        for heartbeat, query, silence in ((None, "prefix=a ", 10), (60, "prefix=a&heartbeat=60 ", 128)):
            with self.client(stream(event("reset"))).watch("a", heartbeat=heartbeat) as watch:
                self.assertIn(query, self.mock.requests[0][0])
                self.assertEqual(watch._connection.patience, silence)

    def test_invalid_arguments_send_nothing(self):
        store = self.client(HANG_UP)
        for bad in (0, 0.5, float("nan"), "5"):
            self.assertRaises(Invalid, store.watch, heartbeat=bad)
            self.assertRaises(Invalid, store.session(ttl=bad).__enter__)
            self.assertRaises(Invalid, store.view(max_bytes=bad).__enter__)
        self.assertRaises(Invalid, store.put, "k", b"", ttl=1, keep_ttl=True)
        self.assertRaises(Invalid, store.batch, [Put("k", b"", 1, keep_ttl=True)])
        with store.session() as session:
            self.assertRaisesRegex(Invalid, "64 KiB", session.put, "k", bytes(65_537))
        self.assertEqual(self.mock.requests, [])


class ClusterTests(unittest.TestCase):
    def setUp(self):
        self.store = self.enterContext(Client(shared_cluster().url(), timeout=60))

    def test_renewals_are_silent_and_respect_other_writers(self):
        store = self.store
        with store.watch_key("s/kept", heartbeat=30) as watch:
            with store.session(ttl=8) as session:
                session.put_all(dict.fromkeys(["s/kept", "s/taken", "s/gone", "s/left"], b"\xff"))
                first = store.get("s/kept")
                session.delete("s/left")
                store.put("s/taken", b"rival")
                store.delete("s/gone")
                eventually(lambda: len(session.lost) > 1 and store.get("s/kept") != first, "a renewal")
                self.assertEqual(session.wait_lost(), {"s/taken": "replaced", "s/gone": "gone"})
                self.assertEqual(list(store.keys("s/")), ["s/kept", "s/taken"])
            self.assertEqual([next(watch), next(watch).kind, next(watch).kind], [Reset(), "put", "delete"])
        self.assertEqual([(entry.value, entry.expires_at) for entry in store.entries("s/")], [(b"rival", None)])

    def test_a_session_that_is_left_open_does_not_keep_the_interpreter_from_exiting(self):
        script = """
import sys, kvstore
store = kvstore.Client(sys.argv[1])
block = store.session(ttl=600)
block.__enter__().put("open/a", b"")
store._router.pool.clear()  # Leaving then needs a new connection, as it does after an idle period.
"""
        environment = inherited() | {"PYTHONPATH": os.pathsep.join(sys.path)}
        subprocess.run([sys.executable, "-c", script, shared_cluster().url()], env=environment, timeout=120, check=True)

    def test_a_view_follows_a_full_session(self):
        values = {f"full/{number}": bytes(65_536 if number < 40 else 0) for number in range(1000)}
        with self.store.view("full/") as view:
            with self.store.session(ttl=600) as session:
                session.put_all(values)
                eventually(lambda: {key: entry.value for key, entry in view.items()} == values, "all keys appear")
            eventually(lambda: not view, "all keys disappear")
        self.assertRaisesRegex(Invalid, "closed", view.wait_changed, 0)

    def test_a_view_stops_at_its_limit_and_keeps_its_state(self):
        self.store.put("limit/a", b"")
        with self.store.view("limit/", max_bytes=1000) as view:
            self.store.put("limit/b", bytes(1000))
            self.assertRaisesRegex(Invalid, "max_bytes", view.wait_changed, 1_000_000, 60)
            self.assertEqual((list(view), view.is_current, view.error.code), (["limit/a"], False, "view_too_large"))

    def test_keep_ttl(self):
        self.store.put("keep", b"", ttl=600)
        expires_at = self.store.get("keep").expires_at
        for value, write in {
            b"\xff": lambda value: self.store.put("keep", value, keep_ttl=True),
            b"batch": lambda value: self.store.batch([Put("keep", value, keep_ttl=True)]),
            b"transaction": lambda value: self.store.transaction(then=[Put("keep", value, keep_ttl=True)]),
        }.items():
            write(value)
            entry = self.store.get("keep")
            self.assertEqual((entry.value, entry.expires_at), (value, expires_at))


class AsyncTests(AsyncCase):
    def setUp(self):
        self.url = shared_cluster().url()

    async def test_a_cancelled_session_deletes_its_keys(self):
        store = self.connect(self.url)

        async def register():
            async with store.session(ttl=6000) as session:
                await session.put("async/a", b"")
                registered.set()
                await session.wait_lost()

        async with store.view("async/") as view:
            registered, task, revision = asyncio.Event(), asyncio.create_task(register()), 0
            await until(registered.is_set)
            while not view:
                revision = await view.wait_changed(revision)
            await self.cancel(task)
            await until(lambda: not view)
        await until(lambda: asyncio.all_tasks() == {asyncio.current_task()})

    async def test_closing_the_client_ends_sessions_and_views(self):
        store = self.connect(self.url)
        with self.assertLogs("kvstore"):
            async with store.view("closed/") as view, store.session(ttl=600) as session:
                await session.put("closed/a", b"")
                await store.aclose()
                self.assertEqual((await session.wait_lost(0), view.is_current), ({"closed/a": "unconfirmed"}, False))
                with self.assertRaises(Invalid):
                    await view.wait_changed(view.revision)
