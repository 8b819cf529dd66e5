"""A further fault of the backend of corruption.py: it reports a version that no leader assigned."""

GARBLED = 1000
"""Added to a sequence number. No run has that many proposals, so it also stands for the checksum that fails."""


class GarbledVersions:
    def corrupt_record(self):
        key = self.random.choice(self.client_keys)
        if key in self.victim.store and self.random.random() < 0.5:
            self.garble(key, self.random.choice([-1, 0, 0, 50]))
        else:
            super().corrupt_record()

    def garble(self, key, ballots=0):
        ((counter, name), sequence), value = self.victim.store[key]
        self.victim.store.corrupt(key, (((counter + ballots, name), sequence + GARBLED), value))
        self.counts["garbled versions"] += 1

    def drop_garbled(self, node, key):
        """A member reads its record before it votes without storing, and replaces one whose checksum fails."""
        if key in node.store and node.store[key][0][1] >= GARBLED:
            node.store.corrupt(key, None)

    def obey(self, node, order):
        if order.kind in ("accept", "copy"):
            self.drop_garbled(node, order.body[0])
        super().obey(node, order)

    def chosen(self, node, key, record):
        self.drop_garbled(node, key)
        super().chosen(node, key, record)

    def store_if_newer(self, node, key, record):
        if "apply_garbled" not in self.broken:
            self.drop_garbled(node, key)
        super().store_if_newer(node, key, record)
