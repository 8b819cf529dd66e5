"""Compares failovers of this store and of Redis with Sentinel, under INCRs of one key.

Three hosts are network namespaces, each with a server and two clients. `kill` sends SIGKILL to the leader's server and
restarts it after `--seconds`. `partition` drops all packets between the leader's host and the other hosts for that
long, so the leader keeps its two clients. Every trial uses new servers; redis_deployments.py has their settings.

A client sends an INCR, pauses for 10 ms, and never repeats a command. After an error or 2 s without a reply, it asks
the sentinels for the master again, starting with its own host's. In the setup `kv-local`, it connects to the first
node that is running instead, starting with its own host's. In `redis-wait`, an INCR is acknowledged only if
`WAIT 1 1000` then returns at least 1.

    lost        acknowledged INCRs minus the final count; a lower bound, because uncertain INCRs can hide losses
    duplicates  acknowledged INCRs that returned the same number as another one
    excess      the final count minus the acknowledged and the uncertain INCRs
    rejected    error replies that mean the INCR was not applied
    uncertain   timeouts, broken connections, -UNCERTAIN and failed WAITs
    outage      the longest time without an acknowledgement on the two other hosts, until the fault ends

Counts are sums over the rounds. Needs root and `.ci/install-redis-clients`."""

import collections
import contextlib
import ctypes
import itertools
import os
import random
import time

import options
import redis_deployments
import report
from faults_network import both_ways
from harness import resp
from harness.configuration import CONTROLLER
from harness.program import say
from harness.waiting import eventually
from network import CLONE_NEWNET, PrivateNetwork
from probe import Client, Probe, longest_gap
from redis_deployments import HOSTS, MIN_REPLICAS, NAME, PORT, SENTINEL_PORT, SentinelRedis
from redis_load import call
from servers import kv_binary

SETUPS = ("kv-local", "kv-sentinel", "redis", "redis-min-replicas", "redis-wait")
COUNTS = ("acknowledged", "lost", "duplicates", "excess", "rejected", "uncertain")
PAUSE, TIMEOUT, CONNECT_TIMEOUT = 0.01, 2, 0.2


def add_options(parser):
    options.number(parser, "--rounds", 3)
    options.number(parser, "--seconds", 10.0, "of each fault", minimum=0)
    options.some_of(parser, "--setups", SETUPS)
    options.some_of(parser, "--faults", FAULTS)


def check(given):
    return None if os.geteuid() == 0 else "network namespaces need root"


def increments(net, setup, host):
    with open(net.namespace(host)) as namespace:
        # This moves only the calling thread.
        if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), f"cannot enter the network of {host}")
    while True:
        time.sleep(PAUSE)
        if not (connection := connect(net, setup, host)):
            yield False, "unreachable"
            continue
        with connection:
            connection.socket.settimeout(TIMEOUT)
            while (outcome := increment(connection, setup))[0]:
                yield outcome
                time.sleep(PAUSE)
        yield outcome


def connect(net, setup, own_host):
    for host in sorted(HOSTS, key=lambda host: host != own_host):
        address = net.addresses[host]
        # A host that is down or unreachable is the expected case here.
        with contextlib.suppress(OSError):
            if setup != "kv-local":
                port = PORT if setup == "kv-sentinel" else SENTINEL_PORT
                with resp.Connection((address, port), CONNECT_TIMEOUT) as sentinel:
                    master = sentinel.call("SENTINEL", "get-master-addr-by-name", NAME)
                if not isinstance(master, list):
                    continue
                address = master[0].decode()
            return resp.Connection((address, PORT), CONNECT_TIMEOUT)
    return None


def increment(connection, setup):
    wait = [("WAIT", 1, 1_000)] if setup == "redis-wait" else []
    try:
        value, *replicas = connection.pipeline([("INCR", "count"), *wait])
    except OSError:
        return False, "uncertain"
    if isinstance(value, resp.Error):
        return False, "uncertain" if value.code == "UNCERTAIN" else "rejected"
    return (True, value) if replicas in ([], [1], [2]) else (False, "uncertain")


def kill(net, server):
    return server.kill, server.start


def partition(net, server):
    def change_links(change):
        for link in both_ways([server.name], [other for other in (*HOSTS, CONTROLLER) if other != server.name]):
            change(*link)

    return lambda: change_links(net.drop), lambda: change_links(net.restore)


FAULTS = {"kill": kill, "partition": partition}
"""Each returns two functions, which inject and repair the fault."""


def trial(net, deployment, setup, fault, seconds):
    def await_leader():
        return eventually(lambda: deployment.leader_of(f"{{{NAME}}}!root"), "there is a leader")

    clients = [(host, Client(increments(net, setup, host))) for host in HOSTS * 2]
    with Probe(deployment, [client for _, client in clients]) as probe:
        # A random moment relative to the periodic health checks.
        time.sleep(2 + random.random())
        leader = await_leader()
        inject, repair = FAULTS[fault](net, deployment.member(leader))
        probe.inject(inject)
        time.sleep(seconds)
        ended = time.monotonic()
        repair()
        deployment.await_healthy()
        time.sleep(2)
    deployment.await_healthy()
    final = int(call((net.addresses[await_leader()], PORT), "GET", "count"))
    others = [client for host, client in clients if host != leader]
    return count(probe.clients, final), longest_gap(others, probe.began, ended)


def count(clients, final):
    values = [value for client in clients for _, value in client.successes]
    counts = collections.Counter(reason for client in clients for _, reason in client.failures)
    counts["acknowledged"] = len(values)
    counts["lost"] = max(0, len(values) - final)
    counts["duplicates"] = len(values) - len(set(values))
    counts["excess"] = max(0, final - len(values) - counts["uncertain"])
    return {name: counts[name] for name in COUNTS}


def measure(given, folder):
    if any(setup.startswith("kv") for setup in given.setups):
        kv_binary()  # A build may need the network that this process is about to leave.
    net, results = PrivateNetwork((CONTROLLER, *HOSTS)), collections.defaultdict(list)
    net.enter()
    for _, fault, setup in itertools.product(range(given.rounds), given.faults, given.setups):
        if setup.startswith("kv"):
            deployment = redis_deployments.store(net, f"{folder}/{setup}")
        else:
            deployment = SentinelRedis(net, f"{folder}/{setup}", () if setup == "redis" else MIN_REPLICAS)
        with deployment.running():
            counts, outage = trial(net, deployment, setup, fault, given.seconds)
        results[fault, setup].append((counts, outage))
        say(f"{fault}, {setup}: {counts}, outage {outage:.2f} s")
    rows = []
    for case, trials in results.items():
        sums = (f"{sum(counts[name] for counts, _ in trials):,}" for name in COUNTS)
        rows.append([*case, *sums, report.spread([outage for _, outage in trials])])
    report.show(["fault", "setup", *COUNTS, "outage s: median (range)"], rows)
