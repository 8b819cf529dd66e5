"""Clients of a cluster whose programs are exchanged. What one address refuses they ask of the next."""

import dataclasses
import random
import select
import time

import load
from harness.http import Connection
from history import Operation

ADDRESSES = 3
"""A request has failed when so many refuse it one after the other."""

DOUBT_SECONDS = 5
"""For so long who refused is asked last, as balancers do that look at /readyz."""


@dataclasses.dataclass(frozen=True, slots=True)
class Request:
    """How one request ended; `failure` says why it is no success. `step` and `phase`: what was done to the cluster."""

    step: str
    phase: str
    started: float
    seconds: float
    failure: str | None


class Clients(load.Load):
    """Notes each request under the present `step`; its attempts go into the history one by one."""

    def __init__(self, targets: dict[str, tuple[str, int]], keys: list[str], clients: int, seed: int) -> None:
        super().__init__(targets, keys, 0, 0.01, seed)
        self.step, self.phase = "start", ""
        self.workers = [Client(self, number, random.Random(f"{seed} client {number}")) for number in range(clients)]

    @property
    def requests(self) -> list[Request]:
        return [request for worker in self.workers for request in list(worker.requests)]


class Client(load._Worker):
    def __init__(self, clients: Clients, number: int, rng: random.Random) -> None:
        super().__init__(clients, number, rng)
        self.requests: list[Request] = []
        self.doubts: dict[str, float] = {}

    def run(self) -> None:
        target = self.rng.choice(sorted(self.load.targets))
        while not self.load.stopping.is_set():
            if self.rng.random() < 0.05:
                target = self.rng.choice(sorted(self.load.targets))
            step, started = self.load.step, time.monotonic()
            target, failure = self.request(self.next_operation(target))
            self.requests.append(Request(step, self.load.phase, started, time.monotonic() - started, failure))
            self.load.stopping.wait(self.rng.random() * 2 * self.load.pause)
        for connection in self.connections.values():
            connection.close()

    def request(self, wanted: Operation) -> tuple[str, str | None]:
        """Who is to be asked next, and why the request failed."""
        others = [name for name in sorted(self.load.targets) if name != wanted.node]
        order = [wanted.node, *self.rng.sample(others, len(others))]
        order.sort(key=lambda name: self.doubts.get(name, 0) > time.monotonic())
        refusals = []
        for name in order[:ADDRESSES]:
            operation = dataclasses.replace(wanted, node=name)
            connection = self.connection(name)
            forget_if_closed(connection)
            _, odd = load.perform(connection, operation)
            self.lines.append(operation)
            if operation.version is not None:
                self.versions[operation.key] = operation.version
            if odd is not None:
                self.load.oddities.append((operation.start, f"{name}: {odd}; {operation.line()}"))
                return name, odd
            if operation.outcome in ("ok", "absent", "condition_failed"):
                return name, None
            refusal = refusal_of(operation)
            if refusal is None:
                return name, f"{operation.op} through {name}: {ending(operation)}"
            self.doubts[name] = time.monotonic() + DOUBT_SECONDS
            refusals.append(f"{name}: {refusal}")
        return wanted.node, f"{wanted.op} refused by {', '.join(refusals)}"


def refusal_of(operation: Operation) -> str | None:
    """Why another address may be asked the same, or None when the request has ended without a result."""
    if operation.status is None:
        # Whether or not somebody heard of a read, it can be asked again.
        safe = operation.end is not None or not operation.is_write
        return ending(operation) if safe else None
    if operation.status in (503, 507) and operation.outcome == ("not_applied" if operation.is_write else "unknown"):
        return ending(operation)
    return None


def ending(operation: Operation) -> str:
    if operation.status is not None:
        return f"status {operation.status}"
    return "no connection" if operation.end is not None else "closed without an answer"


def forget_if_closed(connection: Connection) -> None:
    """Closes a kept connection that the server has closed, as every HTTP client does before it uses one again."""
    if connection.socket is None:
        return
    # Nothing may come before the next question: what can be read is the end.
    if select.select([connection.socket], [], [], 0)[0]:
        connection.close()
