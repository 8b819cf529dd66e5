"""A rejected rule: the next register omits chosen transactions, and only members that applied them accept it.

A write quorum for that register would imply one for the omitted writes. But a new leader goes by the newest register
that it finds, chosen or not, and may then query members that lack the writes.
"""

from registers import REGISTER
from state import NO_VERSION


class OmittedEntries:
    """Has no effect without BREAK=omit."""

    def __init__(self, seed, broken=()):
        super().__init__(seed, broken)
        self.omitted = {}  # The version of a register -> the writes that its message requires a member to have.

    def write_register(self, node):
        if "omit" not in self.broken or node.flight.get(REGISTER):
            super().write_register(node)
            return
        # The leader keeps the entries open, so that purges and later transactions treat them as before.
        entries, node.open = node.open, [opened for opened in node.open if not opened.chosen]
        super().write_register(node)
        node.open = entries
        writes = [write for opened in entries if opened.chosen for write in opened.transaction.writes.items()]
        self.omitted[node.register[0]] = writes

    def obey(self, node, order):
        """The strictest reading: a member that lacks the writes does not even store the register."""
        required = self.omitted.get(order.body[1], ()) if order.kind == "accept" else ()
        if all(node.store.get(key, (NO_VERSION,))[0] >= version for key, (version, _) in required):
            super().obey(node, order)
