#!/usr/bin/env python3
"""`kv recover`: a fence, then a move whose previous set counts write 1 and read all.

    recover.py left SEEDS [FIRST] [BREAK=few]
    recover.py mixed SEEDS [FIRST] [BREAK=plain]
    recover.py survivors SEEDS [FIRST] [BREAK=running|one_policy|restored]

left   A read and a write quorum answer. Some nodes are silent and come back with their data, one folder may be an old
       copy. The whole history counts. few: one answer is enough.
mixed  Folders are copies of different moments, and some machines are gone for good. What follows must begin with the
       newest value that is left. plain: all that answered are the members at once, without the move.
survivors
       The intact nodes meet every write quorum, but do not form one. The other nodes are cut off and keep serving until
       the operator stops them. The whole history counts. running: they are not stopped. one_policy: during a move,
       only the new sizes count. restored: an old copy counts as intact.
"""

import collections
import collections.abc
import sys

import seeds
from history import Call, linearizable
from member import ORDERS
from sizes import Sizes
from state import Membership, Message, Node


class Recovery(Sizes):
    def __init__(self, seed, broken=()):
        super().__init__(seed, broken)
        self.fences = {}  # Node -> the recovery's number: it takes no lower epoch any more.
        self.gone = frozenset()
        self.copies = {}  # Node -> what a copy of its folder has.

    def adopt(self, node, membership):
        if membership.epoch >= self.fences.get(node.name, 0):
            super().adopt(node, membership)

    def prepare(self, node):
        if node.name not in self.gone:
            super().prepare(node)

    def deliver(self, message):
        if message.to in self.gone:
            return
        if message.kind in ORDERS:
            node = self.nodes[message.to]
            self.adopt(node, message.membership)
            if node.membership.epoch != message.membership.epoch:
                return
        super().deliver(message)

    def live(self, steps):
        """Clients, faults and moves, while folders are copied now and then."""
        for _ in range(steps):
            self.step()
            if self.random.random() < 0.03:
                node = self.any_node()
                self.copies[node.name] = (node.promised, dict(node.store), node.purge_epoch, node.membership)

    def put_back(self, node):
        node.crash()
        node.promised, store, node.purge_epoch, node.membership = self.copies[node.name]
        node.store = dict(store)

    def number(self):
        """An epoch above all that any node knows."""
        highest = max(max(node.membership.epoch, node.promised[0]) for node in self.nodes.values())
        return highest + 1000 * self.random.randrange(1, 1000)

    def publish(self, membership, sizes, nodes):
        self.published = membership
        self.sizes_of[membership.epoch] = sizes
        self.gone = frozenset()
        for name in sorted(nodes):
            node = self.nodes[name]
            self.adopt(node, membership)
            node.promised = max(node.promised, (membership.epoch, 0))
            node.role = None

    def figures(self):
        ended = self.published.previous is None
        return collections.Counter({"answered calls": super().figures()["answered calls"], "moves ended": ended})


class Left(Recovery):
    rules = ("few",)

    def play(self):
        self.live(self.random.randrange(100, 700))
        number = self.number()
        order = sorted(self.nodes)
        self.random.shuffle(order)
        old = None
        if order[0] in self.copies and self.random.random() < 0.7:
            old = order.pop(0)
            self.put_back(self.nodes[old])
            self.fences[old] = number
            self.gone = frozenset({old})
        answers = {}
        for name in order:  # One after the other, while clients and the old controller go on.
            self.fences[name] = number
            answers[name] = self.nodes[name].membership
            newest = max(answers.values(), key=lambda membership: membership.epoch)
            enough = self.is_enough(newest, set(answers))
            if enough and self.random.random() < 0.6:
                break
            self.live(self.random.randrange(25))
        previous = newest.everyone & set(answers)
        if not enough or not previous:
            return None
        stay = newest.members | previous
        joined = frozenset((name, number if name == old else epoch) for name, epoch in newest.joined if name in stay)
        membership = Membership(number, newest.members, previous, joined)
        self.publish(membership, (self.sizes(newest)[0], "one"), set(answers) | ({old} - {None}))
        self.live(1300)
        return self.is_right()

    def is_enough(self, membership, answered):
        if not membership.members or "few" in self.broken:
            return bool(membership.members)
        return self.is_read_quorum(membership, answered) and self.is_write_quorum(membership, answered)


class Mixed(Recovery):
    rules = ("plain",)

    def play(self):
        self.live(self.random.randrange(200, 700))
        restored = {name for name in self.nodes if name in self.copies and self.random.random() < 0.6}
        if not restored:
            return None
        for name in restored:
            self.put_back(self.nodes[name])
        for node in self.nodes.values():
            node.crash()
            node.seen = 0
        self.nodes = {
            name: node for name, node in self.nodes.items() if name in restored or self.random.random() < 0.85
        }
        self.bag, self.late = [], []
        number = self.number()
        newest = max((node.membership for node in self.nodes.values()), key=lambda found: found.epoch)
        holders = frozenset(name for name, node in self.nodes.items() if node.store or name in newest.everyone)
        count = min(len(self.nodes), self.first_count)
        members = frozenset(self.random.sample(sorted(self.nodes), count))
        if not holders:
            return None
        left = {key: self.newest_value(key) for key in self.keys}
        if "plain" in self.broken:
            self.publish(everybody_joined(number, holders, None), ("majority", None), self.nodes)
        else:
            self.publish(everybody_joined(number, members, holders), ("majority", "one"), self.nodes)
        self.history = []
        self.live(1200)
        return all(
            linearizable([Call("put", (key,), left[key], -2, -1, True), *self.calls_of(key)], [key])
            for key in self.keys
        )

    def newest_value(self, key):
        records = [node.store[key] for node in self.nodes.values() if key in node.store]
        return max(records, key=lambda record: record[0])[1] if records else None


class Survivors(Recovery):
    rules = ("running", "one_policy", "restored")

    def __init__(self, seed: int, broken: collections.abc.Iterable[str] = ()) -> None:
        super().__init__(seed, broken)
        self.cut: frozenset[int] = frozenset()
        self.calls = 5
        self.rates["reconfigure"] = self.random.choice([0, 0.1, 1])
        self.rates["prepare"] = 2

    def invoke(self) -> None:
        """Saves most calls for the time after the recovery."""
        if len(self.history) < self.calls:
            super().invoke()

    def deliver(self, message: Message) -> None:
        if (message.to in self.cut) == (message.sender in self.cut) and message.to in (0, *self.nodes):
            super().deliver(message)

    def tell_when_synced(self, node: Node) -> None:
        """Rule 7: a sync needs the promises of a write quorum, so some survivor knows of every finished move."""
        if self.is_write_quorum(node.membership, node.promises):
            super().tell_when_synced(node)

    def hear_promise(self, node: Node, answer: Message) -> None:
        super().hear_promise(node, answer)
        if node.role == "leader" and node.membership.previous is not None:
            self.tell_when_synced(node)

    def play(self) -> bool | None:
        self.live(self.random.randrange(100, 500))
        if self.random.random() < 0.5:
            self.reconfigure()
            for node in self.nodes.values():
                self.adopt(node, self.published)
        names = self.random.sample(sorted(self.nodes), len(self.nodes))
        count = self.random.randrange(1, len(names))
        responders, self.cut = names[:count], frozenset(names[count:])
        restored = {name for name in responders[:1] if name in self.copies and self.random.random() < 0.5}
        for name in restored:
            self.put_back(self.nodes[name])
        # A restored node gives wrong results as soon as it votes, which is not the recovery's fault.
        self.gone, self.calls, number = frozenset(restored), 8, self.number()
        for name in responders:
            self.fences[name] = number
            self.live(self.random.randrange(25))
        newest = max((self.nodes[name].membership for name in responders), key=lambda found: found.epoch)
        intact = set(responders) - (set() if "restored" in self.broken else restored)
        if not self.has_every_write(newest, intact) or self.is_write_quorum(newest, intact):
            return None
        if "running" not in self.broken:
            self.nodes = {name: self.nodes[name] for name in responders}
        self.replace(newest, number, responders, intact)
        self.calls = 16
        self.live(1000)
        return self.is_right()

    def has_every_write(self, membership: Membership, intact: set[int]) -> bool:
        if not membership.members:
            return False
        if "one_policy" in self.broken:
            membership = membership._replace(previous=None)
        # In the model, a read quorum is the smallest set that meets every write quorum.
        return bool(self.is_read_quorum(membership, intact))

    def replace(self, newest: Membership, number: int, responders: list[int], intact: set[int]) -> None:
        members = frozenset(responders[: len(newest.members)])
        previous = newest.everyone & set(responders)
        since = {name: epoch for name, epoch in newest.joined if name in intact}
        joined = frozenset((name, since.get(name, number)) for name in members | previous)
        # The other nodes receive the map later.
        first = {responders[0], *self.gone}
        self.publish(Membership(number, members, previous, joined), (self.sizes(newest)[0], "one"), first)

    def adopt(self, node: Node, membership: Membership) -> None:
        super().adopt(node, membership)
        if node.name in self.fences and node.membership.epoch >= self.fences[node.name]:
            node.promised = max(node.promised, (self.fences[node.name], 0))


def everybody_joined(epoch, members, previous):
    """Nobody drops what it has: all joined at epoch 0."""
    joined = frozenset((name, 0) for name in members | (previous or frozenset()))
    return Membership(epoch, members, previous, joined)


if __name__ == "__main__":
    models = {"left": Left, "mixed": Mixed, "survivors": Survivors}
    if len(sys.argv) < 2 or sys.argv[1] not in models:
        sys.exit("usage: recover.py left|mixed|survivors SEEDS [FIRST] [BREAK=RULE]")
    sys.exit(seeds.main(models[sys.argv[1]], sys.argv[2:]))
