"""Views under rejections, forks and concurrent changes, and the watches that feed them."""

import asyncio
import json
import os
import threading
import unittest

from harness.suite import shared_cluster
from harness.waiting import eventually
from kvstore import AsyncClient, Client, Delete, NotThisStore, Put, Refused, Reset
from scripted import Mock, answer, problem
from test_streams import event, stream

CURRENT = event("heartbeat", '{"behind":false}', "here")
LISTING = answer(200, json.dumps({"keys": [], "incomplete": [], "next_cursor": None}).encode(), "application/json")


class RejectionTests(unittest.TestCase):
    def open(self, failure, **options):
        """Loads a view from streams with one heartbeat each, after which every request fails."""
        self.addCleanup((ended := threading.Event()).set)
        self.current, loaded = stream(CURRENT, then=ended), threading.Event()
        script = stream(event("reset"), then=ended), LISTING, stream(CURRENT, then=loaded), failure
        self.mock = self.enterContext(Mock(*script))
        view = self.enterContext(self.enterContext(self.mock.client(60)).view("a/", **options))
        loaded.set()
        return view

    def test_a_view_logs_an_error_once_and_recovers(self):
        for failure, kind in ((problem(401, "unauthorized"), Refused), (answer(404), NotThisStore)):
            with self.subTest(kind), self.assertLogs("kvstore") as logs:
                view = self.open(failure)
                eventually(lambda logs=logs: logs.output, "a warning")
                self.assertEqual((view.error, type(view.last_error), view.is_current), (None, kind, False))
                self.mock.script = [self.current]
                eventually(lambda logs=logs: "is current again" in logs.output[-1], "the recovery")
                self.assertEqual((len(logs.output), view.last_error, view.is_current), (2, None, True))

    def test_a_token_that_stays_rejected_ends_the_view(self):
        with self.assertLogs("kvstore") as logs:
            view = self.open(problem(401, "unauthorized"), rejection_timeout=0.5)
            self.assertRaises(Refused, view.wait_changed, 1_000_000, 60)
        self.assertIn("has ended", logs.output[-1])
        self.assertGreater(len(self.mock.requests), 5)


class ClusterTests(unittest.TestCase):
    def setUp(self):
        self.store = self.enterContext(Client(shared_cluster().url(), timeout=60))

    def test_a_forked_child_and_its_parent_both_follow(self):
        self.store.put("forked/a", b"old")
        with self.store.view("forked/") as view:
            if (child := os.fork()) == 0:
                status = 1
                try:
                    eventually(lambda: view["forked/a"].value == b"new" and view.is_current, "the child follows")
                    status = 0
                finally:
                    os._exit(status)
            self.store.put("forked/a", b"new")
            self.assertEqual(os.waitpid(child, 0)[1], 0)
            eventually(lambda: view["forked/a"].value == b"new", "the parent follows")

    def test_a_view_whose_task_does_not_run_is_not_current(self):
        async def block_the_loop():
            async with AsyncClient(shared_cluster().url(), timeout=60) as store, store.view("blocked/") as view:
                self.store.put("blocked/a", b"")
                eventually(lambda: not view.is_current, "the view is not current")
                while not view.is_current:
                    await view.wait_changed(view.revision, 0.01)
                self.assertIn("blocked/a", view)

        asyncio.run(asyncio.wait_for(block_the_loop(), 120))

    def test_a_copy_has_one_state(self):
        def replace_keys():
            for number in range(1, 100):
                puts = [Put(f"{{copy}}/{number}/{index}", b"") for index in range(30)]
                self.store.transaction(then=puts + [Delete(f"{{copy}}/{number - 1}/{index}") for index in range(30)])

        with self.store.view("{copy}/") as view:
            (writer := threading.Thread(target=replace_keys)).start()
            while writer.is_alive():
                for copy in (dict(view), {**view}):
                    self.assertIn((len(copy), len({key.split("/")[1] for key in copy})), [(0, 0), (30, 1)])
            eventually(lambda: "{copy}/99/0" in view, "the last transaction")
            keys = list(view.keys())
            self.store.delete(keys[0])
            eventually(lambda: len(view) == 29, "the delete")
            self.assertRaises(KeyError, lambda: view[keys[0]])

    def test_a_watch_can_resume_within_a_backlog(self):
        with self.store.watch("{backlog}/") as watch:
            self.store.put("{backlog}/first", b"")
            self.assertEqual([next(watch), next(watch).key], [Reset(), "{backlog}/first"])
        keys = [f"{{backlog}}/{number}" for number in range(40)]
        for key in keys:
            self.store.put(key, bytes(4_000))
        with self.store.watch("{backlog}/", after=watch.position) as watch:
            next(change for change in watch if change.key == keys[30])
        with self.store.watch("{backlog}/", after=watch.position) as watch:
            self.assertIn(next(watch).key, keys[20:31])

    def test_a_view_of_one_key(self):
        self.store.batch([Put("leader", b"a"), Put("leader/waiter", b"b")])
        with self.store.view_key("leader") as view:
            self.assertEqual(list(view), ["leader"])
            self.store.put("leader/other", b"c")
            self.store.delete("leader")
            eventually(lambda: not view, "the delete")
