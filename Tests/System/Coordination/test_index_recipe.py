"""Runs the secondary index of docs/recipes.md in seeded interleavings, with crashes and expiring permits."""

import json
import os
import queue
import random
import re
import types
import unittest
from concurrent.futures import ThreadPoolExecutor

import kvstore
from harness.program import ROOT
from harness.suite import shared_cluster

FIRST_SEED = int(os.environ.get("TEST_SEED", "1"))
STEPS = 600
ORDERS, PRODUCTS = (1, 2), ("tea", "coffee")


def recipe():
    with open(f"{ROOT}/docs/recipes.md") as page:
        source = re.search(r"^# orders\.py$.*?(?=^```)", page.read(), re.DOTALL | re.MULTILINE)[0]
    module = types.ModuleType("orders")
    exec(source, vars(module))
    return module


class Crash(Exception):
    pass


class Process:
    """Runs a function of the recipe, and stops before each call of the store until `step` lets it continue."""

    def __init__(self, pool, store, function, *arguments):
        self._store, self._turns, self._stops = store, queue.Queue(), queue.Queue()
        self.result = pool.submit(function, self, *arguments)
        self.result.add_done_callback(self._stops.put)
        self._stops.get()

    def __getattr__(self, name):
        def call(*arguments, **options):
            self._stops.put(None)
            if self._turns.get():
                raise Crash
            result = getattr(self._store, name)(*arguments, **options)
            return list(result) if name == "keys" else result

        return call

    def step(self, crashes):
        self._turns.put(crashes)
        self._stops.get()


class IndexRecipeTests(unittest.TestCase):
    def setUp(self):
        cluster = shared_cluster()
        self.store = self.enterContext(kvstore.Client([cluster.url(node) for node in cluster.nodes], timeout=60))
        self.pool = self.enterContext(ThreadPoolExecutor(8))
        self.orders, self.draw, self.running = recipe(), random.Random(FIRST_SEED), []
        self.addCleanup(self.crash_all)

    def crash_all(self):
        while self.running:
            self.running.pop().step(crashes=True)

    def records(self):
        return {entry.key: json.loads(entry.value) for entry in self.store.entries("orders/")}

    def step(self):
        draw = self.draw
        while len(self.running) < 4:
            save = (self.orders.save, draw.choice(ORDERS), draw.choice(PRODUCTS))
            self.running.append(Process(self.pool, self.store, *draw.choice([save, save, (self.orders.sweep,)])))
        if draw.random() < 0.03:
            self.store.delete(f"orders/{{{draw.choice(ORDERS)}}}")
        if draw.random() < 0.03:
            self.store.delete_prefix("permits/")
        # Unequal weights let one process stall while the others finish.
        [process] = draw.choices(self.running, weights=(1, 2, 4, 8))
        process.step(crashes=draw.random() < 0.04)
        if process.result.done():
            self.running.remove(process)
            if not isinstance(process.result.exception(), Crash | TimeoutError):
                process.result.result()

    def test_no_record_ever_lacks_its_entry_and_a_sweep_removes_all_others(self):
        saved = set()
        for number in range(STEPS):
            self.step()
            records, where = self.records(), f"seed {FIRST_SEED}, step {number}"
            needed = {record["entry"] for record in records.values()}
            saved |= needed
            self.assertLessEqual(needed, set(self.store.keys("by-product/")), where)
            if number % 10 == 0:
                for product in PRODUCTS:
                    expected = [key for key, record in records.items() if record["product"] == product]
                    self.assertEqual(self.orders.find(self.store, product), expected, where)
        self.assertGreater(len(saved), 10)
        self.crash_all()
        self.store.delete_prefix("permits/")
        self.orders.sweep(self.store)
        self.assertEqual(set(self.store.keys("by-product/")), needed)
