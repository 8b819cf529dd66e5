"""What happens to a replica that is found corrupt, while it runs or at startup, and how the controller rebuilds it."""

import dataclasses

from faulty_store import FaultyStore
from registers import REGISTER, TransactionNode
from state import NOWHERE, Membership


@dataclasses.dataclass(eq=False)
class CheckedNode(TransactionNode):
    store: FaultyStore = dataclasses.field(default_factory=FaultyStore)
    quarantined: bool = False
    retired_at: int | None = None
    """The epoch at which its metadata was found corrupt. It stays silent until it has a later join epoch."""


class Quarantine:
    def quarantine(self, node):
        if "quarantine" in self.broken:
            node.store.recompute_digest()
            return
        self.counts["quarantines"] += not node.quarantined
        node.quarantined = True
        if "hand_over" not in self.broken:
            node.role = None

    def scrub(self, node):
        for key in self.client_keys:
            self.attest(node, key)

    def prepare(self, node):
        if node.retired_at is None and (not node.quarantined or "hand_over" in self.broken):
            super().prepare(node)

    def admits(self, node, order):
        self.adopt(node, order.membership)
        return node.retired_at is None and super().admits(node, order)

    def adopt(self, node, membership):
        if node.retired_at is not None and dict(membership.joined).get(node.name, 0) <= node.retired_at:
            return
        store = node.store
        super().adopt(node, membership)
        if node.store is not store:  # It joined with a new join epoch, and wiped the partition.
            self.counts["rebuilds"] += node.quarantined
            node.store, node.quarantined, node.retired_at = FaultyStore(), False, None

    # Startup

    def witness(self, node):
        """A summary of the partition's metadata, kept outside the backend."""
        return (
            None if "witness_state" in self.broken else (node.membership, node.promised, node.purge_epoch),
            None if "witness_digest" in self.broken else node.store.digest(self.client_keys),
            None if "witness_register" in self.broken else node.store.get(REGISTER),
        )

    def restart(self, node, **found):
        """`found` has the durable fields that the backend returns in place of the ones that it was given."""
        node.crash()
        witness = self.witness(node)
        for field, value in found.items():
            setattr(node, field, value)
        orphaned = node.membership == NOWHERE and node.store and "orphans" not in self.broken
        if orphaned or self.witness(node) != witness:
            node.quarantined, node.retired_at = True, self.published.epoch
        elif "quarantine_durable" in self.broken and node.retired_at is None:
            node.quarantined = False
        if "digest_durable" in self.broken:
            node.store.recompute_digest()

    # The controller

    def rebuild(self):
        """The first move takes the replica out."""
        now = self.published
        corrupt = frozenset(name for name in now.members if self.nodes[name].quarantined)
        if not corrupt or now.previous is not None:
            return
        if "rebuild_synced" in self.broken:
            self.readmit(now.members - corrupt, now.members)
        else:
            self.published = self.following(now, now.members - corrupt, now.members)

    def tell_controller(self, message):
        now = self.published
        if message.membership == now and now.previous is not None and now.members < now.previous:
            self.readmit(now.members, now.previous)
        else:
            super().tell_controller(message)

    def readmit(self, remaining, members):
        """The second move follows directly, without a stable membership in between."""
        epoch, since = self.published.epoch + 1, dict(self.published.joined)
        kept = members if "rebuild_wipes" in self.broken else remaining
        joined = frozenset((name, since[name] if name in kept else epoch) for name in members)
        self.published = Membership(epoch, members, remaining, joined)

    def reconfigure(self):
        if len(self.published.members) == self.first_count:
            super().reconfigure()
