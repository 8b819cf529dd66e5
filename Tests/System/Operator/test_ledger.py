"""The rules must reject each kind of loss that no accepted plan has named."""

import unittest

from ledger import Acceptance, Ledger, Write

RECENT, OLD = Write("k", "a", 1, 2), Write("k", "a", 1, 2, is_old=True)


def plan(at, incomplete=(0,), lost=()):
    return Acceptance(at, at + 1, frozenset(incomplete), frozenset(lost))


def violations(writes, plans, stored=None, has_backup=False):
    ledger = Ledger()
    ledger.writes, ledger.acceptances = writes, plans
    return ledger.violations(stored or {}, lambda key: 0, has_backup)


class LedgerTests(unittest.TestCase):
    def test_a_recent_write_needs_a_later_plan_for_its_partition(self):
        self.assertEqual(violations([RECENT], [], {"k": "a"}), [])
        self.assertEqual(violations([RECENT], [plan(5)]), [])
        for plans in ([], [plan(-5)], [plan(5, incomplete=[1])]):
            self.assertIn("a recent write is missing", violations([RECENT], plans)[0])
        self.assertEqual(len(violations([RECENT], [], {"k": "other"})), 1)

    def test_an_old_write_needs_a_lost_partition_and_no_backup(self):
        self.assertEqual(violations([OLD], [plan(5, lost=[0])]), [])
        self.assertIn("an old write is missing", violations([OLD], [plan(5)])[0])
        self.assertEqual(len(violations([OLD], [plan(5, lost=[0])], has_backup=True)), 1)

    def test_a_key_is_created_twice_only_across_a_recovery(self):
        writes = [RECENT, Write("k", "b", 1, 8)]
        self.assertEqual(violations(writes, [plan(5)], {"k": "b"}), [])
        self.assertIn("two clusters", violations(writes, [plan(20)], {"k": "b"})[0])
