"""Reads that do not wait for the writes of a chosen transaction: every later leader rolls those forward."""

from registers import REGISTER
from state import NO_VERSION


class ReleasedReads:
    def lead(self, node):
        node.released = set()  # The versions of the writes of chosen transactions.
        super().lead(node)

    def carry_out(self, node, opened):
        node.released.update(version for version, _ in opened.transaction.writes.values())
        super().carry_out(node, opened)

    def awaited(self, node):
        """The (key, version) of each write that a failover could still lose."""
        writes = [(key, record) for key, records in node.flight.items() if key != REGISTER for record in records]
        if "released_held" not in self.broken:
            writes += [write for each in node.open if not each.chosen for write in each.transaction.writes.items()]
        return [(key, version) for key, (version, _) in writes if version not in node.released]

    def read(self, node, waiting, result, version):
        newest = [self.newest(node, key) for key in waiting.keys]
        versions = {record[0] for record in newest if record is not None}
        in_flight = {record[0] for key in waiting.keys for record in node.flight.get(key, ())}
        is_released = bool(versions & in_flight & node.released)
        awaited = [each for key, each in self.awaited(node) if key in waiting.keys and each in versions]
        if is_released and "released_any" in self.broken:
            awaited = []
        if is_released and "released_confirm" in self.broken:
            waiting.asked, node.confirmed[waiting.call] = True, set(self.nodes)
        super().read(node, waiting, result, max(awaited, default=NO_VERSION))
        self.counts["reads of released writes"] += is_released and waiting not in node.waiting

    def is_committed(self, node, version):
        return all(each > version for _, each in self.awaited(node))
