"""Invariants that catch an endangered transaction immediately.

A wrong history also needs a failover to the wrong quorum and a later read, which random schedules rarely supply.
Scripted schedules ignore these invariants, so they show that clients would notice.
"""

import collections

from registers import REGISTER
from state import NO_VERSION


class TransactionInvariants:
    checks_durability = True
    """Off with a corrupt backend, whose contents do not show what its replica has stored."""

    def __init__(self, seed, broken=()):
        super().__init__(seed, broken)
        self.violations = set()
        self.committed = []
        self.highest = collections.defaultdict(dict)  # Key -> node -> the newest version that it ever had durably.

    def play(self):
        return super().play() and not self.violations

    def figures(self):
        return super().figures() + collections.Counter(self.violations)

    def answer(self, node, order, kind, *body):
        for key, (version, _) in (node.store if node.durable is None else node.durable).items():
            self.highest[key][node.name] = max(version, self.highest[key].get(node.name, NO_VERSION))
        super().answer(node, order, kind, *body)

    def register_chosen(self, node, record):
        self.committed += [entry for entry in record[1] if entry not in self.committed]
        super().register_chosen(node, record)

    def store_unsynced(self, node, marker, writes):
        committed = [write for entry in self.committed for write in entry.writes.items()]
        if any(write not in committed for write in writes):
            self.violations.add("runs that APPLY an unchosen transaction")
        super().store_unsynced(node, marker, writes)

    def send_proposal(self, node, key, record):
        if key == REGISTER and self.checks_durability:
            for entry in self.committed:
                if entry not in record[1] and not self.may_be_omitted(node, entry):
                    self.violations.add("runs that UNLIST writes before a write quorum has them")
        super().send_proposal(node, key, record)

    def may_be_omitted(self, node, entry):
        """An earlier leader's entry was rolled forward under new versions, or left out by `never_chosen`."""
        for key, (version, _) in entry.writes.items():
            holders = {name for name, highest in self.highest[key].items() if highest >= version}
            if version[0] == node.ballot and not self.is_write_quorum(node.membership, holders):
                return False
        return True

    def never_chosen(self, expected, records, ballot):
        """A chosen transaction may be discarded only if it has already taken effect."""
        is_discarded = super().never_chosen(expected, records, ballot)
        for entry in self.committed:
            is_missing = entry.expected is expected and any(
                records[key][0] < version for key, (version, _) in entry.writes.items()
            )
            if is_discarded and is_missing:
                self.violations.add("runs that DISCARD a chosen transaction")
        return is_discarded
