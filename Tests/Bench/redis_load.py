"""Load for servers that speak the Redis protocol: redis-benchmark, and a generator for the loads it cannot send."""

import collections
import contextlib
import csv
import itertools
import select
import time

from harness import resp
from harness.processes import output
from machine import BenchError

CONNECTIONS = 50
VALUE = "v" * 100
PATIENCE = 120


def call(address, *command):
    with resp.Connection(address) as connection:
        return checked(connection.call(*command))


def checked(reply):
    if isinstance(reply, resp.Error):
        raise BenchError(f"the server replied: {reply.text}")
    return reply


def fill(address, prefix, count, arguments, step=500):
    """Sends `prefix` followed by `arguments(number)` for `step` numbers at a time, up to `count`."""
    with resp.Connection(address) as connection:
        for first in range(0, count, step):
            numbers = range(first, min(first + step, count))
            checked(connection.call(*prefix, *itertools.chain.from_iterable(map(arguments, numbers))))


def benchmark(address, command, requests, keys, pipeline=1):
    """Commands per second. redis-benchmark fails at the first error reply."""
    options = {"-h": address[0], "-p": address[1], "-c": CONNECTIONS, "-n": requests, "-r": keys, "-P": pipeline}
    words = [*itertools.chain.from_iterable(options.items()), "--csv", *command]
    rows = list(csv.reader(output(["redis-benchmark", *map(str, words)]).splitlines()))
    return float(rows[-1][1])


Request = collections.namedtuple("Request", "data lines counts")
"""Encoded commands, the number of lines in their replies, and whether they count as one operation."""

Result = collections.namedtuple("Result", "per_second latencies")


def request(command, wait=False, counts=True):
    """`wait` appends WAIT in the same packet, which saves durable Redis a round trip."""
    data = resp.encode(command) + (resp.encode(("WAIT", 1, 0)) if wait else b"")
    return Request(data, (5 if command[0] == "BRPOP" else 1) + wait, counts)


def generate(address, streams, seconds=float("inf")):
    """Opens a connection for each iterator of requests, and keeps one request in flight on each.

    Ends after `seconds`, or when all iterators are exhausted. Requests are encoded in advance and replies are not
    parsed, so the cost is mostly two system calls per request. Keys and values must not contain "-" or a line feed."""
    with contextlib.ExitStack() as cleanup:
        poller, clients, latencies = cleanup.enter_context(select.epoll()), {}, []
        sockets = [cleanup.enter_context(resp.Connection(address, None)).socket for _ in streams]

        def advance(socket, stream, now):
            if following := next(stream, None):
                clients[socket.fileno()] = [following.lines, socket, stream, following.counts, now]
                socket.sendall(following.data)
            else:
                clients.pop(socket.fileno(), None)
                poller.unregister(socket)

        began = now = time.perf_counter()
        for socket, stream in zip(sockets, streams, strict=True):
            poller.register(socket, select.EPOLLIN)
            advance(socket, stream, now)
        while clients and now < began + seconds:
            if not (events := poller.poll(PATIENCE)):
                raise BenchError(f"no reply for {PATIENCE} s")
            for descriptor, _ in events:
                client = clients[descriptor]
                data = client[1].recv(4_096)
                if not data or b"-" in data:
                    raise BenchError(f"unexpected reply: {data[:200] or 'the connection was closed'}")
                client[0] -= data.count(b"\n")
                if client[0] == 0:
                    _, socket, stream, counts, sent = client
                    now = time.perf_counter()
                    if counts:
                        latencies.append(now - sent)
                    advance(socket, stream, now)
    return Result(len(latencies) / (now - began), latencies)
