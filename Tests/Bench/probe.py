"""The failover probe: injects a fault, and times how long clients or the cluster take to recover from it."""

import itertools
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from harness.waiting import await_none, problem_of


class Client:
    """`requests` is a generator that sends one request per step, and yields (whether it succeeded, a detail).

    `successes` and `failures` hold (moment, detail), with moments from time.monotonic()."""

    def __init__(self, requests):
        self.requests, self.successes, self.failures = requests, [], []

    def run(self, done):
        with closing(self.requests):
            for has_succeeded, detail in self.requests:
                (self.successes if has_succeeded else self.failures).append((time.monotonic(), detail))
                if done.is_set():
                    return


def longest_gap(clients, begin, end):
    """The longest time between `begin` and `end` in which none of the clients had a success."""
    moments = sorted(moment for client in clients for moment, _ in client.successes if begin < moment < end)
    return max(after - before for before, after in itertools.pairwise([begin, *moments, end]))


class Probe:
    """While it is entered, each client runs in its own thread. A probe without clients need not be entered."""

    def __init__(self, cluster, clients=()):
        self.cluster, self.clients, self.began = cluster, clients, time.monotonic()
        self._done, self._results = threading.Event(), []

    def __enter__(self):
        self._pool = ThreadPoolExecutor(len(self.clients))
        self._results = [self._pool.submit(client.run, self._done) for client in self.clients]
        return self

    def __exit__(self, *_):
        self._done.set()
        self._pool.shutdown()
        for result in self._results:
            result.result()

    def inject(self, fault):
        """Starts the clock, then calls `fault`."""
        self.began = time.monotonic()
        fault()
        return self

    def seconds_until(self, condition, what, patience=120, interval=0.02):
        """Polls, and returns the time since the fault. Raises TimeoutError, or OSError if a server crashes."""

        def look():
            return problem_of(lambda: None if condition() else "not reached")

        _, problem = await_none(look, 1, patience, lambda _: self.cluster.check(), interval)
        if problem:
            raise TimeoutError(f"{self.cluster.name}: waited {patience} s for {what}: {problem}")
        return time.monotonic() - self.began
