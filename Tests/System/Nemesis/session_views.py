"""A writer whose keys are a function of one counter per group, and the views and listings that must agree with it."""

import asyncio
import bisect
import collections

from kvstore import AsyncClient, Comparison, Delete, Get, Put, version_key

PREFIX, GROUPS = "app/", range(4)
FIXED = [f"app/m/{number:04}" for number in range(1100)]
"""They sort between the keys of each transaction, which are therefore on different pages."""


def counter_key(group):
    return f"app/a/{{{group}}}"


def marker_key(group, number):
    return f"app/z/{{{group}}}/{number}"


def model(counters):
    values = dict.fromkeys(FIXED, b"")
    for group, number in enumerate(counters):
        values |= dict.fromkeys([counter_key(group), marker_key(group, number)], b"%d" % number)
    return values


def counters_of(entries):
    """Fails unless the entries are a state of the model."""
    counters = [int(entries[counter_key(group)].value) for group in GROUPS]
    found = {key: entry.value for key, entry in entries.items() if not key.startswith("app/sessions/")}
    assert found == model(counters), f"differences from the model: {found.items() ^ model(counters).items()}"
    return counters


class Ledger:
    """A group's counter is at least `counters[group]`, and at most one more."""

    def __init__(self, store):
        self.store, self.counters = store, [0 for _ in GROUPS]
        store.batch(Put(*item) for item in model(self.counters).items())

    def write(self, rng):
        group = rng.choice(GROUPS)
        key, number = counter_key(group), self.counters[group]
        value = b"%d" % (number + 1)
        writes = [Put(key, value), Delete(marker_key(group, number)), Put(marker_key(group, number + 1), value)]
        done = self.store.transaction([Comparison(key, value=b"%d" % number)], writes, [Get(key)])
        assert done.committed or done.results[0].entry.value == value, f"{done} after {number}"
        self.counters[group] += 1

    def check_range(self, rng):
        bounds = [PREFIX, counter_key(2), "app/s", *(key + rng.choice(["", "5"]) for key in rng.sample(FIXED, 4))]
        (start, end), limit = sorted(rng.sample(bounds, 2)), rng.choice([None, 1, 10, 1050])
        keys, before = [*map(counter_key, GROUPS), *FIXED], list(self.counters)
        inside = keys[bisect.bisect_left(keys, start) : bisect.bisect_left(keys, end)]
        entries = list(self.store.entries(PREFIX, start=start, end=end, limit=limit))
        assert [entry.key for entry in entries] == inside[:limit], f"wrong keys from {start} to {end}, limit {limit}"
        for entry in entries:
            if entry.key < FIXED[0]:
                group = keys.index(entry.key)
                assert before[group] <= int(entry.value) <= self.counters[group] + 1, f"{entry} after {before}"
        assert self.store.count(PREFIX, start=start, end=end) == len(inside), f"wrong count from {start} to {end}"

    def check_new_view(self, addresses):
        """Starting during writes is the hard case. It also checks the asyncio client."""

        async def check():
            before = list(self.counters)
            async with AsyncClient(addresses) as store, store.view(PREFIX) as view:
                observer = Observer(self, view, before)
                for _ in range(10):
                    observer.check()
                    await view.wait_changed(view.revision, 0.2)

        asyncio.run(check())


class Observer:
    def __init__(self, ledger, view, counters):
        self.ledger, self.view, self.counters = ledger, view, counters
        self.versions = collections.defaultdict(tuple)

    def check(self):
        assert self.view.error is None, self.view.error
        entries = self.view.snapshot()
        counters = counters_of(entries)
        for before, now, written in zip(self.counters, counters, self.ledger.counters, strict=True):
            assert before <= now <= written + 1, f"a view went from {before} to {now}, with {written} written"
        for key in entries.keys() - FIXED:
            version = version_key(entries[key].version)
            assert version >= self.versions[key], f"{key} went from {self.versions[key]} to {version}"
            self.versions[key] = version
        self.counters = counters

    def has_reached(self, counters):
        return self.view.is_current and all(seen >= goal for seen, goal in zip(self.counters, counters, strict=True))
