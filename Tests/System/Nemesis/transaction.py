"""One line of the bank's history: a transaction over its accounts, and what its answer showed. Stored as JSON."""

import dataclasses
import json

import client
from history import parse_version

TAG = "{bank}"
"""All keys of the bank have it, so they share a slot."""

ACCOUNTS = [f"{TAG}{number}" for number in range(6)]
OPENING = 1_000
"""What each account has at first. An absent one has nothing."""

TOTAL = OPENING * len(ACCOUNTS)


@dataclasses.dataclass(slots=True)
class Transaction:
    """Times, `outcome`, `node` and `status` are as in history.Operation; condition_failed: the other branch ran.
    `tests`, `then` and `otherwise` are what was sent. `shown` has [value, version] of every key in the branch that ran,
    as it was afterwards; an absent key has no value."""

    client: int
    op: str
    tests: list
    then: list
    otherwise: list
    node: str | None = None
    start: int = 0
    end: int | None = None
    outcome: str = "unknown"
    status: int | None = None
    shown: dict = dataclasses.field(default_factory=dict)

    @property
    def key(self):
        return TAG

    @property
    def is_write(self):
        return any(operation["op"] != "get" for operation in self.then)

    @property
    def receipt(self):
        """Key and value that only this transfer writes; None for a reading."""
        return next(
            ((each["key"], each["value"]) for each in self.then if each["op"] == "put" and each["key"] not in ACCOUNTS),
            None,
        )

    @property
    def version(self):
        """The newest of all accounts: it grows with each transfer, as versions of one slot do."""
        versions = [self.shown[account][1] for account in ACCOUNTS if account in self.shown]
        return max((version for version in versions if version), key=parse_version, default=None)

    @property
    def balances(self):
        return {account: int(self.shown[account][0] or 0) for account in ACCOUNTS}

    def line(self):
        return json.dumps({name: getattr(self, name) for name in self.__slots__})


def reading(number, node, receipts=()):
    """All accounts and these receipts at one moment."""
    return Transaction(number, "read", [], gets([*ACCOUNTS, *receipts]), [], node)


def gets(keys):
    return [{"op": "get", "key": key} for key in keys]


def request_of(transaction):
    """Method, path, headers and body that ask for it."""
    body = {"if": transaction.tests, "then": transaction.then, "else": transaction.otherwise}
    return "POST", "/txn?timeout=2000", {"Content-Type": "application/json"}, json.dumps(body).encode()


def record_answer(transaction, status, headers, body):
    """Writes into the transaction what the answer says. Returns a sentence when no server should answer so."""
    if status != 200:
        return client.record_answer(transaction, status, headers, body)
    transaction.status = status
    answer = json.loads(body)
    transaction.outcome = "ok" if answer["committed"] else "condition_failed"
    asked = transaction.then if answer["committed"] else transaction.otherwise
    if [(each["op"], each["key"]) for each in answer["results"]] != [(each["op"], each["key"]) for each in asked]:
        return f"results of other operations: {body[:300]!r}"
    for operation, result in zip(asked, answer["results"], strict=True):
        if result["status"] not in {"get": (200, 404), "delete": (204,)}.get(operation["op"], (200,)):
            return f"an operation with status {result['status']}: {body[:300]!r}"
        if result.get("acks", 0) < result.get("required", 0):
            return f"acknowledged with {result['acks']} of {result['required']}"
        value = operation["value"] if operation["op"] == "put" else result.get("value")
        transaction.shown[operation["key"]] = [value, result.get("version")]
    return None
