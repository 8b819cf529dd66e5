#!/usr/bin/env python3
"""A get that arrives at a follower carries that follower's confirmation, so the leader sends no message for it.

    forwarded_reads.py intact|corrupt SEEDS [FIRST] [BREAK=RULE]

The rules that can be broken:

    forwarded_ballot   the leader does not compare the follower's promise with its own ballot
    forwarded_quorum   the leader and the follower need not be a read quorum
    forwarded_flight   the leader returns a record that is still in flight
    forwarded_bucket   the leader does not compare the follower's digest bucket
    forwarded_version  the leader does not compare the follower's version
"""

import collections
import sys

import seeds
from attestation import ABSENT
from corruption import Corruption
from history import Call
from partition import World
from state import Message


class ForwardedReads:
    """A forwarded get may be late or overtaken. It enters the history only if the leader responds without a message."""

    def __init__(self, seed, broken=()):
        super().__init__(seed, broken)
        self.forwarded, self.reads = [], []

    def step(self):
        super().step()
        follower, leader, key = self.any_node(), self.any_node(), self.random.choice(self.client_keys)
        if leader.role == "leader" and follower is not leader and self.may_confirm(follower):
            body = (Call("get", (key,), None, self.now), self.claim(follower, key))
            header = (follower.membership, follower.promised, follower.name)
            self.forwarded.append(Message(leader.name, "forward", *header, 0, body))
        if self.forwarded and self.random.random() < 0.3:
            self.receive_forwarded(self.forwarded.pop(self.random.randrange(len(self.forwarded))))

    def receive_forwarded(self, message):
        node, (call, claim) = self.nodes[message.to], message.body
        key = call.keys[0]
        if node.role != "leader" or not self.may_confirm(node):
            return
        is_current = (message.membership.epoch, message.ballot) == (node.membership.epoch, node.ballot)
        is_quorum = self.is_read_quorum(node.membership, {node.name, message.sender})
        checks = {"forwarded_ballot": is_current, "forwarded_quorum": is_quorum}
        checks["forwarded_flight"] = not node.flight.get(key)
        checks |= {rule: value == claim[rule] for rule, value in self.claim(node, key).items()}
        record = None if self.is_locked(node, key) else self.latest(node, key)
        if record is not None and all(holds or rule in self.broken for rule, holds in checks.items()):
            call.returned, call.result = self.now, (record[1],)
            self.reads.append(call)

    def is_right(self):
        """A sample of the reads keeps the search for an order short."""
        self.history += self.random.sample(self.reads, min(len(self.reads), 24))
        return super().is_right()

    def figures(self):
        return super().figures() + collections.Counter({"forwarded reads": len(self.reads)})


class IntactForwarding(ForwardedReads, World):
    """Without claims, so that they cannot hide a fault in the confirmation of the leader."""

    rules = ("forwarded_ballot", "forwarded_quorum", "forwarded_flight")

    def __init__(self, seed, broken=()):
        super().__init__(seed, broken)
        self.cut_off = set()
        self.rates |= {"invoke": 3, "prepare": 1, "crash": 0.02}

    def step(self):
        """Cuts a leader and one more node off now and then, so that it does not learn of its successor."""
        super().step()
        node = self.any_node()
        if node.role == "leader" and node.known and self.random.random() < 0.05:
            self.cut_off = {node.name, self.any_node().name}

    def deliver(self, message):
        if (message.to in self.cut_off) == (message.sender in self.cut_off):
            super().deliver(message)

    def may_confirm(self, _node):
        return True

    def claim(self, _node, _key):
        return {}

    def is_locked(self, _node, _key):
        return False


class CorruptForwarding(ForwardedReads, Corruption):
    rules = ("forwarded_bucket", "forwarded_version")

    def may_confirm(self, node):
        return not node.quarantined

    def claim(self, node, key):
        return {"forwarded_bucket": self.bucket(node, key), "forwarded_version": node.store.get(key, ABSENT)[0]}

    def is_locked(self, node, key):
        return key in self.locks(node)


if __name__ == "__main__":
    models = {"intact": IntactForwarding, "corrupt": CorruptForwarding}
    sys.exit(seeds.main(models[sys.argv[1]], sys.argv[2:]) if sys.argv[1:2] and sys.argv[1] in models else __doc__)
