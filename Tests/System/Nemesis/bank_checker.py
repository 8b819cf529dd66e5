"""Checks the bank's history: money is neither made nor lost, and each transfer happened as a whole or not at all.

    python3 bank_checker.py BANK.jsonl

That needs no search for an order: every answer shows all accounts, and the newest version among them says when."""

import sys

import history
from checker import Violation, check_real_time, tell
from transaction import ACCOUNTS, OPENING, TAG, TOTAL, Transaction


def check(transactions):
    """The violations of a history, none when it is right."""
    found = []

    def violation(rule, detail, *lines):
        found.append(Violation(TAG, rule, detail, list(lines)))

    transactions = sorted(transactions, key=lambda line: line.start)
    answered = [line for line in transactions if line.shown]
    for line in answered:
        if sum(line.balances.values()) != TOTAL:
            violation("sum", f"{sum(line.balances.values())} instead of {TOTAL}", line)
        if line.outcome == "condition_failed" and all(holds(test, line.shown) for test in line.tests):
            violation("condition", "refused, though all that was compared is so", line)
    check_real_time(transactions, violation)
    check_order(answered, violation)
    check_receipts(transactions, violation)
    check_end([line for line in answered if line.client == -1], transactions, violation)
    return found


def holds(test, shown):
    value, version = shown[test["key"]]
    if "absent" in test:
        return value is None
    return value is not None and (test["version"] == version if "version" in test else test["value"] == value)


def check_order(answered, violation):
    """Of two moments one is the earlier for every account."""
    newest = {}
    for line in sorted(
        (line for line in answered if line.version), key=lambda line: history.parse_version(line.version)
    ):
        for account in ACCOUNTS:
            value, text = line.shown[account]
            if text is None:
                continue
            version = history.parse_version(text)
            before, seen, other = newest.get(account, (version, value, line))
            if version < before or (version == before and value != seen):
                violation("order", f"{account} is from before, other accounts are from after", other, line)
                return
            newest[account] = version, value, line


def check_receipts(transactions, violation):
    """Every reader finds what was acknowledged before it asked, or a later receipt in its place. Nobody finds what was
    refused."""
    transfers = {}
    for line in transactions:
        if line.receipt:
            key, value = line.receipt
            transfers.setdefault(key, {})[value] = line
    for line in transactions:
        for key in line.shown.keys() & transfers.keys():
            value = line.shown[key][0]
            found = transfers[key].get(value)
            if value is not None and (found is None or found.outcome in ("condition_failed", "not_applied")):
                violation("refused", f"{key} has the receipt {value!r}, which no transfer wrote", line)
                continue
            for transfer in transfers[key].values():
                is_older = found is None or found.start < transfer.start
                if is_older and transfer.outcome == "ok" and transfer.end < line.start:
                    violation("lost", "an acknowledged transfer has no receipt", transfer, line)


def check_end(readings, transactions, violation):
    """The accounts have what was acknowledged, and what the receipts say of unanswered transfers: they happened as a
    whole or not at all."""
    if not readings:
        return
    receipts = {(key, value) for line in readings for key, (value, _) in line.shown.items()}
    expected = dict.fromkeys(ACCOUNTS, OPENING)
    for line in transactions:
        if line.receipt and (line.outcome == "ok" or line.receipt in receipts):
            _, amount, source, drain = line.receipt[1].split()
            expected[source] -= int(amount)
            expected[drain] += int(amount)
    if readings[-1].balances != expected:
        violation("half", f"by acknowledgements and receipts the accounts have {expected}", readings[-1])


if __name__ == "__main__":
    sys.exit(tell(check(history.load(sys.argv[1], Transaction))))
