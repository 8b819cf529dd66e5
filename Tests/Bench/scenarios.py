"""What is measured: memory with many keys, time without a leader."""

import random
import threading
import time

import load
from harness.http import Connection
from harness.ports import LOOPBACK
from machine import BenchError, folder_bytes, memory
from scale import Highest


def resident(cluster, keys, seconds, say):
    """Memory of each node: empty, with `keys` keys just loaded, and after random reads all over them."""
    def look():
        return {server.name: memory(server.pid) for server in cluster.servers}

    cluster.start()
    result = {"keys": keys, "empty": look()}
    say(f"{cluster.name}: loading {keys:,} keys for the memory figures")
    started = time.monotonic()
    with Highest(cluster.servers) as highest:
        cluster.load(keys)
        result["load_seconds"] = time.monotonic() - started
        result["drain_seconds"] = cluster.drain()
        result["loaded"] = look()
        load.run(cluster, "get", keys, seconds, check=True)
        result["after_reads"] = look()
    result["peak_anon"] = highest.found
    cluster.stop()
    result["disk_bytes"] = {server.name: folder_bytes(cluster.data(server.name)) for server in cluster.members}
    return result


def failover(cluster, kills, say):
    """SIGKILL to a leader, again and again; each time the seconds until keys that it led are written again.

    The clients put in a tight loop through another member, one connection per key, and give a put up after `PATIENCE`:
    etcd keeps puts that lost their leader for 7 s, which says nothing about new ones. Counted is the time from just
    before the signal to the first success that another leader decided. The killed member comes back and everything
    heals before the next."""
    cluster.start()
    cluster.load(1_000)
    outages = []
    for number in range(kills):
        cluster.await_healthy()
        victim, keys = cluster.leader()
        via = random.choice([index for index in range(len(cluster.ports)) if index != victim])
        server = cluster.members[victim]
        clients = [_Writer(cluster, cluster.ports[via], key) for key in keys]
        for client in clients:
            client.thread.start()
        for client in clients:
            client.warm.wait(10)
        killed = time.monotonic()
        server.kill()
        for client in clients:
            client.thread.join(90)
            if client.recovered is None:
                raise BenchError(f"{cluster.name}: no write succeeded after {server.name} died: {client.failures[-3:]}")
        times = [client.recovered - killed for client in clients]
        errors = sorted({status for client in clients for at, status in client.failures if at >= killed})
        early = [failure for client in clients for failure in client.failures if failure[0] < killed]
        if any(failure[1].isdigit() for failure in early):
            raise BenchError(f"{cluster.name}: writes failed before the kill: {early[:3]}")
        say(
            f"{cluster.name}: kill {number + 1} of {kills}, {server.name}: written again after "
            f"{min(times) * 1000:.0f} to {max(times) * 1000:.0f} ms; failures meanwhile: {errors or 'none'}")
        outages.append({"victim": server.name, "via": cluster.members[via].name, "seconds": times, "failures": errors})
        server.start()
        time.sleep(HEARTBEATS)
    cluster.await_healthy()
    cluster.stop()
    return outages


PATIENCE = 0.25
"""Seconds that a client waits for an answer to a put while leaders die."""

HEARTBEATS = 1.5
"""Seconds after which the controller's picture is no longer from before a node came back."""


class _Writer:
    """Puts one key again and again until a leader other than the first has decided a put."""

    def __init__(self, cluster, port, key):
        self.cluster, self.port, self.key = cluster, port, key
        self.warm = threading.Event()
        self.recovered = None
        self.failures = []
        self.thread = threading.Thread(target=self.work, daemon=True)

    def work(self):
        client = Connection((LOOPBACK, self.port), PATIENCE)
        first, successes, deadline = None, 0, time.monotonic() + 60
        while time.monotonic() < deadline:
            try:
                status, leader = self.cluster.put_once(client, self.key)
            except OSError as error:
                status, leader = "timeout" if isinstance(error.__cause__, TimeoutError) else type(error).__name__, None
            now = time.monotonic()
            if status != 200:
                self.failures.append((now, str(status)))
                time.sleep(0.001)
                continue
            successes += 1
            first = first or leader
            if leader != first:
                self.recovered = now
                break
            if successes == 20:
                self.warm.set()
        client.close()
