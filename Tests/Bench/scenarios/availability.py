"""Measures how long keys are unavailable when a node is killed under load, compared with etcd.

Each of ten keys has two clients, one that puts and one that gets. They turn to another node when a request fails. The
result for each client is its longest time without a success, from just before the SIGKILL until all clients succeed
again. Any of this store's five nodes may be killed; in etcd, the leader is. The cluster heals before the next kill."""

import contextlib
import itertools
import random
import shutil
import time

import options
import report
from etcd import Etcd
from harness.configuration import CONTROLLER, FAST_DETECTION, node_names
from harness.program import say
from harness.waiting import await_none, problem_of
from machine import BenchError
from network import PrivateNetwork, private_or_loopback
from probe import Client, Probe, http_requests, longest_gap
from servers import Store, kv_binary

CASES = list(itertools.product([f"key-{number}" for number in range(10)], ("put", "get")))
TIMEOUT, PAUSE, BEFORE, AFTER, LIMIT = 0.5, 0.005, 0.5, 1.5, 30.0
"""Seconds: a request's timeout; the mean pause after it; the window around a kill; the longest wait for a recovery."""

# The timeouts and limits of the nemesis, with which the published results were measured.
SETTINGS = FAST_DETECTION | {"replace_after_ms": 2000, "bootstrap_wait_ms": 2000}
LIMITS = {"max_value_bytes": 65_536, "journal_segment_bytes": 1 << 20, "overlay_bytes": 1 << 20}
LIMITS["disk_reserve_bytes"] = 0


def add_options(parser):
    parser.add_argument("json", nargs="?", default=f"{options.BUILD}/availability.json", help="(%(default)s)")
    options.number(parser, "--kills", 100, "of a node", minimum=0)
    options.number(parser, "--etcd-kills", 20, "of etcd's leader; 0 leaves it out", minimum=0)
    options.backend(parser, (*options.BACKENDS, "mixed"))
    parser.add_argument("--seed", type=int, default=1, help="(%(default)s)")
    options.folder(parser)


def one_kill(cluster, probe, rng):
    """What each client saw of one kill, and of as long a time without."""
    _, problem = await_none(lambda: problem_of(cluster.find_problem), 3, 90)
    if problem:
        raise BenchError(f"{cluster.name} has not healed after 90 s: {problem}")
    leaders = [cluster.leader_of(key) for key, _ in CASES]
    victim = cluster.member(leaders[0]) if cluster.kind == "etcd" else rng.choice(cluster.members)
    time.sleep(BEFORE + AFTER + rng.random() * 0.2)
    killed = probe.inject(victim.kill).began
    time.sleep(AFTER)
    # A client that does not recover shows up in the table, with a gap of more than LIMIT.
    with contextlib.suppress(TimeoutError):
        probe.seconds_until(lambda: all(one.has_succeeded_since(killed) for one in probe.clients), "a success", LIMIT)
    # A success right after the signal may still be the victim's: the gap comes later, and belongs to the window.
    time.sleep(AFTER)
    now, rows = time.monotonic(), []
    for (key, kind), leader, client in zip(CASES, leaders, probe.clients, strict=True):
        gap, quiet = longest_gap([client], killed - BEFORE, now), longest_gap([client], killed - BEFORE - AFTER, killed)
        rows.append({"key": key, "kind": kind, "led": leader == victim.name, "seconds": gap, "quiet_seconds": quiet})
        client.forget()
    victim.start()
    time.sleep(1.5)
    return {"victim": victim.name, "clients": rows}


def kill_repeatedly(cluster, kills, rng):
    def client(key, kind, rng):
        def pause(_):
            return rng.random() * 2 * PAUSE

        return Client(http_requests(cluster, kind, key, list(cluster.http), TIMEOUT, pause, rng, tells_timeout=True))

    clients = [client(key, kind, random.Random(rng.random())) for key, kind in CASES]
    with cluster.running(), Probe(cluster, clients) as probe:
        for number in range(kills):
            found = one_kill(cluster, probe, rng)
            worst = max(row["seconds"] for row in found["clients"])
            say(f"{cluster.name}: kill {number + 1} of {kills}, {found['victim']}: {worst * 1e3:.0f} ms")
            yield found


def summarize(results):
    for (name, kills), kind, led in itertools.product(results.items(), ("put", "get"), (True, False)):
        if seen := [row for kill in kills for row in kill["clients"] if (row["kind"], row["led"]) == (kind, led)]:
            gaps, quiet = ([row[field] * 1e3 for row in seen] for field in ("seconds", "quiet_seconds"))
            keys = "led by the victim" if led else "others"
            row = {"store": name, "kills": len(kills), "operation": kind, "keys": keys, "samples": len(seen)}
            row |= {"p50_ms": report.percentile(gaps, 0.5), "p99_ms": report.percentile(gaps, 0.99)}
            yield row | {"max_ms": max(gaps), "quiet_p50_ms": report.percentile(quiet, 0.5), "quiet_max_ms": max(quiet)}


def measure(given, folder):
    kv_binary()  # A build may need the network that this process is about to leave.
    rng, results, net = random.Random(given.seed), {}, private_or_loopback((CONTROLLER, *node_names(5)))
    if given.kills:
        settings = SETTINGS | {"allow_insecure_network": isinstance(net, PrivateNetwork)}
        store = Store(f"{folder}/kv", given.backend, 5, 16, settings, LIMITS, network=net)
        results[store.name] = list(kill_repeatedly(store, given.kills, rng))
    if given.etcd_kills and shutil.which("etcd") is None:
        say("etcd is not installed (Debian's etcd-server): left out")
    elif given.etcd_kills:
        results["etcd (JSON gateway)"] = list(kill_repeatedly(Etcd("etcd", f"{folder}/etcd"), given.etcd_kills, rng))
    summary = list(summarize(results))
    head = ["", "kills", "operation", "keys", "samples", "p50 ms", "p99 ms", "max ms", "no kill: p50 ms", "max ms"]
    report.show(head, [[round(cell) if isinstance(cell, float) else cell for cell in row.values()] for row in summary])
    report.save({"summary": summary, "kills": results}, given.json)
