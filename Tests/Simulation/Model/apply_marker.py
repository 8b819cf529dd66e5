"""One `apply` marker in place of an `accept` for each write of a chosen transaction, and the delayed sync of those."""

import copy

from faulty_store import FaultyStore
from registers import REGISTER
from state import NO_VERSION, Message


class DelayedSync:
    """A node whose store may be ahead of its journal."""

    durable = None
    """The store that a crash would leave; None if everything is synced."""
    owed = ()
    """The markers that it acknowledges after the next sync."""

    def mark_unsynced(self):
        if self.durable is not None:
            return
        if isinstance(self.store, FaultyStore):
            self.durable = self.store.snapshot()
            # The backend gets only synced writes, so it cannot bring back one that a crash lost.
            self.durable.past = copy.copy(self.store.past)
            self.durable.past.update({key: list(records) for key, records in self.store.past.items()})
        else:
            self.durable = dict(self.store)

    def crash(self):
        super().crash()
        if self.durable is not None:
            self.store, self.durable, self.owed = self.durable, None, ()


class ApplyMarker:
    """Resending needs no code here: `retransmit` sends an ordinary `accept` for every write in flight."""

    spans_entries = False
    """Whether one marker covers all newly chosen entries, even if other proposals have numbers in between."""

    # The leader

    def register_chosen(self, node, record):
        entries = [opened.transaction for opened in node.open if not opened.chosen and opened.transaction in record[1]]
        ranges = [numbers_of(entry) for entry in entries]
        if ranges and self.spans_entries:
            ranges = [range(ranges[0].start, ranges[-1].stop)]
        for numbers in ranges:
            for member in sorted(node.membership.everyone - {node.name}):
                self.tell(node, member, "apply", numbers)
        super().register_chosen(node, record)

    def carry_out(self, node, opened):
        if opened.chosen:
            return
        opened.chosen = True
        for key, record in opened.transaction.writes.items():
            node.flight.setdefault(key, []).append(record)
            node.accepted[key, record[0]] = set()
        body = (numbers_of(opened.transaction),)
        marker = Message(node.name, "apply", node.membership, node.ballot, node.name, node.purge_epoch, body)
        self.store_unsynced(node, marker, opened.transaction.writes.items())
        if "apply_unlist" in self.broken:
            node.open.remove(opened)

    def hear_applied(self, node, member, numbers):
        for key, version in list(node.accepted):
            if version[1] in numbers and node.role == "leader":
                self.counts["votes by marker"] += member != node.name
                self.hear_accepted(node, member, key, version)

    # Members

    def deliver(self, message):
        if message.kind == "apply":
            self.obey_marker(self.nodes[message.to], message)
        else:
            super().deliver(message)

    def obey_marker(self, node, marker):
        fenced = marker._replace(purge_epoch=node.purge_epoch) if "apply_purge" in self.broken else marker
        if not self.admits(node, fenced):
            return
        (numbers,) = marker.body
        _, entries = node.store.get(REGISTER, (NO_VERSION, ()))
        listed = [write for entry in entries for write in entry.writes.items()]
        if "apply_ballot" not in self.broken:
            listed = [(key, record) for key, record in listed if record[0][0] == marker.ballot]
        named = [(key, record) for key, record in listed if record[0][1] in numbers]
        if len(named) == len(numbers) or "apply_missing" in self.broken or (named and "apply_gap" in self.broken):
            self.store_unsynced(node, marker, listed if "apply_all" in self.broken else named)
        else:
            self.counts["ignored markers"] += 1

    def store_unsynced(self, node, marker, writes):
        node.mark_unsynced()
        for key, record in writes:
            self.store_if_newer(node, key, record)
        node.owed += (marker,)
        if "apply_early" in self.broken:
            self.acknowledge_markers(node)

    def store_if_newer(self, node, key, record):
        if key not in node.store or record[0] > node.store[key][0]:
            node.store[key] = record

    # The journal

    def sync(self, node):
        node.durable = None
        self.acknowledge_markers(node)

    def acknowledge_markers(self, node):
        for marker in node.owed:
            self.answer(node, marker, "applied", *marker.body)
        node.owed = ()

    def obey(self, node, order):
        """A response that reports a record waits for the sync, even if its request appends nothing to the journal."""
        if order.kind not in ("confirm", "verify") and not self.skips_sync(node, order):
            self.sync(node)
        super().obey(node, order)

    def skips_sync(self, node, order):
        if order.kind == "accept" and "sync_accept" in self.broken:
            return node.store.get(order.body[0], (NO_VERSION,))[0] >= order.body[1]
        return order.kind == "tombquery" and "sync_tombstone" in self.broken

    def prepare(self, node):
        self.sync(node)
        super().prepare(node)

    def adopt(self, node, membership):
        if membership.epoch > node.membership.epoch:
            self.sync(node)
        super().adopt(node, membership)


def numbers_of(transaction):
    numbers = [version[1] for version, _ in transaction.writes.values()]
    return range(min(numbers), max(numbers) + 1)
