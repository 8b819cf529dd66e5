#!/usr/bin/env python3
"""The Redis executor on top of transactions.py: requests take effect once, in order, whichever leader fails when.

Each listener sends numbered batches of requests to any leader, one batch at a time, and resends a batch until it gets a
response. The executor runs the waiting batches on its own replica, which may be stale, and submits one transaction: a
group commit. That compares the records that were read, and writes a deduplication record for each batch.

    group_commit.py SEEDS [FIRST] [BREAK=RULE]

    compare    the records that were read are not compared
    confirm    a group commit without writes responds immediately
    record     a resent batch runs again, despite its deduplication record
    older      a batch runs although its listener's record has a higher number
    repeated   a resent batch that writes nothing leaves no record
    abandoned  the batch after an abandoned one leaves no record unless it writes
    blank      a resent batch omits its abandoned requests, instead of leaving blanks in their place
    partial    the rest of a batch that ran only in part is sent under the same number
    stamp      a page is trusted although its stamp differs from the one in the head
    mismatch   a page with the wrong stamp is reported as corrupt without being compared
"""

import collections
import dataclasses
import functools
import sys

import seeds
from history import NEVER
from registers import REGISTER
from transactions import Transactions

LISTENERS = ("a", "b")
"""Also the keys of their deduplication records."""
REQUESTS = 24
MIXES = [["push", "pop", "pop", "incr", "read"], ["push", "pop", "read", "read", "read", "read"]]


@dataclasses.dataclass(eq=False)
class Request:
    kind: str
    value: int
    invoked: int
    returned: float = NEVER
    result: object = None
    is_abandoned: bool = False


@dataclasses.dataclass
class Listener:
    requests: list = dataclasses.field(default_factory=list)
    queue: list = dataclasses.field(default_factory=list)
    batch: list = dataclasses.field(default_factory=list)
    number: int = 1
    needs_record: bool = False
    """An earlier attempt or batch may still be in flight."""
    attempt: object = None


@dataclasses.dataclass(eq=False)
class Attempt:
    listener: str
    number: int
    needs_record: bool
    requests: list
    """None stands for a blank."""


def apply(request, items, count):
    """The result of a request, and the list and the counter after it."""
    if request.kind == "push":
        return len(items) + 1, (*items, request.value), count
    if request.kind == "pop":
        return items[:1], items[1:], count
    if request.kind == "incr":
        return count + 1, items, count + 1
    return (items, count), items, count


class Group:
    """One run of a group commit. The list is a head, which holds a stamp, and a page with that stamp and the items."""

    def __init__(self, store, stamp, broken):
        self.store, self.stamp, self.broken = store, stamp, broken
        self.compared, self.writes, self.responses = {}, {}, []

    def peek(self, key):
        return self.writes[key] if key in self.writes else (self.store.get(key) or (0, None))[1]

    def get(self, key):
        if key not in self.writes:
            self.compared[key] = self.peek(key)
        return self.peek(key)

    def items(self):
        """None if the list is corrupt."""
        head = self.get("head")
        if head is None:
            return ()
        stamp, items = self.peek("page") or (None, ())
        if stamp == head or "stamp" in self.broken:
            return items
        if "mismatch" not in self.broken:
            self.get("page")
        return None

    def run_request(self, request):
        """Returns the result, and whether the request wrote."""
        items = () if request.kind == "incr" else self.items()
        if items is None:
            return "corrupt", False
        count = (self.get("count") or 0) if request.kind in ("incr", "read") else 0
        result, new_items, new_count = apply(request, items, count)
        if new_items != items:
            self.writes["head"] = self.stamp if new_items else None
            self.writes["page"] = (self.stamp, new_items) if new_items else None
        if new_count != count:
            self.writes["count"] = new_count
        return result, (new_items, new_count) != (items, count)

    def run_batch(self, attempt, limit):
        number, results = self.get(attempt.listener) or (0, ())
        if number == attempt.number and "record" not in self.broken:
            self.responses.append((attempt, results, True))
        elif number <= attempt.number or "older" in self.broken:
            outcomes = [self.run_request(request) if request else (None, False) for request in attempt.requests[:limit]]
            results = tuple(result for result, _ in outcomes)
            if attempt.needs_record or any(wrote for _, wrote in outcomes):
                self.writes[attempt.listener] = (attempt.number, results)
            self.responses.append((attempt, results, False))


class GroupCommit(Transactions):
    rules = ("compare", "confirm", "record", "older", "repeated", "abandoned", "blank", "partial", "stamp", "mismatch")
    steps = 1500
    make_group = Group
    apply = staticmethod(apply)

    def __init__(self, seed, broken=()):
        super().__init__(seed, broken)
        self.client_keys = ["head", "page", "count", *LISTENERS]
        self.keys = [*self.client_keys, REGISTER]
        self.listeners = {name: Listener() for name in LISTENERS}
        self.in_flight, self.delayed = [], []
        self.counts = collections.Counter()
        self.mix = self.random.choice(MIXES)
        self.resend_rate = self.random.choice([0.05, 0.3])
        self.impatience = self.random.choice([0, 0.03, 0.1])
        self.rates.update(invoke=0, purge=min(1, self.rates["purge"]))
        if self.random.random() < 0.7:  # A group commit needs a leader that lasts for several round trips.
            self.rates.update(prepare=0.15, crash=0.1, reconfigure=0, retransmit=0.5)
            self.doubled, self.loss = min(self.doubled, 0.05), min(self.loss, 0.05)

    def step(self):
        super().step()
        if self.random.random() < 0.1:
            self.advance_listener(self.random.choice(LISTENERS))
        if self.delayed and self.random.random() < 0.02:
            self.in_flight.append(self.delayed.pop(0))
        if self.in_flight and self.random.random() < 0.2:
            node = self.any_node()
            if node.role == "leader":
                node.batches.append(self.in_flight.pop(self.random.randrange(len(self.in_flight))))
            elif all(other.role != "leader" for other in self.nodes.values()) and self.random.random() < 0.3:
                self.leads_or_tries(node)
        for node in self.nodes.values():
            if node.role == "leader":
                self.advance_executor(node)

    # Listeners

    def advance_listener(self, name):
        listener = self.listeners[name]
        if listener.batch and self.random.random() < self.impatience:
            self.abandon(listener)
        if not listener.batch:
            size = self.random.choice([1, 1, 2, 3])
            while len(listener.queue) < size and len(listener.requests) < REQUESTS:
                listener.requests.append(Request(self.random.choice(self.mix), self.new_value(), self.now))
                listener.queue.append(listener.requests[-1])
            listener.batch, listener.queue = listener.queue, []
        elif self.random.random() < self.resend_rate:
            listener.needs_record |= "repeated" not in self.broken
            if "blank" in self.broken:
                listener.batch = [request for request in listener.batch if not request.is_abandoned]
        else:
            return
        if listener.batch:
            requests = [None if request.is_abandoned else request for request in listener.batch]
            listener.attempt = Attempt(name, listener.number, listener.needs_record, requests)
            (self.delayed if self.random.random() < 0.2 else self.in_flight).append(listener.attempt)

    def abandon(self, listener):
        """A client gets -UNCERTAIN. The batch is abandoned when no client waits for it."""
        self.random.choice(listener.batch).is_abandoned = True
        if all(request.is_abandoned for request in listener.batch):
            listener.batch, listener.attempt, listener.needs_record = [], None, "abandoned" not in self.broken
            listener.number += 1
            self.counts["abandoned batches"] += 1

    def respond(self, group):
        for attempt, results, is_deduplicated in group.responses:
            listener = self.listeners[attempt.listener]
            if attempt is not listener.attempt or self.random.random() < 0.1:
                continue
            for request, result in zip(listener.batch, results, strict=False):
                if not request.is_abandoned:
                    request.returned, request.result = self.now, result
            listener.queue = [request for request in listener.batch[len(results) :] if not request.is_abandoned]
            listener.batch, listener.attempt, listener.needs_record = [], None, False
            listener.number += not (listener.queue and "partial" in self.broken)
            self.counts.update({"batches": 1, "deduplicated": is_deduplicated, "partial": bool(listener.queue)})

    # The executor

    def lead(self, node):
        node.batches, node.committing = [], None
        super().lead(node)

    def advance_executor(self, node):
        if node.committing:
            call, batches, group = node.committing
            if call.returned == NEVER:
                return
            node.committing = None
            if call.result:
                self.respond(group)
            else:
                node.batches = batches + node.batches
        if node.batches:
            node.committing = self.commit(node, self.make_group(node.store, self.new_value(), self.broken))

    def commit(self, node, group):
        """Runs the waiting batches and submits the result. Returns what is then in flight."""
        batches, node.batches = node.batches, []
        for attempt in batches:
            group.run_batch(attempt, limit=self.random.choice([1, 3, 3]))
        if not group.writes and "confirm" in self.broken:
            self.respond(group)
            return None
        compared = () if "compare" in self.broken else tuple(group.compared.items())
        index = len(self.history)
        keys = tuple(sorted({*group.compared, *group.writes}))
        self.start(node, "txn", keys, (compared, tuple(group.writes.items())))
        return self.history[index], batches, group

    def compare(self, node, waiting):
        """A transaction without writes needs no register, only a confirmation."""
        compared, writes = waiting.argument
        if writes:
            super().compare(node, waiting)
        elif not node.deciding and not self.locks(node).intersection(waiting.keys):
            records = {key: self.latest(node, key) for key in waiting.keys}
            if self.are_known(node, records) and not any(node.flight.get(key) for key in waiting.keys):
                self.show(node, waiting, all(records[key][1] == value for key, value in compared))

    # The history

    def is_right(self):
        """Whether the listeners' sequences of requests can be interleaved. Those without a response may be left out."""
        sequences = [listener.requests for listener in self.listeners.values()]

        @functools.cache
        def search(positions, items, count):
            rests = [sequence[position:] for sequence, position in zip(sequences, positions, strict=True)]
            deadline = min((request.returned for rest in rests for request in rest), default=NEVER)
            if deadline == NEVER:
                return True
            for index, rest in enumerate(rests):
                if not rest:
                    continue
                request, advanced = rest[0], (*positions[:index], positions[index] + 1, *positions[index + 1 :])
                result, *state = self.apply(request, items, count)
                is_open = request.returned == NEVER
                if request.invoked <= deadline and (is_open or result == request.result) and search(advanced, *state):
                    return True
                if is_open and search(advanced, items, count):
                    return True
            return False

        return search((0,) * len(sequences), (), 0)

    def figures(self):
        return collections.Counter(self.counts)


if __name__ == "__main__":
    sys.exit(seeds.main(GroupCommit, sys.argv[1:]))
