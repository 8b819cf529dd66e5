"""Measures failover, repair and backup after the largest transaction, with slow links between the nodes.

A Redis client writes 15 MB with one MSET, and the leader is killed right after the reply. The scenario times the first
read of another key of the partition, and the first read of a key of the transaction. It then restarts the node, waits
until all replicas are in sync, and saves a snapshot. It fails if a value is wrong or a step does not finish.
"""

import asyncio
import os
import socket
import time

import options
import report
from harness import processes, program, resp
from harness.cluster import Cluster
from harness.configuration import CONTROLLER, node_names
from harness.http import request
from harness.ports import free_address, host_port
from harness.relay import CHUNK_BYTES, Relay, receive, send
from harness.waiting import eventually

BYTES = 15_000_000
PATIENCE = 300
KEY = "/kv/%7Bredis%7D0%2F{}?timeout=2000"


class Throttle(Relay):
    """Limits each direction of each connection to `bytes_per_second`."""

    def __init__(self, bytes_per_second):
        self.rate = bytes_per_second
        super().__init__()
        # A large receive buffer would be a long queue in the network, which no message can overtake.
        self.listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, CHUNK_BYTES)

    async def copy(self, source, sink):
        idle_at = 0.0
        while data := await receive(source):
            # A few milliseconds of credit make up for late wake-ups.
            idle_at = max(idle_at, time.monotonic() - 0.02) + len(data) / self.rate
            await asyncio.sleep(idle_at - time.monotonic())
            await send(sink, data)


def add_options(parser):
    parser.add_argument("--mbits", nargs="+", type=int, default=[100, 10], help="of each link (100 10)")
    parser.add_argument("--values", nargs="+", type=int, default=[15, 4900], help="in the transaction (15 4900)")
    parser.add_argument("--created-by", metavar="KV", help="an earlier release, whose cluster level is then kept")
    options.folder(parser)


def check(given):
    return None if min(given.mbits) > 0 and min(given.values) >= 15 else "use at least 1 Mbit/s and 15 values"


def seconds_until(is_done, what, began):
    eventually(is_done, what, PATIENCE)
    return time.monotonic() - began


def is_repaired(cluster):
    return all(row["synced"] and not row["lagging"] for row in cluster.ask("/partitions")["partitions"])


def measure_one(folder, mbits, values, creator):
    links = {name: Throttle(mbits * 125_000) for name in node_names(3)}
    redis = {name: free_address() for name in links}

    def extra(name):
        if name == CONTROLLER:
            return {}
        listener = {"listen": host_port(redis[name]), "timeout_ms": 60_000}
        return {"peer_advertise": host_port(links[name].address), "redis": [listener]}

    cluster = Cluster(program.executable(), folder, settings={"replace_after_ms": 3_600_000}, extra=extra)
    for name, link in links.items():
        link.target = cluster.peers[name]
    if creator:
        cluster.use(os.path.abspath(creator))
        with cluster:
            cluster.stop()
        cluster.use(program.executable())
    with cluster:
        cluster.await_settled()
        program.say(f"{mbits} Mbit/s, {values} values, cluster level {cluster.ask('/upgrade')['level']}")
        leader = request(cluster.http["worker1"], "GET", KEY.format("other"))[1]["kv-leader"]
        survivor, value = next(name for name in links if name != leader), os.urandom(BYTES // values)
        with resp.Connection(redis[leader], PATIENCE) as client:
            if (reply := client.call("MSET", *(w for index in range(values) for w in (f"k{index}", value)))) != "OK":
                raise OSError(f"MSET got {reply}")
        cluster.servers[leader].kill()
        began = time.monotonic()

        def status(key):
            return request(cluster.http[survivor], "HEAD", KEY.format(key))[0]

        times = [seconds_until(lambda: status("other") == 404, "another key is readable", began)]
        times.append(seconds_until(lambda: status(f"k{values - 1}") == 200, "the transaction is readable", began))
        with resp.Connection(redis[survivor], PATIENCE) as client:
            if client.call("GET", f"k{values - 1}") != value:
                raise OSError("the transaction's last value is wrong")
        began = time.monotonic()
        cluster.start()
        times.append(seconds_until(lambda: is_repaired(cluster), "all replicas are in sync", began))
        began = time.monotonic()
        processes.output(
            [cluster.executable, "snapshot", "save", f"{folder}/all.kvsnap", "--url", cluster.url(survivor)]
        )
        return [*times, time.monotonic() - began]


def measure(given, folder):
    rows = []
    for mbits in given.mbits:
        for values in given.values:
            times = measure_one(os.path.join(folder, f"{mbits}-{values}"), mbits, values, given.created_by)
            times.insert(0, BYTES / (mbits * 125_000))
            rows.append([str(mbits), str(values), *(f"{seconds:.1f}" for seconds in times)])
    report.show(["Mbit/s", "values", "transfer, s", "other key, s", "own key, s", "repair, s", "backup, s"], rows)
