"""The bystander and the measurements. They have their own process, so that the test's clients cannot delay them."""

import contextlib
import functools
import itertools
import multiprocessing
import pathlib
import select
import socket
import threading
import time
from dataclasses import dataclass, field

from harness import http, resp

TIMEOUT = 30
PAUSE = 0.02


@dataclass
class Observations:
    errors: list = field(default_factory=list)
    latencies: dict = field(default_factory=lambda: {"HTTP": [], "Redis": []})
    """The bystander's, in seconds."""
    memory: dict = field(default_factory=dict)
    """The highest sample of each server's private memory, in bytes."""
    turns: dict = field(default_factory=lambda: {"core": 0, "listener": 0})
    """The most CPU seconds that the node's or a Redis listener's event loop used while a probe was waiting."""


def private_bytes(pid):
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    return sum(int(line.split()[1]) << 10 for line in status.splitlines() if line.startswith(("RssAnon", "VmSwap")))


def event_loops(pid):
    """The core's thread and the others. SwiftNIO numbers its groups in the order of creation."""
    names = {thread: (thread / "comm").read_text() for thread in pathlib.Path(f"/proc/{pid}/task").iterdir()}
    groups = {thread: int(name.split("-")[2]) for thread, name in names.items() if name.startswith("NIO-ELT")}
    core, *others = sorted(groups, key=groups.get)
    return {"core": [core], "listener": others}


def cpu_seconds(thread):
    return int((thread / "schedstat").read_text().split()[0]) / 1e9


class Workers:
    """Each worker repeats one step in its own thread."""

    def __init__(self, cluster, database, keys):
        self._cluster, self._database, self._pids = cluster, database, {}
        self._seen, self._connections, self._loops = Observations(), {}, {}
        self._keys = itertools.cycle(keys)
        self._steps = [self._put, self._increment, self._probe_core, self._probe_listener, self._sample_memory]
        self._locks = [threading.Lock() for _ in self._steps]

    def serve(self, pipe, other_end):
        """Responds to each message of process IDs with the observations since the previous one."""
        other_end.close()
        for step, lock in zip(self._steps, self._locks, strict=True):
            threading.Thread(target=self._repeat, args=(step, lock), daemon=True).start()
        with contextlib.suppress(EOFError):
            while True:
                pids = pipe.recv()
                # Waiting for the steps in progress attributes a delay or an error to the case that caused it.
                with contextlib.ExitStack() as stack:
                    for lock in self._locks:
                        stack.enter_context(lock)
                    if pids != self._pids:
                        self._pids, self._connections, self._loops = pids, {}, {}
                    seen, self._seen = self._seen, Observations()
                pipe.send(seen)

    def _repeat(self, step, lock):
        for node in itertools.cycle(self._cluster.nodes):
            with lock:
                try:
                    if self._pids:
                        step(node)
                except Exception as error:
                    self._connections.pop((step.__name__, node), None)
                    self._seen.errors.append(f"{step.__name__.strip('_')} at {node}: {error}")
            time.sleep(PAUSE)

    def _connection(self, step, node, connect):
        if (step.__name__, node) not in self._connections:
            self._connections[step.__name__, node] = connect()
        return self._connections[step.__name__, node]

    def _redis(self, step, node):
        return self._connection(step, node, lambda: resp.Connection(self._cluster.redis(node, self._database), TIMEOUT))

    def _put(self, node):
        connection = self._connection(self._put, node, lambda: http.Connection(self._cluster.http[node], TIMEOUT))
        began = time.monotonic()
        connection.json("PUT", f"/kv/{next(self._keys)}", {"value": "bystander"})
        self._seen.latencies["HTTP"].append(time.monotonic() - began)

    def _increment(self, node):
        connection, began = self._redis(self._increment, node), time.monotonic()
        if isinstance(reply := connection.call("INCR", "bystander"), resp.Error):
            raise OSError(reply.text)
        self._seen.latencies["Redis"].append(time.monotonic() - began)

    def _probe_core(self, _):
        """An invalid key is rejected without leaving the event loop. With 8 cores or more, HTTP has other loops."""
        request = "GET /kv/%00 HTTP/1.1\r\nHost: localhost\r\n\r\n"
        self._probe(self._probe_core, "core", self._cluster.http.get, request.encode(), b" 400 ")

    def _probe_listener(self, _):
        self._probe(self._probe_listener, "listener", self._cluster.redis, resp.encode(["PING"]), b"PONG")

    def _probe(self, step, kind, address_of, request, expected):
        """Nodes have no metric for the length of a turn, but an event loop responds to a probe in its next one.

        The result can miss the start of a turn, or span two."""
        waiting, deadline = {}, time.monotonic() + TIMEOUT
        for node in self._cluster.nodes:
            if node not in self._loops:
                self._loops[node] = event_loops(self._pids[node])
            connect = functools.partial(socket.create_connection, address_of(node), TIMEOUT)
            connection = self._connection(step, node, connect)
            connection.sendall(request)
            waiting[connection] = {loop: cpu_seconds(loop) for loop in self._loops[node][kind]}
        while waiting and time.monotonic() < deadline:
            select.select(list(waiting), [], [], 0.005)
            for connection, before in list(waiting.items()):
                # The time is read before the check, so that a delay of this process cannot inflate it.
                used = max(cpu_seconds(loop) - start for loop, start in before.items())
                if not select.select([connection], [], [], 0)[0]:
                    self._seen.turns[kind] = max(self._seen.turns[kind], used)
                elif expected in (response := connection.recv(1 << 16)):
                    del waiting[connection]
                else:
                    raise OSError(f"unexpected response: {response[:200]}")

    def _sample_memory(self, _):
        for name, pid in self._pids.items():
            self._seen.memory[name] = max(self._seen.memory.get(name, 0), private_bytes(pid))


class Observer:
    """Writes `keys` over HTTP and a counter in the Redis `database`, through all nodes in turn."""

    def __init__(self, cluster, database, keys):
        self._cluster = cluster
        context = multiprocessing.get_context("fork")
        self._pipe, other_end = context.Pipe()
        self._process = context.Process(target=Workers(cluster, database, keys).serve, args=(other_end, self._pipe))
        self._process.start()
        other_end.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._process.kill()
        self._process.join()

    def collect(self):
        """The observations since the previous call. The first call starts the observer."""
        self._pipe.send({name: server.pid for name, server in self._cluster.servers.items() if server.runs})
        return self._pipe.recv()
