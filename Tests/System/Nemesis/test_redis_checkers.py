"""The Redis checkers accept legal histories and name each kind of violation."""

import unittest

from redis_checker import check_additions, check_bank, check_counter, check_lock, check_pipelines
from redis_history import ACKNOWLEDGED, REJECTED, UNCERTAIN, Call
from redis_queue_checker import check_queue


def call(kind, start, argument=None, result=None, outcome=ACKNOWLEDGED, seconds=0.5):
    return Call(kind, start, start + seconds, argument, result, outcome)


class CheckerTests(unittest.TestCase):
    def expect(self, violations, *kinds):
        self.assertEqual({text.partition(":")[0] for text in violations}, set(kinds))


class AdditionTests(CheckerTests):
    def check(self, stored):
        outcomes = {"a": ACKNOWLEDGED, "u": UNCERTAIN, "r": REJECTED}
        return check_additions([call("add", 1, name, outcome=outcome) for name, outcome in outcomes.items()], stored)

    def test_an_uncertain_addition_may_be_missing(self):
        self.expect(self.check("a"))
        self.expect(self.check("ua"))

    def test_violations(self):
        self.expect(self.check("u"), "lost")
        self.expect(self.check("auu"), "duplicate")
        self.expect(self.check("ar"), "rejected but applied")
        self.expect(self.check("az"), "invented")


class CounterTests(CheckerTests):
    def test_concurrent_increments_may_return_in_any_order(self):
        self.expect(check_counter([call("incr", 1, result=2), call("incr", 1.1, result=1), call("get", 2, result=2)]))

    def test_an_uncertain_increment_applies_late_or_never_but_not_twice(self):
        history = [call("incr", 1, outcome=UNCERTAIN), call("get", 2, result=0)]
        for count, kinds in ((0, ()), (1, ()), (2, ("excess",))):
            self.expect(check_counter([*history, call("get", 3, result=count)]), *kinds)

    def test_a_rejected_increment_must_not_apply(self):
        self.expect(check_counter([call("incr", 1, outcome=REJECTED), call("get", 2, result=1)]), "excess")

    def test_equal_replies(self):
        self.expect(check_counter([call("incr", 1, result=1), call("incr", 1.1, result=1)]), "duplicate")

    def test_a_lost_increment(self):
        self.expect(check_counter([call("incr", 1, result=1), call("get", 2, result=0)]), "lost")


class PipelineTests(CheckerTests):
    def check(self, outcomes, values, start=2):
        steps = [call("step", 1, (7, index), 1, outcome) for index, outcome in enumerate(outcomes)]
        return check_pipelines([*steps, call("look", start, 7, values)])

    def test_a_prefix_is_legal_while_the_outcome_is_open(self):
        self.expect(self.check([ACKNOWLEDGED] * 2, [1, 0], start=1.1))
        self.expect(self.check([UNCERTAIN] * 2, [1, 0]))
        self.expect(self.check([REJECTED, ACKNOWLEDGED], [0, 1]))

    def test_a_later_step_without_an_earlier_one(self):
        self.expect(self.check([ACKNOWLEDGED] * 2, [0, 1], start=1.1), "reordered")
        self.expect(self.check([UNCERTAIN] * 2, [0, 1]), "reordered")

    def test_a_lost_step(self):
        self.expect(self.check([ACKNOWLEDGED] * 2, [1, 0]), "lost")

    def test_a_repeated_step(self):
        self.expect(self.check([UNCERTAIN] * 2, [2, 1]), "duplicate")
        self.expect(check_pipelines([call("step", 1, (7, 0), 2)]), "duplicate")

    def test_a_rejected_step_must_not_apply(self):
        self.expect(self.check([ACKNOWLEDGED, REJECTED], [1, 1]), "rejected but applied")


class BankTests(CheckerTests):
    def check(self, ledger, *calls, outcome=ACKNOWLEDGED):
        return check_bank([call("transfer", 1, ("a", 0, 1, 3), (1, [7, 13]), outcome), *calls], [10, 10], ledger)

    def test_legal_histories(self):
        self.expect(self.check(["a"], call("audit", 1.1, result=(0, [10, 10])), call("audit", 2, result=(1, [7, 13]))))
        self.expect(self.check(["a"], outcome=UNCERTAIN))
        self.expect(self.check([], outcome=UNCERTAIN))

    def test_half_a_transfer(self):
        self.expect(self.check(["a"], call("audit", 2, result=(1, [7, 10]))), "wrong sum")

    def test_a_conflict_that_watch_missed(self):
        self.expect(self.check(["a", "b"], call("transfer", 1.1, ("b", 0, 1, 1), (2, [9, 11]))), "wrong balances")

    def test_a_stale_audit(self):
        self.expect(self.check(["a"], call("audit", 2, result=(0, [10, 10]))), "stale")

    def test_wrong_ledgers(self):
        self.expect(self.check([]), "lost", "wrong balances")
        self.expect(self.check(["a", "a"], outcome=UNCERTAIN), "duplicate")
        self.expect(self.check(["a"], outcome=REJECTED), "rejected but applied")
        self.expect(self.check(["a", "z"]), "invented")


class LockTests(CheckerTests):
    def check(self, *calls):
        return check_lock([call("acquire", 1, "a", True), *calls], lease=10)

    def test_the_lock_is_free_after_a_release_or_expiry(self):
        self.expect(self.check(call("acquire", 2, "b", False), call("acquire", 11, "c", True)))
        self.expect(self.check(call("release", 2, "a", outcome=UNCERTAIN), call("acquire", 3, "b", True)))
        self.expect(self.check(call("release", 2, "a", outcome=UNCERTAIN), call("release", 3, "a", False)))
        self.expect(self.check(call("release", 11, "a", False)))

    def test_two_holders(self):
        self.expect(self.check(call("acquire", 2, "b", True), call("release", 3, "a", True)), "overlap")
        self.expect(self.check(call("release", 2, "a", outcome=REJECTED), call("acquire", 3, "b", True)), "overlap")

    def test_a_lock_that_vanishes(self):
        self.expect(self.check(call("release", 2, "a", False)), "lost")


class QueueTests(CheckerTests):
    def check(self, *calls, remaining="", moved=""):
        return check_queue([call("push", 1, "a"), call("push", 2, "b"), *calls], list(remaining), list(moved))

    def test_legal_histories(self):
        self.expect(self.check(call("pop", 1.1), remaining="ab"))
        self.expect(self.check(call("pop", 3, result="a"), call("move", 4, result="b"), call("pop", 5), moved="b"))
        self.expect(self.check(call("pop", 3, result="b"), call("pop", 3.1, result="a")))

    def test_uncertain_calls_may_apply(self):
        self.expect(self.check(call("pop", 3, outcome=UNCERTAIN), call("pop", 4, result="b")))
        self.expect(self.check(call("move", 3, outcome=UNCERTAIN), remaining="b", moved="a"))
        for remaining in ("ab", "cab", "abc"):
            self.expect(self.check(call("push", 0, "c", outcome=UNCERTAIN), remaining=remaining))

    def test_lost_elements(self):
        self.expect(self.check(remaining="b"), "lost")
        self.expect(self.check(call("pop", 3, outcome=UNCERTAIN)), "lost")
        self.expect(self.check(call("pop", 3, outcome=REJECTED), remaining="b"), "lost")
        self.expect(self.check(call("move", 3, outcome=UNCERTAIN), remaining="b"), "lost")
        self.expect(self.check(call("move", 3, result="a"), remaining="ab"), "lost")

    def test_a_later_uncertain_pop_does_not_excuse_a_loss(self):
        self.expect(self.check(call("pop", 3, result="b"), call("pop", 4, outcome=UNCERTAIN)), "lost")

    def test_duplicates(self):
        self.expect(self.check(call("pop", 3, result="a"), remaining="ab"), "duplicate")
        moves = call("move", 3, result="a"), call("move", 4, result="a")
        self.expect(self.check(*moves, remaining="b", moved="a"), "duplicate")

    def test_invented_elements(self):
        self.expect(self.check(remaining="abz"), "invented")
        self.expect(self.check(call("pop", 0, result="a"), remaining="b"), "invented")

    def test_rejected_calls_must_not_apply(self):
        self.expect(self.check(call("push", 3, "c", outcome=REJECTED), remaining="abc"), "rejected but applied")
        self.expect(self.check(call("move", 3, outcome=REJECTED), remaining="b", moved="a"), "rejected but applied")

    def test_wrong_order(self):
        self.expect(self.check(call("pop", 3, result="b"), call("pop", 4, result="a")), "reordered")
        self.expect(self.check(call("pop", 3, result="b"), remaining="a"), "reordered")
        self.expect(self.check(remaining="ba"), "reordered")
        self.expect(self.check(call("move", 3, result="a"), call("move", 3.1, result="b"), moved="ba"), "reordered")

    def test_a_timeout_on_a_queue_with_elements(self):
        self.expect(self.check(call("pop", 3), remaining="ab"), "stale")
