"""A cluster on the backend under test, and a record of the writes that it must keep."""

import itertools
import json
import tempfile
from concurrent.futures import ThreadPoolExecutor

from Backends.case import RAW, BackendCase
from harness.cluster import Cluster
from harness.configuration import CONTROLLER
from harness.http import request
from harness.program import executable
from harness.waiting import eventually

NODE = "worker1"


def concurrently(function, items):
    with ThreadPoolExecutor(8) as pool:
        return list(pool.map(function, items))


class Scenario(BackendCase):
    backend = None
    """The `backend` section of a configuration, without the path."""

    def setUp(self):
        super().setUp()
        self.allowed = {}
        """For each key, the last acknowledged value and the later ones with unknown outcomes. None is no value."""

    def run(self, result=None):
        try:
            return super().run(result)
        except KeyboardInterrupt:
            # unittest would leave the disks mounted.
            self.doCleanups()
            raise

    @property
    def other_backend(self):
        return {"type": "lmdb" if self.backend["type"] == "file" else "file"}

    def plugin_flags(self, flag):
        return [flag, self.backend["library"]] if "library" in self.backend else []

    def create(self, nodes, backend=None, paths=None, limits=None, **settings):
        """Configures a cluster without starting it. `limits` apply to the nodes that have one of the `paths`."""
        paths = paths or {}
        self.cluster = Cluster(
            executable(build=False),
            tempfile.mkdtemp(dir=self.folder),
            nodes,
            settings={"heartbeat_ms": 200, "fail_after_ms": 1500, "replace_after_ms": 3_600_000} | settings,
            extra=lambda name: {"limits": limits} if limits and name in paths else {},
        )
        self.addCleanup(self.cluster.kill)
        for name in self.cluster.servers:
            self.configure(name, (backend or self.backend) | ({"path": str(paths[name])} if name in paths else {}))
        return self.cluster

    def until(self, condition, what):
        def check():
            for server in self.cluster.servers.values():
                server.check()
            return condition()

        return eventually(check, lambda: f"{what}\n{self.cluster.servers[NODE].log_end()}")

    def send(self, method, path, name=NODE, body=None, headers=None):
        """The status and the body. The status is None if there was no response."""
        try:
            status, _, content = request(self.cluster.http[name], method, path, headers, body)
        except OSError:
            return None, b"{}"
        return status, content

    def document(self, path, name=CONTROLLER):
        return json.loads(self.send("GET", path, name)[1])

    def reasons(self, name):
        return " ".join(self.document("/health", name).get("reasons", []))

    def events(self, name):
        return [
            event["kind"] for event in self.cluster.ask("/events?limit=1000")["events"] if event.get("node") == name
        ]

    def put(self, key, value, name=NODE, timeout=5000):
        """Returns the status. A failure must state its outcome. Only one thread at a time may write a key."""
        method = "DELETE" if value is None else "PUT"
        status, body = self.send(method, f"/kv/{key}?timeout={timeout}", name, value, {"Content-Type": RAW})
        allowed = self.allowed.setdefault(key, [None])
        if status in (200, 204):
            allowed[:] = [value]
        elif status is not None:
            outcomes = [(503, "not_applied"), (507, "not_applied"), (504, "unknown")]
            self.assertIn((status, json.loads(body).get("outcome")), outcomes, body)
        if status in (None, 504):
            allowed.append(value)
        return status

    def delete(self, key, name=NODE):
        return self.put(key, None, name)

    def put_many(self, count, value, timeout=5000):
        """Writes through all nodes, and returns the set of statuses."""
        nodes = self.cluster.nodes

        def put(index):
            return self.put(f"key-{index}", b"%d %s" % (index, value), nodes[index % len(nodes)], timeout)

        return set(concurrently(put, range(count)))

    def get(self, key, name=NODE):
        """The value, None if there is none, or False if the read failed."""
        status, body = self.send("GET", f"/kv/{key}", name, headers={"Accept": RAW})
        return {200: body, 404: None}.get(status, False)

    def verify(self, *names, waits=True):
        """Reads every key from the servers in turn."""
        names = names or self.cluster.nodes

        def check(read):
            key, name = read
            value = self.get(key, name)
            if waits and value is False:
                self.until(lambda: self.get(key, name) is not False, f"{key} can be read")
                value = self.get(key, name)
            self.assertTrue(value in self.allowed[key], f"{key} is {value and value[:40]} at {name}")

        concurrently(check, zip(self.allowed, itertools.cycle(names)))

    def await_agreement(self, count=None):
        def agrees(key):
            found = self.document(f"/replicas?key={key}")
            votes = [replica.get("agrees") for replica in found.get("replicas", [])]
            return found.get("code") == "not_found" or votes == [True] * 3

        for key in sorted(self.allowed)[:count]:
            self.until(lambda key=key: agrees(key), f"all replicas of {key} are the same")

    def rejection(self, name):
        """The output of a server that must not start."""
        server = self.cluster.servers[name]
        earlier = len(self.log(name)) if server.starts else 0
        server.start()
        self.assertEqual(server.await_exit(120), 1, self.log(name))
        return self.log(name)[earlier:]
