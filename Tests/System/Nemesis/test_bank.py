"""The bank's own tests: a right history holds, and each kind of wrong one is found, for its reason."""

import copy
import json
import random
import unittest
from unittest import mock

import bank_checker
import transaction
from bank import RECEIPTS_KEPT, Bank
from bank_watcher import BankWatcher
from load import Load
from transaction import ACCOUNTS, OPENING, TOTAL, Transaction, reading

A, B, C = ACCOUNTS[:3]


def bank(clients):
    return Bank(Load({"one": None}, ["k"], 0, 0, 1), clients, 1)


class Ledger:
    """A store that is right: it answers as a node does, one transaction after the other."""

    def __init__(self):
        self.sequence, self.lines = 0, []
        self.records = {account: (str(OPENING), f"1.1.{self.next()}") for account in ACCOUNTS}

    def next(self):
        self.sequence += 1
        return self.sequence

    def ask(self, asked):
        """Carries it out, and fills in the answer."""
        current = {key: list(self.records.get(key, (None, None))) for key in [test["key"] for test in asked.tests]}
        committed = all(bank_checker.holds(test, current) for test in asked.tests)
        results = [self.result(operation) for operation in (asked.then if committed else asked.otherwise)]
        asked.start, asked.end = len(self.lines) * 10, len(self.lines) * 10 + 5
        self.lines.append(asked)
        return transaction.record_answer(
            asked, 200, {}, json.dumps({"committed": committed, "results": results}).encode()
        )

    def result(self, operation):
        key, result = operation["key"], {"op": operation["op"], "key": operation["key"], "status": 200}
        if operation["op"] == "get":
            value, version = self.records.get(key, (None, None))
            return result | ({"value": value, "version": version} if value is not None else {"status": 404})
        version = f"1.1.{self.next()}"
        if operation["op"] == "delete":
            del self.records[key]
            return result | {"status": 204, "version": version}
        value = operation.get("value") or str(int(self.records.get(key, ("0",))[0]) + operation["by"])
        self.records[key] = value, version
        return result | {"version": version} | ({"value": value} if operation["op"] == "increment" else {})


def transfer(name, amount, source=A, drain=B, tests=()):
    receipt = {"op": "put", "key": f"{transaction.TAG}receipt-{name}", "value": f"{name} {amount} {source} {drain}"}
    moves = [{"op": "increment", "key": source, "by": -amount}, {"op": "increment", "key": drain, "by": amount}]
    others = [account for account in ACCOUNTS if account not in (source, drain)]
    return Transaction(
        0, "increments", list(tests), [receipt, *moves, *transaction.gets(others)], transaction.gets(ACCOUNTS)
    )


class BankTests(unittest.TestCase):
    def setUp(self):
        """Two transfers with a reading after each, and one that was refused."""
        self.ledger = Ledger()
        self.first, self.second = transfer("one", 5), transfer("two", 7, B, C)
        self.refused = transfer("three", 9, tests=[{"key": A, "value": "1"}])
        self.middle = reading(1, "one", [self.first.receipt[0]])
        self.last = reading(-1, "one", [line.receipt[0] for line in (self.first, self.second, self.refused)])
        for asked in (self.first, self.middle, self.second, self.refused, self.last):
            self.assertIsNone(self.ledger.ask(asked))

    def fails(self, rule):
        self.assertIn(rule, {violation.rule for violation in bank_checker.check(self.ledger.lines)})

    def holds(self):
        self.assertEqual([violation.text() for violation in bank_checker.check(self.ledger.lines)], [])

    def test_right_history(self):
        self.assertEqual((self.second.outcome, self.refused.outcome), ("ok", "condition_failed"))
        self.holds()

    def test_unknown_transfer_is_there_or_not(self):
        self.second.outcome, self.second.end, self.second.shown = "unknown", None, {}
        self.holds()
        self.ledger.lines.append(Transaction(0, "increments", [], transfer("four", 8).then, [], start=1))
        self.holds()

    def test_half_a_transfer_is_seen(self):
        self.middle.shown[B] = [str(OPENING), "1.1.2"]
        self.fails("sum")

    def test_two_moments_in_one_reading(self):
        """The sum may be right by chance."""
        self.middle.shown |= {A: [str(OPENING), "1.1.1"], B: [str(OPENING), "1.1.9"]}
        self.fails("order")

    def test_reading_from_before_what_was_acknowledged(self):
        late = copy.deepcopy(self.middle)
        late.start, late.end = 1_000, 1_001
        self.ledger.lines.append(late)
        self.fails("real time")

    def test_lost_transfer(self):
        self.last.shown[self.first.receipt[0]] = [None, None]
        self.fails("lost")

    def test_receipt_that_was_written_over(self):
        """By a transfer that the reading may have seen or not; never by one that came before."""
        key, value = self.first.receipt
        self.second.then[0]["key"] = key
        self.last.shown[key] = [self.second.receipt[1], "1.1.99"]
        self.holds()
        self.last.shown[key] = [value, "1.1.7"]
        self.fails("lost")

    def test_receipt_that_nobody_wrote(self):
        self.last.shown[self.first.receipt[0]] = ["zero", "1.1.7"]
        self.fails("refused")

    def test_refused_transfer_that_happened(self):
        self.last.shown[self.refused.receipt[0]] = [self.refused.receipt[1], "1.1.99"]
        self.fails("refused")
        self.refused.outcome, self.refused.shown = "not_applied", {}
        self.fails("refused")

    def test_receipt_without_its_transfer(self):
        self.second.outcome, self.second.end, self.second.shown = "unknown", None, {}
        self.last.shown |= {B: self.middle.shown[B], C: self.middle.shown[C]}
        self.fails("half")

    def test_refused_for_no_reason(self):
        self.refused.tests = [{"key": A, "value": self.refused.shown[A][0]}]
        self.fails("condition")

    def test_clients_keep_the_sum_and_use_everything(self):
        ledger, clients, rng = Ledger(), bank(4).workers, random.Random(1)
        for _ in range(2_000):
            client = rng.choice(clients)
            asked = client.next_operation("one")
            self.assertIsNone(ledger.ask(asked))
            client.learn(asked)
            for branch in (asked.then, asked.otherwise):
                self.assertEqual(len({operation["key"] for operation in branch}), len(branch))
        ledger.ask(reading(-1, "one", sorted({line.receipt[0] for line in ledger.lines if line.receipt})))
        self.assertEqual([violation.text() for violation in bank_checker.check(ledger.lines)], [])
        self.assertEqual({line.outcome for line in ledger.lines}, {"ok", "condition_failed"})
        self.assertEqual(
            {operation["op"] for line in ledger.lines for operation in line.then}, {"get", "put", "delete", "increment"}
        )
        kept = 4 * (RECEIPTS_KEPT + 1)
        self.assertEqual(len({line.receipt[0] for line in ledger.lines if line.receipt}), kept)
        tests = {name for line in ledger.lines for test in line.tests for name in test}
        self.assertEqual(tests, {"key", "version", "value", "absent"})


class CloseTests(unittest.TestCase):
    def close(self, late):
        """Reads the end while these transfers take effect, each after a reading."""
        ledger, asked = Ledger(), [transfer(str(number), 1) for number in range(250)]
        for line in asked:
            ledger.ask(line)

        def perform(_, line, language):
            odd = ledger.ask(line)
            if late:
                ledger.ask(late.pop())
            return True, odd

        with mock.patch("load.perform", perform):
            readings, problems = bank(0).close(asked, {"one": None, "five": None})
        return readings, problems

    def test_every_receipt_through_every_node_at_one_moment(self):
        for late in ([], [transfer("late", 5)]):
            readings, problems = self.close(late)
            self.assertEqual(problems, [])
            self.assertEqual({line.node for line in readings}, {"one", "five"})
            self.assertEqual(len({line.version for line in readings}), 1)
            found = {key for line in readings for key in line.shown if key not in ACCOUNTS}
            self.assertEqual(len(found), 250)

    def test_accounts_that_never_rest(self):
        self.assertEqual(len(self.close([transfer(f"late {number}", 5) for number in range(100)])[1]), 1)


class AnswerTests(unittest.TestCase):
    def test_answers_that_no_server_should_give(self):
        results = [{"op": "get", "key": key, "status": 200, "value": "1", "version": "1.1.1"} for key in ACCOUNTS]

        def odd(results):
            body = json.dumps({"committed": True, "results": results}).encode()
            return transaction.record_answer(reading(0, "one"), 200, {}, body)

        self.assertIsNone(odd(results))
        self.assertIsNotNone(odd(results[1:]))
        self.assertIsNotNone(odd([results[0] | {"status": 503}, *results[1:]]))
        self.assertIsNotNone(odd([results[0] | {"acks": 1, "required": 2}, *results[1:]]))


class WatcherTests(unittest.TestCase):
    def setUp(self):
        self.watcher = BankWatcher({"one": None}, 1)
        self.watcher.LEAVES = 0
        self.watcher.balances, self.watcher.listed = dict.fromkeys(ACCOUNTS, OPENING), (1, 1, 6)

    def put(self, key, value, version):
        self.watcher.take({"event": "put", "data": json.dumps({"key": key, "value": value, "version": version})})

    def reach(self):
        self.watcher.take({"event": "heartbeat", "id": "x", "data": "{}"})

    def test_whole_transfers_between_ids(self):
        self.put(A, "990", "1.1.7")
        self.put(B, "1010", "1.1.8")
        self.reach()
        self.assertEqual((self.watcher.problems, self.watcher.checked), ([], 1))
        self.assertEqual(self.watcher.await_final(self.watcher.balances, 0), [])
        self.assertEqual(len(self.watcher.await_final({}, 0)), 1)

    def test_half_a_transfer_before_an_id(self):
        self.put(A, "990", "1.1.7")
        self.reach()
        self.assertEqual(len(self.watcher.problems), 1)

    def test_what_came_after_the_last_id_comes_again(self):
        self.put(A, "990", "1.1.7")
        self.watcher.resume()
        self.reach()
        self.assertEqual(self.watcher.problems, [])

    def test_changes_that_the_list_has_already(self):
        self.put(A, "5", "1.1.3")
        self.reach()
        self.assertEqual(self.watcher.problems, [])

    def test_a_connection_reaches_an_id_before_it_is_left(self):
        self.watcher.LEAVES = 1
        self.watcher.resume()
        for number in range(7, 500):
            self.put(A, "1000", f"1.1.{number}")
        self.assertRaises(ConnectionError, self.reach)

    def test_accounts_are_listed_again_after_a_reset(self):
        def answer(_, asked, language):
            asked.shown = {account: [str(TOTAL if account == A else 0), "1.1.9"] for account in ACCOUNTS}
            return True, None

        with mock.patch("load.perform", answer), mock.patch("bank_watcher.Connection"):
            self.watcher.take({"event": "reset", "id": "y", "data": "{}"})
        self.assertEqual((self.watcher.balances[A], self.watcher.balances[B]), (TOTAL, 0))


if __name__ == "__main__":
    unittest.main()
