"""Keys that a transaction only overwrites: the leader neither verifies them nor expects a version of them."""

import dataclasses

from state import NO_VERSION


class BlindWrites:
    """`Transactions.compare` still waits until such a key is known and has no plain write in flight."""

    def blind_keys(self, waiting, rule=None):
        """`rule` names a BREAK that takes compared keys for blind too."""
        if waiting is None or waiting.kind != "txn":
            return set()
        compared, writes = waiting.argument
        put = {key for key, value in writes if value is not None}
        return put if rule in self.broken else put - {key for key, _ in compared}

    def records_for(self, node, waiting):
        blind = self.blind_keys(waiting, "compared_verify")
        inputs = tuple(key for key in waiting.keys if key not in blind)
        records = super().records_for(node, dataclasses.replace(waiting, keys=inputs))
        if records is None or "compared_verify" not in self.broken:
            return records
        records |= {key: self.newest(node, key) for key in sorted(blind)}
        return records if self.are_known(node, records) else None

    def compare(self, node, waiting):
        # Without the rule a placeholder stands for each unknown blind key, for this one decision.
        unknown = self.blind_keys(waiting) - set(node.known) if "blind_known" in self.broken else set()
        node.known.update(dict.fromkeys(sorted(unknown), (NO_VERSION, None)))
        super().compare(node, waiting)
        for key in unknown:
            del node.known[key]

    def begin(self, node, waiting, expected, values):
        """A blind key stays among the expectations, which lock it and show whether a later leader wrote it."""
        blind = self.blind_keys(waiting, "compared_expect")
        self.counts["blind writes"] += len(blind)
        if "blind_version" not in self.broken:
            expected = expected | dict.fromkeys(sorted(blind), NO_VERSION)
        super().begin(node, waiting, expected, values)
