"""A leader that takes records from its own store, and the checks that it makes before it acts on them."""

import collections

from registers import REGISTER
from state import NO_VERSION

ABSENT = (NO_VERSION, None)


class Attestation:
    """In the other models a leader remembers committed records. Here it remembers only that its store has them."""

    def attest(self, node, key, rule=None):
        """Whether the replica may state what it stores for the key. `rule` names the check, to switch it off."""
        if rule in self.broken:
            return True
        if not node.store.matches_digest(key):
            self.quarantine(node)
        return node.store.matches_digest(key)

    def bucket(self, node, key):
        return node.store.digest(self.client_keys if self.shares_bucket else [key])

    # Followers

    def deliver(self, message):
        if message.kind in ("walk", "verify"):
            self.obey(self.nodes[message.to], message)
        else:
            super().deliver(message)

    def obey(self, node, order):
        # A version that was hidden when it was overwritten stays in the digest. Without the tombstone, the digest would
        # match that version if it reappeared.
        if order.kind == "purge" and not self.attest(node, order.body[0], "attest_purge"):
            return
        if order.kind not in ("query", "walk", "verify") or order.body[0] == REGISTER:
            super().obey(node, order)
            return
        if not self.admits(node, order):
            return
        key = order.body[0]
        if order.kind == "verify":
            _, version, bucket, claim = order.body
            self.answer(node, order, "verified", key, claim, self.agrees(node, key, version, bucket))
        elif self.attest(node, key, "attest_own" if order.sender == node.name else "attest_follower"):
            self.answer(node, order, "state" if order.kind == "query" else "walked", key, node.store.get(key))

    def agrees(self, node, key, version, bucket):
        if node.quarantined and "quarantine_confirms" not in self.broken:
            return False
        same_bucket = self.bucket(node, key) == bucket or "verify_bucket" in self.broken
        return node.store.get(key, ABSENT)[0] == version and same_bucket

    # Sync

    def said_with_promise(self, node):
        return node.store.get(REGISTER), {key: self.bucket(node, key) for key in self.client_keys}

    def compare_stores(self, node):
        """Equal digests make a key known without reading any record."""
        for key in self.client_keys:
            alike = {member for member, (_, digest) in node.shown.items() if digest[key] == self.bucket(node, key)}
            if self.is_read_quorum(node.membership, alike) and self.is_write_quorum(node.membership, alike):
                node.known[key] = ABSENT

    def lead(self, node):
        node.writes = collections.Counter()
        node.claims = {}  # claim -> whether a second replica agreed; None until one responds
        super().lead(node)
        for key in sorted(set(node.known) - node.deciding):
            self.sync_ended(node, key)

    def hear_state(self, node, member, key, record):
        """The leader's own response is required: its store must not keep a newer, uncommitted record."""
        if key in node.answers and node.name not in (member, *node.answers[key]):
            node.answers[key][member] = record
        else:
            super().hear_state(node, member, key, record)

    def chosen(self, node, key, record):
        if key != REGISTER:
            node.writes[key] += 1
            if record[0] > node.store.get(key, ABSENT)[0]:
                node.store[key] = record
        super().chosen(node, key, record)

    def latest(self, node, key):
        if key in node.known and not node.flight.get(key):
            return node.store.get(key, ABSENT)
        return super().latest(node, key)

    # Verified reads

    def records_for(self, node, waiting):
        records = super().records_for(node, waiting)
        if records is None or "verify" in self.broken:
            return records
        stored = [key for key in records if not node.held(key) and not node.flight.get(key)]
        verified = [self.verify(node, waiting, key, records[key][0]) for key in stored]
        return records if all(verified) else None

    def verify(self, node, waiting, key, version):
        """A confirmation is valid for one version, and only until the key is written again.

        It has a message of its own here, which allows every order of events that the confirm round allows.
        """
        claim = (
            waiting.call,
            key,
            None if "verify_reread" in self.broken else version,
            None if "verify_overwritten" in self.broken else node.writes[key],
        )
        if claim not in node.claims:
            node.claims[claim] = False if self.random.random() < self.attests_locally else None
            if node.claims[claim] is None:
                for member in sorted(node.membership.everyone - {node.name}):
                    self.tell(node, member, "verify", key, version, self.bucket(node, key), claim)
        return node.claims[claim] is not None and (node.claims[claim] or self.attest(node, key))

    def hear_verified(self, node, member, key, claim, agrees):
        node.claims[claim] = node.claims.get(claim) or agrees
        self.counts["confirmed versions"] += agrees
        self.progress(node)

    # Writes that no client requested

    def is_idle(self, node, key):
        return key in node.known and not node.flight.get(key) and key not in self.locks(node)

    def repair(self, leader, key):
        for member in sorted(leader.membership.everyone - {leader.name}):
            self.tell(leader, member, "walk", key)

    def hear_walked(self, node, member, key, theirs):
        own, theirs = node.store.get(key, ABSENT), theirs or ABSENT
        if own == theirs or not self.is_idle(node, key):
            return
        if own[0] > theirs[0]:
            if self.attest(node, key, "attest_copy"):
                self.tell(node, member, "copy", key, *own)
        elif self.attest(node, key, "attest_overwrite"):
            self.propose(node, key, own[1])

    def expire(self, leader, key):
        """The stored value's TTL has passed. In the history, this is a conditional delete with an unknown outcome."""
        value = leader.store.get(key, ABSENT)[1]
        if value is not None and self.is_idle(leader, key) and self.attest(leader, key, "attest_expiry"):
            self.call("cas", (key,), (value, None))
            self.propose(leader, key, None)
