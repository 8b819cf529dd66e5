"""Many keys that are rarely written, so that no later write conceals a lost one."""

import concurrent.futures
import contextlib
import itertools
import random
import time

import load
from harness.http import Connection
from history import BASE, Operation

PREFIX = "cold-"
VALUE_BYTES, CONNECTIONS, PATIENCE_SECONDS = 200, 6, 60


class ColdKeys(load.Load):
    """Starts and stops with `others`. Its clients read keys, and try to create keys that exist."""

    def __init__(self, others, count, seed):
        # A key with a hash tag stays in its partition when a bit outside the tag flips.
        keys = [f"{PREFIX}{number:05}" + (f"{{{number % 50}}}" if number % 2 else "") for number in range(count)]
        super().__init__(others.targets, keys, 0, others.pause, seed)
        self.going, self.stopping, self.oddities = others.going, others.stopping, others.oddities
        self.workers = [_Reader(self, number, random.Random(f"{seed} cold {number}")) for number in range(2)]
        self.deletable = set(keys[::5])
        self.suspects = []
        """Keys that were just corrupted. Clients prefer them."""
        self.lines, self.numbers = [], itertools.count(1)

    def operation(self, number, key, kind, node):
        value = str(next(self.numbers) * BASE).zfill(VALUE_BYTES) if kind in ("put", "create") else None
        return Operation(number, key, kind, 0, value=value, node=node)

    def each(self, kind, keys):
        """Continues until one operation on each key has a result. Every attempt is a new operation in the history."""

        def work(index):
            node = sorted(self.targets)[index % len(self.targets)]
            with contextlib.closing(Connection(self.targets[node], load.ANSWER_SECONDS)) as connection:
                for key in keys[index::CONNECTIONS]:
                    deadline = time.monotonic() + PATIENCE_SECONDS
                    while not self.attempt(connection, self.operation(-1, key, kind, node)):
                        if time.monotonic() > deadline:
                            raise OSError(f"{kind} of {key} through {node} failed for {PATIENCE_SECONDS} s")
                        time.sleep(0.2)

        with concurrent.futures.ThreadPoolExecutor(CONNECTIONS) as pool:
            list(pool.map(work, range(CONNECTIONS)))

    def attempt(self, connection, operation):
        answered, odd = load.perform(connection, operation)
        self.lines.append(operation)
        if odd:
            self.oddities.append((operation.start, f"{odd}; {operation.line()}"))
        return answered

    def change_some(self, count, rng):
        """Gives reverted pages something to lose or resurrect. Reads first, so that no earlier loss is overwritten."""
        keys = rng.sample(self.keys, min(count, len(self.keys)))
        deleted = [key for key in keys if key in self.deletable and rng.random() < 0.7]
        self.each("get", keys)
        self.each("delete", deleted)
        self.each("put", [key for key in keys if key not in deleted])


class _Reader(load._Worker):
    def next_operation(self, target):
        cold = self.load
        key = self.rng.choice(self.rng.choice([cold.keys, cold.suspects or cold.keys]))
        kind = "create" if key not in cold.deletable and self.rng.random() < 0.2 else "get"
        return cold.operation(self.number, key, kind, target)
