"""A replica's records with the digest of the writes it was given, on a backend that may silently change them."""

import collections

from registers import REGISTER


class FaultyStore(dict):
    """Key -> record, as the backend reports it. Assignment and `del` are writes of the replica; `corrupt` is not.

    The digest is a signed multiset of (key, version), which stands for a sum of hashes without collisions. Each key is
    a range of its own. The register is metadata and not part of the digest.
    """

    def __init__(self):
        super().__init__()
        self.given = collections.Counter()
        self.past = collections.defaultdict(list)  # Key -> every record that it ever had, including purged ones.

    def __setitem__(self, key, record):
        if key in self:
            del self[key]
        self.given[key, record[0]] += 1
        self.past[key].append(record)
        super().__setitem__(key, record)

    def __delitem__(self, key):
        self.given[key, self[key][0]] -= 1
        super().__delitem__(key)

    def corrupt(self, key, record):
        """From now on the backend returns this record, or hides the key if it is None."""
        self.pop(key, None)
        if record is not None:
            super().__setitem__(key, record)

    def digest(self, keys):
        return frozenset((entry, count) for entry, count in self.given.items() if count and entry[0] in keys)

    def matches_digest(self, key):
        return self.digest([key]) == ({((key, self[key][0]), 1)} if key in self else set())

    def recompute_digest(self):
        self.given = collections.Counter((key, record[0]) for key, record in self.items())

    def records(self):
        return {key: record for key, record in self.items() if key != REGISTER}

    def snapshot(self):
        other = FaultyStore()
        other.update(self)
        other.given, other.past = self.given.copy(), self.past
        return other
