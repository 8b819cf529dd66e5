"""The contestants: clusters of servers on this machine, and what all of them can be asked."""

import binascii
import contextlib
import functools
import os
import random
import re
import shutil
import threading
import time
import urllib.parse
from typing import NamedTuple

from harness import cluster, processes
from harness.http import Connection, request
from harness.ports import LOOPBACK
from harness.program import executable
from harness.waiting import await_ready
from machine import BenchError

SLOTS = 16_384
kv_binary = functools.cache(executable)


def key_name(number):
    """As `kv bench cluster` calls its records."""
    return f"bench/{number:012d}"


def random_value(count):
    return random.randbytes((count + 1) // 2).hex()[:count]


@functools.lru_cache(maxsize=4)
def routes_to(leaders: tuple[int, ...], keys: int) -> bytes:
    slots = (binascii.crc_hqx(key_name(number).encode(), 0) % SLOTS for number in range(keys))
    return bytes(leaders[slot * len(leaders) // SLOTS] for slot in slots)


class Credentials(NamedTuple):
    """The path of the CA certificate, and the value of the header that carries the token."""

    authority: str
    authorization: str


class Cluster:
    """What all contestants share. `ports` are where clients ask; `servers` are all processes, `members` those that
    store data, in the order of `ports`."""

    name = ""
    batch = 1
    credentials = None

    def __init__(self, folder):
        self.folder = folder
        os.makedirs(folder, exist_ok=True)
        self.servers, self.members, self.ports = [], [], []

    @property
    def pids(self):
        return [server.pid for server in self.servers]

    def start(self, patience=90):
        for server in self.servers:
            server.start()
        self.await_healthy(patience)

    @contextlib.contextmanager
    def running(self, patience=240):
        """Starts the servers and kills them on exit. Removes their directory unless there was an error."""
        try:
            self.start(patience)
            yield self
        finally:
            self.kill()
        shutil.rmtree(self.folder)

    def kill(self):
        for server in self.servers:
            server.kill()

    def check(self):
        for server in self.servers:
            server.check()

    def member(self, name):
        return next(server for server in self.members if server.name == name)

    def stop(self, patience=300):
        processes.shut_down(self.servers, patience)

    def backlog(self):
        """Bytes that members have acknowledged and still have to move to where they stay."""
        return 0

    def drain(self, patience=300):
        """Waits until there is no backlog: the seconds that took."""
        began = time.monotonic()
        self.await_healthy(patience, lambda: self.backlog() and f"{self.name} still has a backlog")
        return time.monotonic() - began

    def await_healthy(self, patience=120, problem=None):
        """Waits until every member serves and all replicas are in sync, or until `problem` finds none."""
        await_ready(self.servers, problem or self.find_problem, patience)

    def load(self, count, value_bytes=100, name=key_name):
        """Puts the keys name(0) to name(count - 1) in batches, through all members. Fails if one is rejected."""
        batch = max(1, min(self.batch, (1 << 20) // value_bytes))
        batches = iter(range(0, count, batch))
        lock, problems = threading.Lock(), []

        def work(port):
            client = Connection((LOOPBACK, port))
            try:
                while not problems:
                    with lock:
                        first = next(batches, None)
                    if first is None:
                        break
                    self.put_batch(client, [name(n) for n in range(first, min(first + batch, count))], value_bytes)
            except OSError as error:
                problems.append(error)
            finally:
                client.close()

        threads = [threading.Thread(target=work, args=(port,)) for port in self.ports]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        if problems:
            raise BenchError(f"{self.name}: loading keys failed: {problems[0]}")


class Store(Cluster):
    """This store, on the harness's `Cluster` or the subclass `cluster_type`, which gets the remaining options."""

    batch = 1_000

    def __init__(
        self,
        folder,
        backend="lmdb",
        nodes=3,
        partitions=64,
        settings=None,
        binary=None,
        cluster_type=cluster.Cluster,
        **options,
    ):
        super().__init__(folder)
        self.name = backend
        settings = {"name": "bench", "partitions": partitions} | (settings or {})
        self.cluster = cluster_type(binary or kv_binary(), folder, nodes, backend, settings, **options)
        self.ask, self.data, self.kill = self.cluster.ask, self.cluster.data, self.cluster.kill
        self.servers = list(self.cluster.servers.values())
        self.members = [self.cluster.servers[name] for name in self.cluster.nodes]
        self.http = {name: self.cluster.http[name] for name in self.cluster.nodes}
        self.ports = [port for _, port in self.http.values()]

    def find_problem(self):
        if problem := self.cluster.find_unsettled():
            return problem
        for partition in self.ask("/partitions")["partitions"]:
            if partition["previous"] or len(partition["members"]) != min(3, len(self.http)):
                return f"partition {partition['partition']} is changing its replicas"
        return None

    def has_replaced(self, name):
        """Whether all partitions are fully replicated without that node."""
        return all(one["state"] == "ok" and name not in one["members"] for one in self.ask("/partitions")["partitions"])

    def leader_of(self, key):
        return self.ask(f"/map?key={urllib.parse.quote(key)}")["leader"]

    def routes(self, keys):
        """One byte for each key: the index of its leader in `ports`."""
        leaders = (self.cluster.nodes.index(partition["leader"]) for partition in self.ask("/map")["partitions"])
        return routes_to(tuple(leaders), keys)

    def backlog(self):
        return sum(self.metric(port, "kv_overlay_bytes") for port in self.ports)

    def metric(self, port, name):
        status, _, text = request((LOOPBACK, port), "GET", "/metrics")
        found = re.search(rf"^{name} (\d+)".encode(), text, re.MULTILINE)
        if status != 200 or found is None:
            raise BenchError(f"port {port} has no {name} in its metrics")
        return int(found[1])

    def put_batch(self, client, keys, value_bytes):
        operations = [{"op": "put", "key": key, "value": random_value(value_bytes)} for key in keys]
        results = client.json("POST", "/batch", {"operations": operations})["results"]
        if failed := [result for result in results if result["status"] != 200]:
            raise BenchError(f"batch: {len(failed)} of {len(keys)} not accepted: {failed[0]}")

    def get_request(self, key):
        """The arguments of `Connection.ask` for one get."""
        return "GET", f"/kv/{key}"
