"""Tools and clusters on a store outside the data directory: a table of a real PostgreSQL server."""

import collections
import concurrent.futures
import itertools
import json
import random
import re
import shutil
import threading
import unittest

from case import BackendCase
from harness.http import request
from harness.waiting import eventually
from postgresql import PASSWORD, PostgreSQL

LMDB = {"type": "lmdb"}
JSON = {"Content-Type": "application/json"}
database = None


def setUpModule():
    global database
    database = unittest.enterModuleContext(PostgreSQL())


class Case(BackendCase):
    def setUp(self):
        for table in database.tables():
            database.query(f"DROP TABLE {table}")
        super().setUp()

    def kv(self, *arguments, status=0):
        printed = super().kv(*arguments, status=status)
        self.assertNotIn(PASSWORD, printed)
        return printed

    def log(self, name):
        text = super().log(name)
        self.assertNotIn(PASSWORD, text)
        return text

    def await_refusal(self, name):
        server = self.cluster.servers[name]
        server.start()
        self.assertEqual(server.await_exit(120), 1, self.log(name))
        return server.log_end(3)

    def await_failed_change(self, name, reason):
        def change():
            return self.cluster.ask(f"/nodes/{name}").get("backend_change") or {}

        eventually(lambda: reason in (change().get("error") or ""), change)


class ToolTests(Case):
    def test_verify_passes_and_leaves_no_table(self):
        self.prepare(LMDB)
        printed = self.kv("backend", "verify", *database.flags("verify"), "--path", self.folder)
        self.assertRegex(printed, "after a power cut.*\n?.*outside its directory")
        self.assertEqual(database.tables(), [])

    def test_no_tool_changes_a_nodes_table(self):
        self.start(LMDB)
        self.write()
        self.cluster.stop()
        source = self.data("worker1")
        self.values.clear()
        self.start(database.backend("live"))
        self.write(200)
        self.cluster.stop()
        before, flags = database.digest("live"), database.flags("live")
        compared = ["--option", f"postgresql.address={database.address}", "--option", "postgresql.table=live"]
        for command in (
            ["verify", *flags, "--path", self.folder],
            ["verify", *flags, "--path", self.folder, "--only", "real node"],
            ["compare", "--backends", "lmdb", "--plugin", database.library, *compared, "--path", self.folder],
            ["convert", "--from", source, "--to", f"plugin:{self.folder}/new", *flags],
            ["convert", "--from", source, "--to", f"plugin:{self.folder}/new", *flags],
        ):
            with self.subTest(command[0]):
                self.assertIn("already has data", self.kv("backend", *command, status=1))
                self.assertEqual(database.digest("live"), before)
        self.cluster.start()
        self.check()

    def test_a_mistyped_option_is_not_printed(self):
        self.prepare(database.backend("a") | {"options": {"adress": database.address}})
        self.assertIn('"adress"', self.kv("config", "show", "--config", self.cluster.path))
        for command in "verify", "compare":
            self.kv("backend", command, "--plugin", database.library, "--option", f"address:{PASSWORD}", status=64)

    def test_offline_conversions_in_both_directions(self):
        self.start(LMDB)
        self.write(200)
        self.cluster.stop()
        there, back = f"{self.folder}/there", f"{self.folder}/back"
        advice = self.kv(
            "backend", "convert", "--from", self.data("worker1"), "--to", f"plugin:{there}", *database.flags("a")
        )
        backend = json.loads(re.search(r'now set "backend": (.*) in the configuration', advice)[1])
        self.assertEqual(backend["options"], {"address": "(secret)", "table": "a"})
        self.configure("worker1", backend | database.backend("a"))
        self.assertIn('"(secret)"', self.kv("config", "show", "--config", self.cluster.path))
        self.cluster.start()
        self.write()
        self.check()
        self.cluster.stop()
        self.kv("backend", "convert", "--from", there, "--to", f"lmdb:{back}", *database.flags("a", "--from-"))
        self.assertNotIn(PASSWORD, (self.folder / "there/.kv/backend-options.json").read_text())
        self.configure("worker1", LMDB | {"path": back})
        self.cluster.start()
        self.check()


class NodeTests(Case):
    def test_a_running_node_converts_to_a_table_and_back(self):
        self.start(LMDB)
        self.write(200)
        self.convert("worker1", database.backend("a"))
        self.assertIn("outside its directory", self.kv("backend", "compact", "worker1", status=1))
        self.restart("worker1")
        self.check()
        self.assertIsNone(self.cluster.ask("/nodes/worker1").get("backend_change"))
        self.convert("worker1", LMDB)
        self.check()
        self.assertEqual(database.tables(), [])
        files = [path for path in self.data("worker1").rglob("*") if path.is_file()]
        self.assertEqual([path for path in files if PASSWORD.encode() in path.read_bytes()], [])

    def test_a_conversion_to_another_nodes_table_is_refused(self):
        self.start(LMDB, database.backend("a"), LMDB)
        self.write(100)
        self.restart("worker1", database.backend("a"))
        self.await_failed_change("worker1", "belongs to another data directory")
        self.restart("worker1", LMDB)
        self.restart("worker2")
        self.check()

    def test_two_nodes_on_one_table_are_not_two_replicas(self):
        self.prepare(database.backend("a"), database.backend("a"), LMDB)
        self.addCleanup(self.cluster.kill)
        self.cluster.start(wait=False)
        names = ["worker1", "worker2"]

        def has_exited(name):
            return self.cluster.servers[name].ended_by_itself() is not None

        eventually(lambda: all(has_exited(name) or "node started" in self.log(name) for name in names), "both starts")
        refused = list(filter(has_exited, names))
        self.assertTrue(refused)
        for name in refused:
            self.assertIn("of its own", self.log(name))
            self.configure(name, database.backend(name))
        self.cluster.start()
        self.write()
        self.check()

    def test_a_mistyped_table_costs_nothing(self):
        self.start(database.backend("a"), LMDB, LMDB)
        self.write(100)
        identity = self.cluster.ask("/nodes/worker1")["id"]
        self.cluster.servers["worker1"].stop(120)
        self.configure("worker1", database.backend("typo"))
        self.assertIn("restore the previous options", self.await_refusal("worker1"))
        self.restart("worker1", database.backend("a"))
        self.check()
        self.assertEqual(self.cluster.ask("/nodes/worker1")["id"], identity)

    def test_an_idle_node_reports_that_its_database_is_down(self):
        self.start(database.backend("a"))
        self.write()
        database.stop()
        try:
            eventually(lambda: "storage is degraded" in str(self.cluster.ask("/nodes/worker1")), "the reason")
        finally:
            database.start()
        self.check()

    def test_a_wiped_node_is_rebuilt_after_following_the_advice(self):
        self.start(database.backend("a"), LMDB, LMDB)
        self.write(100)
        self.cluster.servers["worker1"].stop(120)
        shutil.rmtree(self.data("worker1"))
        before = database.digest("a")
        self.assertIn("delete the store's content", self.await_refusal("worker1"))
        self.assertEqual(database.digest("a"), before)
        database.query("DELETE FROM a")
        self.cluster.start()
        self.cluster.await_settled()
        self.check()


class RestartTests(Case):
    def work_until(self, stopping, name):
        """Creates, overwrites and reads keys, alone and in transactions, and notes the values that each may have."""
        address, choices = self.cluster.http[name], random.Random(name)
        for number in itertools.count():
            keys = [f"{name}-{number}", f"{name}-{choices.randrange(number + 1)}"]
            key, value = choices.choice(keys), str(number)
            if number % 3 == 0:
                status, _, body = request(address, "GET", f"/kv/{key}?timeout=500")
                if status in (200, 404):
                    self.assertIn(json.loads(body).get("value"), self.possible.get(key, {None}), key)
                continue
            if number % 3 == 1:
                status = request(address, "PUT", f"/kv/{key}?timeout=500", JSON, json.dumps({"value": value}).encode())[
                    0
                ]
            else:
                document = {"then": [{"op": "put", "key": key, "value": value}]}
                status = request(address, "POST", "/txn?timeout=500", JSON, json.dumps(document).encode())[0]
            self.statuses.append(status)
            self.possible[key] = {value} if status == 200 else self.possible.get(key, {None}) | {value}
            if stopping.wait(0.01):
                return

    def await_flushes(self, tables):
        def counts():
            return [int(database.query(f"SELECT count(*) FROM {table}")) for table in tables]

        before = counts()
        eventually(lambda: all(new > old + 20 for old, new in zip(before, counts(), strict=True)), counts)

    def restart_under_load(self, tables):
        self.possible, self.statuses, stopping = {}, [], threading.Event()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            clients = [pool.submit(self.work_until, stopping, name) for name in self.cluster.nodes]
            try:
                for crashes in False, True, True, False:
                    self.await_flushes(tables)
                    database.stop(crashes=crashes)
                    stopping.wait(5)
                    database.start()
                self.await_flushes(tables)
            finally:
                stopping.set()
                for client in clients:
                    client.result()
        print("writes by status:", dict(collections.Counter(self.statuses)))
        self.assertLessEqual(set(self.statuses), {200, 503, 504})

    def outlast_restarts(self, tables):
        self.start(*map(database.backend, tables))
        self.restart_under_load(tables)
        for _ in range(2):
            self.cluster.await_settled()
            for key, values in self.possible.items():
                status, _, body = request(self.cluster.http["worker1"], "GET", f"/kv/{key}")
                self.assertIn(status, (200, 404), body)
                self.assertIn(json.loads(body).get("value"), values, key)
            self.kv("count")
            self.cluster.stop()
            self.cluster.start()
        for name in self.cluster.nodes:
            self.assertEqual(re.findall(r".*(?:corrupt|quarantine|poison).*", self.log(name)), [])
            self.assertIn("(secret)", self.log(name), "the node has noticed the outage")

    def test_three_nodes_outlast_restarts_of_the_database(self):
        self.outlast_restarts("abc")

    def test_a_single_replica_outlasts_restarts_of_the_database(self):
        self.outlast_restarts("a")
