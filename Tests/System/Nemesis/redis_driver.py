"""Runs the Redis workloads' clients, spread over all nodes, and checks their histories."""

import collections
import dataclasses
import json
import pathlib
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from harness import resp
from harness.waiting import eventually
from redis_client import NOT_APPLIED, Client
from redis_history import ACKNOWLEDGED, REJECTED, UNCERTAIN

PAUSE = 0.03


class RedisLoad:
    """A context manager. It has `hold` and `go_on` for the nemesis."""

    def __init__(self, workloads, addresses, seed):
        self.workloads, self.addresses, rng = workloads, addresses, random.Random(seed)
        self.clients, self.results, nodes = [], [], list(addresses)
        for workload in workloads:
            for role in workload.roles:
                number = len(self.clients)
                client = Client(f"c{number}", addresses, nodes[number % len(nodes)], random.Random(rng.random()))
                self.clients.append((workload, role, client))
        self.pool, self.done, self.going = ThreadPoolExecutor(len(self.clients)), threading.Event(), threading.Event()
        self.hold, self.go_on = self.going.clear, self.going.set

    def __enter__(self):
        for workload in self.workloads:
            workload.prepare(self.read)
        self.go_on()
        self.results = [self.pool.submit(self.run, role, client) for _, role, client in self.clients]
        return self

    def __exit__(self, *_):
        self.done.set()
        self.pool.shutdown()
        for result in self.results:
            result.result()

    def run(self, role, client):
        while not self.done.wait(client.rng.random() * 2 * PAUSE):
            if self.going.is_set():
                role(client)
                client.move_if_disconnected()
        client.close()

    def read(self, *command):
        """For use while there are no faults. Repeats a command only if it had no effect."""

        def attempt():
            with resp.Connection(next(iter(self.addresses.values()))) as connection:
                reply = connection.call(*command)
            if isinstance(reply, resp.Error) and reply.code not in NOT_APPLIED:
                raise OSError(f"{command[0]} failed without a fault: {reply.text}")
            return not isinstance(reply, resp.Error) and [reply]

        return eventually(attempt, f"{command[0]} succeeds")[0]

    def await_progress(self):
        """Waits until every client has completed a new command. A stuck connection or executor times out."""
        began = time.monotonic()

        def idle():
            return [
                f"{workload.name} {role.__name__} through {client.node}"
                for workload, role, client in self.clients
                if client.last_success < began
            ]

        eventually(lambda: not idle() or any(result.done() for result in self.results), lambda: f"stuck: {idle()}")

    def calls(self, workload):
        return [call for owner, _, client in self.clients if owner is workload for call in client.calls]

    def save(self, directory):
        """Writes each workload's history to NAME.jsonl."""
        for workload in self.workloads:
            lines = (json.dumps(dataclasses.asdict(call), default=repr) + "\n" for call in self.calls(workload))
            pathlib.Path(directory, f"{workload.name}.jsonl").write_text("".join(lines))

    def check(self):
        """Prints a summary and returns the violations."""
        violations = [problem for _, _, client in self.clients for problem in client.problems]
        for workload in self.workloads:
            calls = self.calls(workload)
            found = [f"{workload.name}: {violation}" for violation in workload.check(calls, self.read)]
            counts = collections.Counter(call.outcome for call in calls)
            outcomes = ", ".join(f"{counts[outcome]} {outcome}" for outcome in (ACKNOWLEDGED, REJECTED, UNCERTAIN))
            print(f"{workload.name}: {outcomes}; {len(found)} violations")
            violations += found
        return violations
