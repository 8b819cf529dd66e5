"""With a partition down, every route and command that spans partitions is complete, or fails."""

import concurrent.futures
import json
import pathlib
import subprocess
import tempfile
import unittest

from harness.cluster import Cluster
from harness.configuration import CONTROLLER, FAST_DETECTION, majority
from harness.http import JSON, get_json, request
from harness.program import executable
from harness.waiting import eventually

KEYS = [f"k/{number:02}" for number in range(40)]
OTHERS = [f"other/{number:02}" for number in range(40)]

REQUESTS = {
    "GET /keys": [
        *("prefix=k/", "prefix=k/&limit=1", "prefix=k/&values=true", "prefix=k/&preview=1", "prefix=k/&match=1"),
        *("delimiter=/", "start=k/1&end=k/2", "prefix=absent", "prefix=k/&partial=false"),
    ],
    "GET /count": ["", "prefix=k/", "prefix=k/&cursor=", "prefix=k/&timeout=5000", "start=k/1&end=k/2"],
    "DELETE /keys": ["prefix=k/", "prefix=k/&cursor=", "prefix=k/&timeout=5000", "all=true", "all=true&dry_run=true"],
}
"""The queries of the routes that have one result for all partitions."""
OPERATIONS = {
    "POST /batch": {"operations": [{"op": "put", "key": f"batch/{key}", "value": ""} for key in KEYS]},
    "POST /session": {"ttl": 60, "operations": [{"op": "put", "key": f"session/{key}", "value": ""} for key in KEYS]},
}
"""The bodies of the routes that have a result for each key."""
OTHER_ROUTES = {
    *(f"{method} /kv/{{key}}" for method in ("GET", "HEAD", "PUT", "DELETE")),
    *(f"{method} /ttl/{{key}}" for method in ("GET", "PUT", "DELETE")),
    *("POST /kv/{key}/increment", "POST /txn", "GET /replicas", "GET /backup/page", "POST /restore/floor"),
    *("GET /backup", "POST /backup/report", "GET /watch"),
    *("POST /backup/cut", "GET /backup/scans", "DELETE /backup/scans"),
}
"""The routes that use at most one partition or are steps of a save, and the watch, which has no end."""

COMMANDS = {
    "ls": ["k/", "k/ --values -o json", "k/ --match 1", "k/ --limit 1", "absent"],
    "count": ["", "k/", "{"],
    "du": ["k/"],
    "export": ["", "--prefix k/ new.jsonl"],
    "import": ["others.jsonl", "others.jsonl --dry-run"],
    "del": ["--prefix k/", "--prefix k/ --dry-run", "--all", "--prefix k/ --undo-file new.undo"],
    "undo": ["--yes others.undo"],
    "session": [" ".join(f"session/{key}=" for key in OTHERS) + " -- touch new.ran"],
    "snapshot save": ["new.kvsnap"],
    "snapshot restore": ["all.kvsnap", "all.kvsnap --dry-run"],
    "snapshot diff": ["all.kvsnap"],
}
OTHER_COMMANDS = {
    *("get", "put", "incr", "ttl", "txn", "replicas", "lock", "watch"),
    *("snapshot inspect", "snapshot ls", "snapshot get"),
    *("up", "controller", "node", "status", "top", "events", "map", "moves", "health", "policy", "upgrade", "alarm"),
    *("recover", "bootstrap", "nodes", "invite", "rejoin", "drain", "undrain", "remove", "scale", "init", "config"),
    *("security", "backend", "bench", "version", "completion", "help"),
}
"""The commands and groups that use at most one partition, have no end, or do not use the cluster's keys."""


def commands(parent, path=()):
    for command in parent["subcommands"]:
        names = (*path, command["commandName"])
        if "subcommands" in command and " ".join(names) not in OTHER_COMMANDS:
            yield from commands(command, names)
        elif command["shouldDisplay"]:
            yield " ".join(names)


def concurrently(function, cases):
    """Each case waits for the partition, some for half a minute."""
    with concurrent.futures.ThreadPoolExecutor(len(cases)) as pool:
        return zip(cases, pool.map(lambda case: function(*case), cases), strict=True)


class Case(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.directory = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="kv-partial-")))
        settings = FAST_DETECTION | {"partitions": 8, "replication": majority(1), "replace_after_ms": 3_600_000}
        cls.cluster = cls.enterClassContext(Cluster(executable(), cls.directory, settings=settings))

    @classmethod
    def put(cls, keys):
        document = {"operations": [{"op": "put", "key": key, "value": "v"} for key in keys]}
        results = cls.cluster.ask("/batch?timeout=25000", "worker1", "POST", document)["results"]
        assert {result["status"] for result in results} == {200}, results


class HealthyTests(Case):
    def test_a_count_or_delete_without_cursor_and_timeout_runs_to_its_end(self):
        for name in ("worker1", CONTROLLER):
            for first in range(0, 10_000, 1_000):
                self.put(f"many/{number}" for number in range(first, first + 1_000))
            for method, path in (("GET", "/count"), ("DELETE", "/keys")):
                page = get_json(self.cluster.http[name], f"{path}?prefix=many/", 120, method)
                self.assertEqual(page, {"count": 10_000, "next_cursor": None})
            self.assertEqual(self.cluster.ask("/keys?prefix=many/&limit=1&cursor=")["keys"], [])


class UnavailableTests(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.put(KEYS + OTHERS)
        for line in ("snapshot save all.kvsnap", "export --prefix other/ others.jsonl"):
            cls.kv(line).check_returncode()
        cls.kv("del --prefix other/ --undo-file others.undo").check_returncode()
        cls.available = [key for key in KEYS if cls.cluster.ask(f"/map?key={key}")["leader"] != "worker3"]
        assert 0 < len(cls.available) < len(KEYS)
        cls.cluster.servers["worker3"].kill()
        eventually(lambda: cls.cluster.ask("/health")["nodes"]["up"] == 2, "worker3 is down")

    @classmethod
    def kv(cls, line):
        command = [executable(), "--url", cls.cluster.url(), *line.split()]
        return subprocess.run(command, cwd=cls.directory, input="", capture_output=True, text=True, timeout=300)

    def test_every_route_and_command_is_classified(self):
        routes = {
            f"{method.upper()} {path}"
            for path, methods in self.cluster.ask("/openapi.json")["paths"].items()
            for method, operation in methods.items()
            if method != "parameters" and "keys" in operation["tags"]
        }
        self.assertEqual(routes, {*REQUESTS, *OPERATIONS, *OTHER_ROUTES})
        root = json.loads(subprocess.check_output([executable(), "--experimental-dump-help"]))["command"]
        self.assertEqual({*commands(root), "help"}, {*COMMANDS, *OTHER_COMMANDS})

    def test_routes_fail(self):
        def send(name, route, query):
            method, path = route.split()
            return request(self.cluster.http[name], method, f"{path}?{query}")

        for name in ("worker1", CONTROLLER):
            for route, queries in REQUESTS.items():
                for case, (status, _, body) in concurrently(send, [(name, route, query) for query in queries]):
                    with self.subTest(case):
                        self.assertEqual((status, json.loads(body)["code"]), (503, "no_partition"))

    def test_each_operation_has_its_own_status(self):
        for route, document in OPERATIONS.items():
            method, path = route.split()
            body = request(self.cluster.http["worker1"], method, path, JSON, json.dumps(document).encode())[2]
            for operation, result in zip(document["operations"], json.loads(body)["results"], strict=True):
                is_down = "worker3" in self.cluster.ask(f"/map?key={operation['key']}")["primary"]
                self.assertEqual(result["status"] >= 500, is_down, result)

    def test_the_available_keys_are_listed_on_request(self):
        for name in ("worker1", CONTROLLER):
            page = self.cluster.ask("/keys?prefix=k/&partial=true", name)
            self.assertEqual([entry["key"] for entry in page["keys"]], self.available)
            self.assertTrue(page["incomplete"])
        listed = self.kv("ls k/")
        self.assertEqual((listed.returncode, listed.stdout.split()), (5, self.available))

    def test_commands_fail(self):
        lines = [(f"{command} {options}",) for command, cases in COMMANDS.items() for options in cases]
        for line, result in concurrently(self.kv, lines):
            with self.subTest(line):
                self.assertIn(result.returncode, (1, 5, 6), result.stderr)
                self.assertRegex(result.stderr, "partition|in time|timed out")
                if line[0].startswith(("export", "snapshot save")):
                    self.assertRegex(result.stderr, r"partition \d+ is unavailable: it has no reachable leader")
        self.assertEqual(list(self.directory.glob("new.*")), [])
