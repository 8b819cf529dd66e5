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
import urllib.request

from case import RAW, BackendCase
from harness.http import request
from harness.program import executable
from harness.redis_servers import RedisCluster
from harness.resp import Connection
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
        command = ["backend", "convert", "--from", there, "--to", f"lmdb:{back}"]
        self.assertRegex(self.kv(*command, status=1), "--from-plugin LIBRARY.*--from-option NAME=VALUE")
        self.kv(*command, *database.flags("a", "--from-"))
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
        advice = self.await_refusal("worker1")
        self.assertIn("delete the store's content only if the other replicas are complete", advice)
        self.assertEqual(database.digest("a"), before)
        database.query("DELETE FROM a")
        self.cluster.start()
        self.cluster.await_settled()
        self.check()


class OutageTests(Case):
    """One replica, so that no peer can replace a lost write."""

    def put(self, key, value):
        address = self.cluster.http["worker1"]
        return request(address, "PUT", f"/kv/{key}?timeout=2000", {"Content-Type": RAW}, value)[0]

    def overwrite_all(self):
        """Returns the number of acknowledged writes. It stops at the first failure, whose key is then uncertain."""
        acknowledged = 0
        for key in list(self.values):
            value = self.random.randbytes(20)
            if self.put(key, value) != 200:
                self.uncertain = key
                break
            self.values[key], acknowledged = value, acknowledged + 1
        return acknowledged

    def start_with_flushed_data(self):
        self.start(database.backend("a"))
        self.write(100)
        self.restart("worker1")
        self.uncertain = None

    def check_after_restart(self):
        self.cluster.start()
        if self.uncertain:
            self.values[self.uncertain] = b"written again"
            eventually(lambda: self.put(self.uncertain, b"written again") == 200, "a write")
        self.check()
        self.restart("worker1")
        self.check()
        self.assertEqual(re.findall(r".*(?:corrupt|quarantine).*", self.log("worker1")), [])

    def interrupt_during_outage(self, interrupt):
        self.start_with_flushed_data()
        database.stop()
        try:
            self.assertGreater(self.overwrite_all(), 0)
            interrupt(self.cluster.servers["worker1"])
        finally:
            database.start()
        self.check_after_restart()

    def test_a_node_is_stopped_during_an_outage(self):
        self.interrupt_during_outage(lambda server: self.assertEqual(server.stop(120), 1, server.log_end()))

    def test_a_node_is_killed_during_an_outage(self):
        self.interrupt_during_outage(lambda server: server.kill())

    def test_the_databases_disk_is_full(self):
        self.start_with_flushed_data()
        body = "BEGIN RAISE disk_full; END"
        database.query(f"CREATE OR REPLACE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $${body}$$")
        # The node flushes its own state soon after its start. That must not fail before a write is acknowledged.
        is_value = "encode(NEW.key, 'escape') ~ 'key[0-9]'"
        database.query(f"CREATE TRIGGER is_full BEFORE INSERT ON a FOR ROW WHEN ({is_value}) EXECUTE FUNCTION refuse()")
        self.assertGreater(self.overwrite_all(), 0)
        server = self.cluster.servers["worker1"]
        self.assertEqual(server.stop(120), 1, server.log_end())
        database.query("DROP TRIGGER is_full ON a")
        self.check_after_restart()


class FeatureTests(Case):
    def test_redis_expiry_watches_and_backups(self):
        self.cluster = RedisCluster(executable(build=False), self.folder / "cluster", 1, settings={"partitions": 4})
        self.configure("worker1", database.backend("a"))
        self.enterContext(self.cluster)
        with Connection(self.cluster.redis()) as redis:
            self.assertEqual(redis.call("RPUSH", "queue", *range(2000)), 2000)
        self.kv("put", "app/kept", "1")
        self.kv("snapshot", "save", self.folder / "backup")
        self.kv("put", "app/kept", "2")
        self.restart("worker1")
        with urllib.request.urlopen(f"{self.cluster.url('worker1')}/watch?prefix=app/", timeout=120) as watch:
            names = (line.removeprefix(b"event:").strip() for line in watch if line.startswith(b"event:"))
            events = (name for name in names if name != b"heartbeat")
            self.assertEqual(next(events), b"reset")
            self.kv("put", "app/brief", "1", "--ttl", "2")
            self.assertEqual(list(itertools.islice(events, 2)), [b"put", b"expire"])
        with Connection(self.cluster.redis()) as redis:
            self.assertEqual(redis.call("DEL", "queue"), 1)
        self.kv("snapshot", "restore", "--replace", "--yes", self.folder / "backup")
        self.restart("worker1")
        self.assertEqual(self.kv("ls", "app/").split(), ["app/kept"])
        self.assertEqual(self.kv("get", "app/kept").strip(), "1")
        with Connection(self.cluster.redis()) as redis:
            self.assertEqual(redis.call("LRANGE", "queue", 0, -1), [b"%d" % number for number in range(2000)])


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
