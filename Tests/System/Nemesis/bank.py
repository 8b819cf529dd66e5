"""Clients that move money between accounts of one slot by transactions, through any node, and read all of them at once.

Every answer shows all accounts, whether it moved something or not. Each transfer also writes a receipt that nobody else
writes: at the end the receipts tell which of the unanswered transfers took effect."""

import collections
import itertools
import random
import time

import load
import transaction
from harness.http import Connection
from transaction import ACCOUNTS, OPENING, Transaction, gets, reading

MIX = (("read", 30), ("by version", 25), ("by value", 15), ("increments", 30))
REMEMBERED = 5
"""So many of its last receipts a client asks for with each reading."""

RECEIPTS_KEPT = 100
"""So many receipts of answered transfers a client leaves in place; the next transfers write over the oldest. Otherwise
a fast machine would fill the small disks with them."""

RECEIPTS_AT_ONCE = 100
ATTEMPTS = 10


class Bank(load.Load):
    """Begins, pauses and ends with `others`, a load on other keys."""

    def __init__(self, others, clients, seed):
        super().__init__(others.targets, ACCOUNTS, 0, others.pause, seed)
        self.going, self.stopping, self.oddities = others.going, others.stopping, others.oddities
        self.workers = [_Client(self, number, random.Random(f"{seed} bank {number}")) for number in range(clients)]

    def open(self, seconds):
        """Fills the accounts. The condition makes it harmless to ask again when the outcome is unknown."""
        puts = [{"op": "put", "key": account, "value": str(OPENING)} for account in ACCOUNTS]
        tests = [{"key": account, "absent": True} for account in ACCOUNTS]
        deadline = time.monotonic() + seconds
        for node in itertools.cycle(sorted(self.targets)):
            opening = Transaction(-1, "open", tests, puts, gets(ACCOUNTS), node)
            answered, odd = _ask(opening, self.targets)
            if answered and not odd:
                return
            if time.monotonic() > deadline:
                raise OSError(f"the bank can't be opened: {odd or opening.line()}")

    def close(self, transactions, targets):
        """All receipts through the nodes that are there now, each part with the accounts of the same moment; and
        sentences about what can't be read. What was unknown may still take effect between two readings: then all are
        made again."""
        receipts = sorted({line.receipt[0] for line in transactions if line.receipt})
        nodes = sorted(targets)
        parts = max(len(nodes), len(receipts) // RECEIPTS_AT_ONCE + 1)
        for _ in range(ATTEMPTS):
            readings = [reading(-1, nodes[part % len(nodes)], receipts[part::parts]) for part in range(parts)]
            for count, asked in enumerate(readings, 1):
                answered, odd = _ask(asked, targets)
                if not answered or odd:
                    return readings[:count], [f"the bank can't be read at the end: {odd or asked.line()}"]
            if len({asked.version for asked in readings}) == 1:
                return readings, []
        return readings, ["the accounts change though all clients have ended"]


def _ask(asked, targets):
    connection = Connection(targets[asked.node], load.ANSWER_SECONDS)
    try:
        return load.perform(connection, asked, transaction)
    finally:
        connection.close()


class _Client(load._Worker):
    language = transaction

    def __init__(self, bank, number, rng):
        super().__init__(bank, number, rng)
        self.accounts, self.transfers = {}, 0
        self.receipts, self.answered = collections.deque(maxlen=REMEMBERED), collections.deque()
        """`accounts`: what the last answer showed. `receipts`: the keys written last. `answered`: those whose transfer
        has an outcome, the oldest first."""

    def learn(self, operation):
        if operation.shown:
            self.accounts = {account: operation.shown[account] for account in ACCOUNTS}
        if operation.receipt and operation.outcome != "unknown":
            self.answered.append(operation.receipt[0])

    def next_operation(self, target):
        kind = self.rng.choices([name for name, _ in MIX], [weight for _, weight in MIX])[0]
        if kind == "read" or not self.accounts:
            return reading(self.number, target, self.receipts)
        return self.transfer(kind, target)

    def transfer(self, kind, target):
        """From one account to another, with a receipt, and with a look at the others."""
        source, drain = self.rng.sample(ACCOUNTS, 2)
        balances = {account: int(self.accounts[account][0] or 0) for account in (source, drain)}
        amount = self.rng.randrange(1, OPENING // 4)
        if self.rng.random() < 0.2 and balances[source]:
            # All of it: the account is deleted.
            amount = balances[source]
        tests = []
        if kind == "increments":
            moves = [_increment(source, -amount), _increment(drain, amount)]
        else:
            tests = [self.test(account, kind) for account in (source, drain)]
            left = balances[source] - amount
            # The drain comes last and is never deleted: its version is the newest of all accounts.
            moves = [_put(source, left) if left else {"op": "delete", "key": source}]
            moves.append(_put(drain, balances[drain] + amount))
        receipt = {"op": "put", "key": self.next_receipt(), "value": f"{self.transfers} {amount} {source} {drain}"}
        others = gets(account for account in ACCOUNTS if account not in (source, drain))
        return Transaction(self.number, kind, tests, [receipt, *moves, *others], gets(ACCOUNTS), target)

    def next_receipt(self):
        self.transfers += 1
        if len(self.answered) > RECEIPTS_KEPT:
            self.receipts.append(self.answered.popleft())
        else:
            self.receipts.append(f"{transaction.TAG}receipt-{self.number}-{self.transfers}")
        return self.receipts[-1]

    def test(self, account, kind):
        """That the account is still as it was shown."""
        value, version = self.accounts[account]
        if value is None:
            return {"key": account, "absent": True}
        return {"key": account, "version": version} if kind == "by version" else {"key": account, "value": value}


def _put(account, balance):
    return {"op": "put", "key": account, "value": str(balance)}


def _increment(account, by):
    return {"op": "increment", "key": account, "by": by}
