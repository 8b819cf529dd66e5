"""Clients that keep writing through every node, whichever cluster it is in."""

import threading
import time

from harness.http import request
from ledger import Ledger, Write

INTERVAL = 0.25


def create(address: tuple[str, int], key: str, value: str, is_old: bool = False) -> Write | None:
    """None unless the node has acknowledged that the key is new."""
    headers = {"Content-Type": "application/octet-stream", "If-None-Match": "*"}
    began = time.monotonic()
    try:
        status, _, _ = request(address, "PUT", f"/kv/{key}?timeout=1000", headers, value.encode(), timeout=2)
    except OSError:
        return None
    return Write(key, value, began, time.monotonic(), is_old) if status in (200, 201) else None


class Writers:
    """In each interval, all clients try to create the same key. One cluster lets at most one of them succeed."""

    def __init__(self, addresses: dict[str, tuple[str, int]], ledger: Ledger):
        self._ledger, self._stopping = ledger, threading.Event()
        self._threads = [threading.Thread(target=self._run, args=item, daemon=True) for item in addresses.items()]

    def __enter__(self):
        for thread in self._threads:
            thread.start()

    def __exit__(self, *_):
        self._stopping.set()
        for thread in self._threads:
            thread.join()

    def _run(self, name, address):
        while not self._stopping.wait(INTERVAL - time.monotonic() % INTERVAL):
            if write := create(address, f"claim-{int(time.monotonic() / INTERVAL)}", name):
                self._ledger.writes.append(write)
