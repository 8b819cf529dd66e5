"""The time from SIGKILL of a leader until the keys that it led are written again."""

import random
import time

from harness.program import say
from machine import BenchError
from probe import Client, Probe, http_requests
from servers import key_name

PATIENCE = 0.25
"""A put's timeout in seconds. etcd keeps puts that lost their leader for 7 s, which says nothing about new ones."""

HEARTBEATS = 1.5
"""Seconds after which the controller's picture is no longer from before a node came back."""


def measure(cluster, kills):
    """The killed member is restarted, and the cluster heals, before the next kill."""
    cluster.start()
    cluster.load(1_000)
    outages = []
    for number in range(kills):
        cluster.await_healthy()
        outages.append(found := one_kill(cluster))
        say(f"{cluster.name}: kill {number + 1} of {kills}, {found['victim']}: {max(found['seconds']) * 1e3:.0f} ms")
        time.sleep(HEARTBEATS)
    cluster.await_healthy()
    cluster.stop()
    return outages


def one_kill(cluster):
    """One client for each key puts in a tight loop through another member."""
    index, keys = cluster.leader()
    victim = cluster.members[index]
    via = random.choice([member.name for member in cluster.members if member is not victim])
    clients = [Client(puts(cluster, key_name(key), via)) for key in keys]
    with Probe(cluster, clients) as probe:
        probe.seconds_until(lambda: all(len(client.successes) >= 20 for client in clients), "the first puts", 40)
        probe.inject(victim.kill).seconds_until(lambda: all(map(has_new_leader, clients)), "a new leader", 60)
    victim.start()
    return {"victim": victim.name, "via": via} | outage(clients, probe.began)


def puts(cluster, key, via):
    """Ends with the first put that another leader decided."""
    leaders = set()
    for has_succeeded, detail in http_requests(cluster, "put", key, [via], PATIENCE, lambda ok: 0 if ok else 0.001):
        yield has_succeeded, detail
        if has_succeeded:
            leaders.add(detail)
        if len(leaders) > 1:
            return


def has_new_leader(client):
    return client.successes[-1][1] != client.successes[0][1]


def outage(clients, killed):
    """Each client's last success is its first under the new leader."""
    seconds = [client.successes[-1][0] - killed for client in clients]
    failures = [failure for client in clients for failure in client.failures]
    early = [reason for moment, reason in failures if moment < killed and reason.isdigit()]
    if early or min(seconds) < 0:
        raise BenchError(f"before the kill, the leader changed or writes failed: {early[:3]}")
    return {"seconds": seconds, "failures": sorted({reason for moment, reason in failures if moment >= killed})}
