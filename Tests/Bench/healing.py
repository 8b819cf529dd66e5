"""How fast lost replicas are made again, as a share of what the disk and the loopback give in the same round; and what those who
write meanwhile notice of it."""

import copy
import os
import random
import socket
import threading
import time

import load
from harness.waiting import eventually
from machine import BenchError
from probe import Probe
from servers import key_name

CHUNK = 1 << 20
"""Bytes that the reference syncs at a time."""

RATE = 1_000
"""Puts a second, due at fixed times, before the loss and while it is made good."""

HEALED_A_SECOND = 100_000_000
"""Bytes; a guess, by which the load is to end when the replicas are complete."""


def rereplication(cluster, megabytes, value_bytes, rounds, say):
    """SIGKILL to one member of four, for good: the others make its replicas again. Then it is started, and everything
    moves back, before the next round.

    Meanwhile `RATE` puts of 100 bytes are due each second through the others, as before through all; then the same once more
    without clients. The seconds are those from the decision to replace the member until the last of its replicas is complete
    elsewhere, as the controller's events tell them; the detection of the failure before that is a setting. The records are those
    that the victim held, and the bytes those of their keys and values. The reference sends as many bytes through one loopback
    connection to a thread that writes and syncs them, `CHUNK` by `CHUNK`."""
    cluster.start()
    keys = megabytes * (1 << 20) // value_bytes
    say(f"{cluster.name}: loading {keys:,} keys of {value_bytes:,} bytes")
    cluster.load(keys, value_bytes)
    cluster.drain()
    _await_spread(cluster)
    results = []
    for number in range(rounds):
        result = _heal(cluster, keys, value_bytes, True)
        quiet = _heal(cluster, keys, value_bytes, False)
        result["quiet"] = quiet
        say(
            f"{cluster.name}: round {number + 1} of {rounds}: {result['records']:,} records, {result['bytes'] / 1e6:,.0f} MB in "
            f"{result['seconds']:.1f} s ({result['seconds_from_kill']:.1f} s after the kill); the reference took "
            f"{result['reference_seconds']:.1f} s; puts in microseconds {result['calm']['latency_micros']} before, "
            f"{result['meanwhile']['latency_micros']} meanwhile, failed {result['meanwhile']['failed']}; without clients "
            f"{quiet['bytes'] / 1e6:,.0f} MB in {quiet['seconds']:.1f} s, the reference {quiet['reference_seconds']:.1f} s")
        results.append(result)
    cluster.stop()
    os.sync()
    return results


def _heal(cluster, keys, value_bytes, has_clients):
    """Loses one member, waits until its replicas are complete elsewhere, and brings it back."""
    victim = random.choice(cluster.members)
    records = _records(cluster, victim, keys)
    moved = records * (value_bytes + len(key_name(0)))
    load_seconds = max(2, moved // HEALED_A_SECOND)
    result = {"victim": victim.name, "bytes": moved, "records": records}
    if has_clients:
        result |= {"load_seconds": load_seconds, "calm": load.run(cluster, "put", keys, load_seconds, rate=RATE)}
    last = _last_event(cluster)
    probe = Probe(cluster).inject(victim.kill)
    others = _without(cluster, victim)
    _await_event(probe, "rereplication_started", last)
    if has_clients:
        result["meanwhile"] = load.run(
            others, "put", keys, load_seconds, rate=RATE, allowed=("status 503", "status 504"))
    since_kill, event = _await_event(probe, "rereplication_finished", last)
    seconds = event["duration_ms"] / 1_000
    result |= {"seconds": seconds, "seconds_from_kill": since_kill}
    reference = _reference(cluster.folder, moved)
    victim.start()
    _await_spread(cluster)
    return result | {"reference_seconds": reference, "share": reference / seconds}


def draining(cluster, rounds, say):
    """Nodes of a cluster that holds next to nothing are taken out of service, one after the other, each back again before the next:
    what clients notice of the moves themselves. `RATE` puts of 100 bytes are due each second, three seconds before and
    while the node is drained, through the others."""
    keys, seconds = 10_000, 3
    cluster.start()
    cluster.load(keys)
    results = []
    for number in range(rounds):
        _await_spread(cluster)
        node = cluster.members[number % len(cluster.members)]
        others = _without(cluster, node)
        calm = load.run(others, "put", keys, seconds, rate=RATE)
        cluster.ask(f"/nodes/{node.name}/drain", method="POST")
        meanwhile = load.run(others, "put", keys, seconds, rate=RATE)
        left = next(found for found in cluster.ask("/nodes")["nodes"] if found["name"] == node.name)["replicas"]
        if left != 0:
            raise BenchError(f"{cluster.name}: {node.name} still holds {left} replicas after {seconds} s")
        results.append({"node": node.name, "calm": calm, "meanwhile": meanwhile})
        say(
            f"{cluster.name}: round {number + 1} of {rounds}: puts in microseconds {calm['latency_micros']} before, "
            f"{meanwhile['latency_micros']} while {node.name} is drained")
        cluster.ask(f"/nodes/{node.name}/undrain", method="POST")
    cluster.stop()
    return results


def _without(cluster, victim):
    """The same cluster, but for a member that nobody is to ask or to miss."""
    others = copy.copy(cluster)
    others.ports = [port for port, member in zip(cluster.ports, cluster.members) if member is not victim]
    others.members = [member for member in cluster.members if member is not victim]
    others.servers = [server for server in cluster.servers if server is not victim]
    return others


def _records(cluster, victim, keys):
    """How many records a member holds, from its backend; about three quarters of all, or the figure is not to be used."""
    def held():
        found = next(node for node in cluster.ask("/nodes")["nodes"] if node["name"] == victim.name)["keys"]
        return 0.6 * keys < found < 0.9 * keys and found

    return eventually(held, f"{victim.name} holds about three quarters of {keys:,} records", 30)


def _await_spread(cluster):
    """Until the replicas are spread evenly and nothing moves. An event that a rebalancing has ended would not do: leaders are
    evened out as well, and by themselves."""
    def uneven():
        work, held = cluster.ask("/partitions")["work"], [node["replicas"] for node in cluster.ask("/nodes")["nodes"]]
        return (work or max(held) - min(held) > 1) and f"the members hold {held} replicas"

    cluster.await_healthy(600, lambda: cluster.find_problem() or uneven())


def _events(cluster, after):
    answer = cluster.ask("/events?limit=1000")
    return [event for event in answer["events"] if event["id"] > after]


def _last_event(cluster):
    return max((event["id"] for event in _events(cluster, 0)), default=0)


def _await_event(probe, kind, after):
    def find():
        return next((event for event in _events(probe.cluster, after) if event["kind"] == kind), None)

    return probe.seconds_until(find, kind, 600, interval=0.05), find()


def _reference(folder, count):
    """Seconds that one plain copy through a loopback connection to a synced file takes."""
    path = os.path.join(folder, "reference")
    block = random.randbytes(CHUNK)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        def send():
            with socket.create_connection(listener.getsockname()) as connection:
                left = count
                while left > 0:
                    connection.sendall(block[:left])
                    left -= len(block[:left])

        sender = threading.Thread(target=send)
        started = time.monotonic()
        sender.start()
        connection, _ = listener.accept()
        with connection, open(path, "wb", buffering=0) as file:
            unsynced = 0
            while data := connection.recv(CHUNK):
                file.write(data)
                unsynced += len(data)
                if unsynced >= CHUNK:
                    os.fdatasync(file.fileno())
                    unsynced = 0
            os.fdatasync(file.fileno())
        sender.join()
    seconds = time.monotonic() - started
    os.unlink(path)
    return seconds
