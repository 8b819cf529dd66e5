"""An application that follows the store with the Python client, through the chart's Service."""

import concurrent.futures
import sys

from harness.program import ROOT
from harness.waiting import eventually
from load import SERVICE

sys.path.append(f"{ROOT}/Sources/Clients/Python")

from kvstore import Client, Reset

BRIEF, LASTING = "expiring/brief", "expiring/lasting"


class Mirror:
    """While it is entered, a watch keeps a copy of the load's keys, and two keys have a TTL. Leaving checks both."""

    def __init__(self, load, token, ca):
        self.load, self.keys, self.resets = load, set(), 0
        self.client = Client(f"{SERVICE}:8000", token=token, ca=ca, discover=False, timeout=30)
        self.pool = concurrent.futures.ThreadPoolExecutor(1)

    def __enter__(self):
        self.client.put(BRIEF, b"", ttl=5)
        self.client.put(LASTING, b"", ttl=86_400)
        self.expires_at = self.client.get(LASTING).expires_at
        self.watch = self.client.watch("load/", values=False)
        self.following = self.pool.submit(self._follow)
        return self

    def __exit__(self, error, *_):
        with self.pool, self.watch:
            if not error:
                eventually(lambda: self.following.done() or self.keys >= set(self.load.keys), "the watch")
        self.following.result()
        if not error:
            eventually(lambda: self.client.get(BRIEF) is None, "the expiry")
            assert self.client.get(LASTING).expires_at == self.expires_at

    def _follow(self):
        for change in self.watch:
            if isinstance(change, Reset):
                self.resets += 1
                self.keys |= {entry.key for entry in self.client.entries("load/")}
            else:
                self.keys.add(change.key)
