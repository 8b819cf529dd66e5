"""Clients that use the chart's Service, and remember which writes were acknowledged."""

import collections
import contextlib
import itertools
import json
import threading

from control_plane import NAMESPACE
from harness import resp
from harness.http import SECURITY, Connection, NotSent
from harness.program import say
from harness.waiting import eventually

SERVICE = f"kv.{NAMESPACE}.svc.cluster.local"
VALUE = "x" * 1_000
POOL = 8


def fill(count):
    """Enough data that a rebuild takes longer than a probe's period."""
    with contextlib.closing(Connection((SERVICE, 8000))) as connection:
        for first in range(0, count, 500):
            operations = [{"op": "put", "key": f"fill/{first + n}", "value": VALUE} for n in range(500)]
            results = connection.json("POST", "/batch", {"operations": operations})["results"]
            assert all(result["status"] == 200 for result in results), results


def complete_page(connection, path):
    """A listing fails, or in 0.6.0 lacks keys, while the leader of a partition is changing."""

    def attempt():
        status, _, body = connection.ask("GET", path)
        assert status in (200, 503), body
        return status == 200 and not (page := json.loads(body))["incomplete"] and page

    return eventually(attempt, "a complete page", 20)


def stored(prefix):
    values, cursor = {}, ""
    with contextlib.closing(Connection((SERVICE, 8000))) as connection:
        while cursor is not None:
            page = complete_page(connection, f"/keys?prefix={prefix}&values=true&limit=1000{cursor}")
            values |= {entry["key"]: entry["value"] for entry in page["keys"]}
            cursor = f"&cursor={page['next_cursor']}" if page.get("next_cursor") else None
    return values


def redis():
    connection = resp.Connection((SERVICE, 6379), timeout=10, tls=SECURITY.context)
    connection.call("AUTH", SECURITY.headers["Authorization"].split()[1])
    return connection


class Load:
    """While it is entered, writes new keys over HTTP and appends to a Redis list. No write is sent twice."""

    def __init__(self):
        self.numbers, self.keys, self.items = itertools.count(), [], []
        self.errors, self.stopping, self.threads = collections.Counter(), threading.Event(), []
        self.pool = collections.deque()

    def __enter__(self):
        self.errors.clear()
        self.stopping.clear()
        steps = (self._put, self._put_pooled, self._push)
        self.threads = [threading.Thread(target=self._repeat, args=[step]) for step in steps]
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        for thread in self.threads:
            thread.join()
        while self.pool:
            self.pool.pop().close()

    def _repeat(self, step):
        while not self.stopping.wait(0.05):
            try:
                step(itertools.islice(self.numbers, 10))
            except NotSent as error:
                if self.errors["unreachable"] < 3:
                    say(f"  unreachable: {error!r}")
                self.errors["unreachable"] += 1
            except OSError:
                self.errors["connection"] += 1

    def _put(self, numbers):
        """Reconnects regularly, so that the requests follow the Service's endpoints."""
        with contextlib.closing(Connection((SERVICE, 8000))) as connection:
            self._put_on(connection, numbers)

    def _put_pooled(self, numbers):
        """Keeps each connection until it fails, also to a pod that has left the Service."""
        connection = self.pool.popleft() if len(self.pool) == POOL else Connection((SERVICE, 8000))
        try:
            self._put_on(connection, numbers)
        except OSError:
            connection.close()
            raise
        self.pool.append(connection)

    def _put_on(self, connection, numbers):
        for key in (f"load/{number}" for number in numbers):
            status, _, body = connection.ask("PUT", f"/kv/{key}", {"Content-Type": "text/plain"}, key.encode())
            if status == 200:
                self.keys.append(key)
            else:
                self.errors[json.loads(body)["code"]] += 1

    def _push(self, numbers):
        with redis() as connection:
            for number in numbers:
                if isinstance(reply := connection.call("RPUSH", "load", number), resp.Error):
                    self.errors[reply.code] += 1
                else:
                    self.items.append(number)

    def lost(self):
        """The acknowledged writes that are missing, or that were applied more than once."""
        values = stored("load/")
        with redis() as connection:
            counts = collections.Counter(map(int, connection.call("LRANGE", "load", 0, -1)))
        return [key for key in self.keys if values.get(key) != key] + [n for n in self.items if counts[n] != 1]
