"""One who keeps the accounts up to date by watching them, and must have the right sum at each event with an id."""

import json
import time

import load
import transaction
from follower import Follower
from harness.http import Connection
from history import parse_version
from transaction import ACCOUNTS, TAG, TOTAL, reading


class BankWatcher(Follower):
    """Breaks off now and then, most often amid a transaction, and goes on from the last id through another node."""

    LEAVES = 0.01
    """The share of events after which it does. Before the first id of a connection it stays: hundreds of changes may
    come before that, and it would begin with them for ever."""

    def __init__(self, targets, seed):
        super().__init__(targets, TAG, f"{seed} bank")
        self.balances, self.listed, self.coming, self.problems = None, None, [], []
        """`balances` as of the last id, None while they have to be listed; changes up to the version `listed` are in
        that list. `coming`: changes since the last id."""
        self.checked, self.may_leave = 0, False

    def resume(self):
        self.coming, self.may_leave = [], False

    def take(self, event):
        if event["event"] == "reset":
            self.balances, self.coming = None, []
        if event["event"] in ("put", "delete", "expire"):
            self.coming.append(json.loads(event["data"]))
        elif "id" in event or self.balances is None:
            self.reach()
            self.may_leave = True
        if self.may_leave and self.rng.random() < self.LEAVES:
            raise ConnectionError("enough of this node")

    def reach(self):
        """An id: all before it has come, and nothing of it will come again."""
        if self.balances is None:
            self.list()
        else:
            for change in self.coming:
                if change["key"] in ACCOUNTS and parse_version(change["version"]) > self.listed:
                    self.balances[change["key"]] = int(change.get("value") or 0)
        self.coming = []
        if self.balances is None:
            return
        self.checked += 1
        if sum(self.balances.values()) != TOTAL:
            self.problems.append(f"the bank's watcher has {self.balances}, not {TOTAL}, at the id {self.id}")
            self.balances = None

    def list(self):
        """What there was before the reset. Without an answer the next id will do as well."""
        node = self.rng.choice(sorted(self.targets))
        connection, asked = Connection(self.targets[node], load.ANSWER_SECONDS), reading(-2, node)
        answered, odd = load.perform(connection, asked, transaction)
        connection.close()
        if answered and not odd:
            self.balances, self.listed = asked.balances, parse_version(asked.version)

    def await_final(self, balances, seconds):
        """Sentences about what went wrong, and about accounts that differ from these, which were read at the end."""
        deadline = time.monotonic() + seconds
        while True:
            with self.lock:
                if self.balances == balances:
                    return self.problems
                if time.monotonic() > deadline:
                    difference = f"the bank's watcher has {self.balances}, and there is {balances}"
                    return [*self.problems, f"{difference}; it heard last: {self.heard}"]
            time.sleep(0.05)
