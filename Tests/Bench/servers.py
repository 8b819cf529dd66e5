"""The contestants: clusters of servers on this machine, and what all of them can be asked."""

import binascii
import json
import os
import random
import re
import threading
import time

from harness import cluster, processes
from harness.http import JSON, Connection, request
from harness.ports import LOOPBACK
from harness.waiting import await_ready
from machine import BenchError

SLOTS = 16_384


def key_name(number):
    """As `kv bench cluster` calls its records."""
    return f"bench/{number:012d}"


def random_value(count):
    return random.randbytes((count + 1) // 2).hex()[:count]


class Cluster:
    """What all contestants share. `ports` are where clients ask; `servers` are all processes, `members` those that
    store data, in the order of `ports`."""

    name = kind = durability = ""
    batch = 1

    def __init__(self, folder):
        self.folder = folder
        os.makedirs(folder)
        self.servers, self.members, self.ports = [], [], []

    @property
    def pids(self):
        return [server.pid for server in self.servers]

    def start(self, patience=90):
        for server in self.servers:
            server.start()
        self.await_healthy(patience)

    def stop(self, patience=300):
        processes.shut_down(self.servers, patience)

    def backlog(self):
        """Bytes that members have acknowledged and still have to move to where they stay."""
        return 0

    def drain(self, patience=300):
        """Waits until there is no backlog: the seconds that took."""
        began = time.monotonic()
        while self.backlog() > 0:
            for server in self.servers:
                server.check()
            if time.monotonic() - began > patience:
                raise BenchError(f"{self.name} still has a backlog after {patience} s without load")
            time.sleep(0.05)
        return time.monotonic() - began

    def await_healthy(self, patience=120, problem=None):
        """Until every member serves and every key has all its replicas in step; or until there is no other `problem`."""
        await_ready(self.servers, problem or self.find_problem, patience)

    def load(self, count, value_bytes=100):
        """Puts keys 0 to count - 1 in batches, through all members, and checks that each was accepted."""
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
                    self.put_batch(client, range(first, min(first + batch, count)), value_bytes)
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

    def verify(self, count, samples=50):
        """Reads a few keys through every member: each must have a value of 100 bytes."""
        for port in self.ports:
            client = Connection((LOOPBACK, port))
            for _ in range(samples):
                number = random.randrange(count)
                length = len(self.get(client, number))
                if length != 100:
                    raise BenchError(f"{self.name}: {key_name(number)} has {length} bytes instead of 100")
            client.close()


class Store(Cluster):
    """This store: a controller and four nodes, three replicas, one kind of backend."""

    kind, batch = "kv", 1_000
    protocols = ("http",)
    durability = (
        "a put is answered when 2 of 3 replicas have it in their journals, synced with fdatasync; "
        "a get asks the leader, which confirms with a majority that it still leads")

    def __init__(self, executable, backend, folder, nodes=4, partitions=64, settings=None, limits=None):
        super().__init__(folder)
        self.name = backend
        self.cluster = cluster.Cluster(
            executable, folder, nodes, backend, {"name": "bench", "partitions": partitions} | (settings or {}),
            lambda name: {"limits": limits} if limits and name != cluster.CONTROLLER else {})
        self.ask, self.data = self.cluster.ask, self.cluster.data
        self.servers = list(self.cluster.servers.values())
        self.members = [self.cluster.servers[name] for name in self.cluster.nodes]
        self.ports = [self.cluster.http[name][1] for name in self.cluster.nodes]

    def find_problem(self):
        return self.cluster.find_unsettled()

    def routes(self, keys):
        """One byte for each key: the index of its leader in `ports`."""
        leaders = [self.cluster.nodes.index(partition["leader"]) for partition in self.ask("/map")["partitions"]]
        slots = (binascii.crc_hqx(key_name(number).encode(), 0) % SLOTS for number in range(keys))
        return bytes(leaders[slot * len(leaders) // SLOTS] for slot in slots)

    def backlog(self):
        return sum(self.metric(port, "kv_overlay_bytes") for port in self.ports)

    def metric(self, port, name):
        status, _, text = request((LOOPBACK, port), "GET", "/metrics")
        found = re.search(rf"^{name} (\d+)".encode(), text, re.MULTILINE)
        if status != 200 or found is None:
            raise BenchError(f"port {port} has no {name} in its metrics")
        return int(found[1])

    def put_batch(self, client, numbers, value_bytes):
        refused = self.try_batch(client, numbers, value_bytes)
        if refused:
            raise BenchError(f"batch: {len(refused)} of {len(numbers)} not accepted: {refused[0][1]}")

    def try_batch(self, client, numbers, value_bytes):
        """The numbers whose keys were not put, each with what was answered."""
        operations = ",".join(
            f'{{"op":"put","key":"{key_name(number)}","value":"{random_value(value_bytes)}"}}' for number in numbers)
        status, _, answer = client.ask("POST", "/batch", JSON, f'{{"operations":[{operations}]}}'.encode())
        if status == 200 and answer.count(b'"status":200') == len(numbers):
            return []
        if status != 200:
            raise BenchError(f"batch: status {status}: {answer[:300]!r}")
        results = json.loads(answer)["results"]
        return [pair for pair in zip(numbers, results, strict=True) if pair[1]["status"] != 200]

    def get(self, client, number):
        return client.json("GET", f"/kv/{key_name(number)}")["value"]

    def leader(self):
        """The member that leads most partitions, and keys that it leads, each of another partition."""
        partitions = self.ask("/partitions")["partitions"]
        leaders = [partition["leader"] for partition in partitions]
        index = max(range(len(self.members)), key=lambda n: (leaders.count(self.members[n].name), random.random()))
        keys, seen = [], set()
        for number in random.sample(range(1_000), 1_000):
            place = self.ask(f"/map?key={key_name(number)}")
            if place["leader"] == self.members[index].name and place["partition"] not in seen:
                seen.add(place["partition"])
                keys.append(number)
                if len(keys) == 4:
                    return index, keys
        raise BenchError(f"{self.members[index].name} leads too few partitions")

    def put_once(self, client, number):
        """Puts once, as fast as can be: (status, which leader decided)."""
        status, headers, _ = client.ask("PUT", f"/kv/{key_name(number)}", JSON, b'{"value":"%s"}' % (b"v" * 100))
        return status, headers.get("kv-leader")
