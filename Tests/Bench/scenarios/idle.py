"""Compares binaries on many idle nodes: CPU, memory, failover time and the time to heal.

"busy" is the CPU time per node while the cluster serves 20 puts a second. Failover is the time until the surviving
replicas lead all of the node's partitions. Healing follows the kill of one node, and includes the controller's delays
for failure detection and replacement."""

import os
import random
import statistics
import time

import machine
import options
import report
from probe import Probe
from servers import Store, key_name

PATIENCE = 600


def add_options(parser):
    parser.add_argument("binaries", nargs="+")
    options.number(parser, "--nodes", 50)
    options.number(parser, "--partitions", 512)
    options.number(parser, "--seconds", 10.0, "duration of the idle measurement", minimum=0)
    options.number(parser, "--warm-up", 5.0, "seconds before the idle measurement", minimum=0)
    parser.add_argument("--replace-after-ms", type=int, help="overrides the cluster's default")


def check(given):
    if not 4 <= given.nodes <= given.partitions:
        return "re-replication needs at least 4 nodes, and failover at least one partition per node"
    return None


def cpu_seconds(server):
    # Linux encodes a process's CPU clock this way. The ticks in /proc are too coarse for an idle process.
    return time.clock_gettime((~server.pid << 3) | 2)


def failover_seconds(probe, victim, fault):
    store = probe.cluster
    led = [partition for partition in store.ask("/partitions")["partitions"] if partition["leader"] == victim]
    followers = {name for partition in led for name in partition["members"]} - {victim}

    def leading():
        return sum(store.ask("/health", name)["partitions"]["leading"] for name in followers)

    wanted = leading() + len(led)
    return probe.inject(fault).seconds_until(lambda: leading() >= wanted, "failover", PATIENCE)


def cpu_share(store, seconds, puts_per_second):
    before, began, count = sum(map(cpu_seconds, store.members)), time.monotonic(), 0
    while (elapsed := time.monotonic() - began) < seconds:
        if count < elapsed * puts_per_second:
            count += 1
            store.ask(f"/kv/{key_name(count)}", random.choice(store.members).name, "PUT", {"value": "v"})
        time.sleep(0.01)
    return (sum(map(cpu_seconds, store.members)) - before) / (time.monotonic() - began) / len(store.members)


def row(given, folder, binary):
    settings = {} if given.replace_after_ms is None else {"replace_after_ms": given.replace_after_ms}
    store = Store(f"{folder}/kv", "lmdb", given.nodes, given.partitions, settings, binary=os.path.realpath(binary))
    nodes, probe = store.members, Probe(store)
    with store.running(PATIENCE):
        time.sleep(given.warm_up)
        cpu = cpu_share(store, given.seconds, 0)
        busy = cpu_share(store, given.seconds, 20)
        memory = statistics.mean(machine.memory(node.pid)["resident"] for node in nodes) / report.MEBI
        paused = failover_seconds(probe, nodes[0].name, nodes[0].pause)
        nodes[0].resume()
        time.sleep(2)  # The controller's view lags behind by a few heartbeats.
        store.await_healthy(PATIENCE)
        killed = failover_seconds(probe, nodes[-1].name, nodes[-1].kill)
        healed = probe.seconds_until(lambda: store.has_replaced(nodes[-1].name), "re-replication", PATIENCE, 0.2)
    times = f"{paused:.2f} s", f"{killed:.2f} s", f"{healed:.1f} s"
    return binary, f"{cpu:.2%}", f"{busy:.2%}", f"{memory:.0f} MiB", *times


def measure(given, folder):
    head = ["binary", "idle CPU per node", "busy", "memory", "failover, pause", "failover, kill", "healed"]
    report.show(head, (row(given, folder, binary) for binary in given.binaries))
