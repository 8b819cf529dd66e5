"""Workers that send their operations through a client library, which chooses the node and retries.

The history has the outcomes that the library reports, so the checker finds a repeated write or a wrong outcome. Half
of the workers also follow the keys, and the others the bank's accounts."""

import json
import random
import time

import load
from harness.drivers import Driver
from harness.ports import host_port
from harness.waiting import await_none
from transaction import ACCOUNTS, TAG, TOTAL

TIMEOUT_SECONDS = 3


def drive(plain, client, prefix, seed):
    """Replaces two thirds of a load's workers, and returns the new ones. `prefix` covers the load's keys."""
    first = len(plain.workers) // 3
    for number in range(first, len(plain.workers)):
        rng = random.Random(f"{seed} client {number}")
        plain.workers[number] = DrivenWorker(plain, number, rng, client, TAG if number % 2 else prefix)
    return plain.workers[first:]


def command_of(operation):
    match operation.op:
        case "get":
            return "read", operation.key
        case "increment":
            return "add", operation.key, operation.by
        case "create":
            return "write", operation.key, operation.value, "absent"
    condition = [operation.expected] if operation.expected else []
    if operation.op == "delete":
        return "remove", operation.key, *condition
    return "write", operation.key, operation.value, *condition


def record_response(operation, response):
    """Returns a sentence if the response is not one of the protocol."""
    match response.split():
        case ["failed:", *_]:
            operation.outcome = "not_applied" if operation.is_write else "unknown"
        case ["unknown:", *_]:
            operation.end = None
        case ["ok", version, value]:
            operation.outcome, operation.version, operation.value = "ok", version, value
        case ["ok" | "condition_failed" as outcome, version]:
            operation.outcome, operation.version = outcome, version
        case ["ok" | "condition_failed" | "absent" as outcome]:
            operation.outcome = outcome
        case _:
            return f"the driver responded {response!r}"
    return None


class DrivenWorker(load._Worker):
    def __init__(self, plain, number, rng, client, prefix):
        super().__init__(plain, number, rng)
        urls = [f"http://{host_port(address)}" for address in plain.targets.values()]
        rng.shuffle(urls)
        self.driver, self.prefix = Driver(client, TIMEOUT_SECONDS, urls), prefix
        self.driver.run("view", prefix)

    def perform(self, _, operation):
        operation.node, operation.start = self.driver.client, time.monotonic_ns()
        try:
            response = self.driver.run(*command_of(operation))
            operation.end = time.monotonic_ns()
            odd = record_response(operation, response) or self.impossible_state()
        except OSError as error:
            self.load.stopping.set()
            return False, str(error)
        return operation.outcome not in ("unknown", "not_applied"), odd

    def view(self):
        values = json.loads(self.driver.run("state"))["view"]
        return {key: int(value) for key, value in values.items() if self.prefix != TAG or key in ACCOUNTS}

    def impossible_state(self):
        if self.prefix == TAG and (balances := self.view()) and sum(balances.values()) != TOTAL:
            return f"its follower has {balances}, which never existed"
        return None

    def await_final(self, reads, balances, seconds):
        """Sentences about a follower that does not reach the state that was read at the end."""
        values = {line.key: int(line.value) for line in reads if line.outcome == "ok"}
        final = {key: value for key, value in balances.items() if value} if self.prefix == TAG else values

        def difference():
            view = {key: value for key, value in self.view().items() if value}
            return None if view == final else f"the follower of client {self.number} has {view}, and not {final}"

        problems = [await_none(difference, 1, seconds)[1]]
        if not any(line.is_write and line.outcome == "ok" for line in self.lines):
            problems.append(f"client {self.number} has no acknowledged write")
        return list(filter(None, problems))
