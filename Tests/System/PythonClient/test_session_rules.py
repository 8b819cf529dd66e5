"""The session's rules against a model of the server, with lost, late and failed requests and a competing writer."""

import collections
import itertools
import os
import random
import unittest

from kvstore import Invalid, NotApplied, OutcomeUnknown
from kvstore._session_state import _Reply, _SessionState

TTL, KEYS = 9.0, "abcd"
FIRST_SEED = int(os.environ.get("TEST_SEED", "0"))
Record = collections.namedtuple("Record", "value receipt expires_at version")


class Server:
    def __init__(self):
        self.records, self.numbers = {}, itertools.count()

    def get(self, key, now):
        return record if (record := self.records.get(key)) and record.expires_at > now else None

    def write(self, key, value, now):
        version = str(next(self.numbers))
        self.records[key] = Record(value, f"{value.hex()} {version}", now + TTL, version)
        return _Reply("done", self.records[key].receipt, version)

    def apply(self, step, now):
        if step.operation == "put":
            version = record.version if (record := self.get(step.key, now)) else "absent"
            if version != step.if_version:
                return _Reply("conflict", version=version)
            return self.write(step.key, step.value, now)
        if (record := self.get(step.key, now)) is None:
            return _Reply("gone")
        if record.receipt != step.receipt:
            is_similar = step.receipt.split()[0] == record.value.hex()
            return _Reply("outdated", record.receipt) if is_similar else _Reply("replaced")
        if step.operation == "renew":
            return self.write(step.key, record.value, now)
        del self.records[step.key]
        return _Reply("done")


class World:
    def __init__(self, seed, seen):
        self.random, self.seen, self.now = random.Random(seed), seen, 0.0
        self.state, self.server = _SessionState(TTL), Server()
        self.flights, self.late, self.confirmed, self.disturbed, self.lost = [], [], {}, set(), {}
        self.conflicts, self.acknowledged, self.renewed = {}, {}, {}

    def send(self, steps):
        for step in steps:
            busy = [other.key for other, _ in self.flights if other.operation != "renew"]
            assert step.key not in busy, "two writes of a key race"
            assert step.operation != "renew" or step.key in self.confirmed.keys() - self.lost, "renewed, but not held"
            fate = self.random.choices(["ok", "rejected", "unanswered", "late"], [5, 1, 1, 1])[0]
            reply = self.apply(step) if fate in ("ok", "unanswered") else NotApplied("")
            if fate == "late":
                self.late.append(step)
            if step.operation == "put" and getattr(reply, "kind", "") == "done":
                (self.disturbed.discard if fate == "ok" else self.disturbed.add)(step.key)
            self.flights.append((step, reply if fate in ("ok", "rejected") else OutcomeUnknown("")))

    def apply(self, step):
        reply = self.server.apply(step, self.now)
        if reply.kind == "done" and step.operation != "delete":
            self.renewed[step.key] = max(step.sent_at, self.renewed.get(step.key, 0))
        return reply

    def apply_late(self, step):
        before, last = self.server.get(step.key, self.now), self.acknowledged.get(step.key)
        if self.apply(step).kind == "done" and step.operation == "put":
            self.seen["late put"] += 1
            self.disturbed.add(step.key)
            is_overtaken = last and before and before.value == last.value and last.sent_at > step.sent_at
            assert not is_overtaken, "a late put replaced a later one"

    def respond(self):
        step, reply = self.flights.pop(self.random.randrange(len(self.flights)))
        is_busy = any(other.key == step.key and other.operation != "renew" for other, _ in self.flights)
        is_latest = not is_busy and step.receipt == getattr(self.state._written.get(step.key), "receipt", None)
        self.state.finish(step, reply, self.now)
        kind = getattr(reply, "kind", "error")
        self.seen[step.operation, kind] += 1
        if kind == "conflict":
            self.conflicts[step.key] = reply.version
        elif kind == "done" and step.operation == "put":
            self.lost.pop(step.key, None)
            self.conflicts.pop(step.key, None)
            self.confirmed[step.key], self.acknowledged[step.key] = step.sent_at, step
        elif kind == "done" and step.operation == "renew" and step.key in self.confirmed:
            self.confirmed[step.key] = max(self.confirmed[step.key], step.sent_at)
        elif kind in ("gone", "replaced") and is_latest:
            assert step.key not in self.state.held(self.now), "a loss is not reported"

    def step(self):
        key, draw = self.random.choice(KEYS), self.random.random()
        if draw < 0.3:
            self.now += self.random.expovariate(1)
        elif draw < 0.38:
            self.send(self.state.puts({key: self.random.randbytes(8)}, self.now, self.conflicts))
        elif draw < 0.4:
            self.send(self.state.deletes([key], self.now))
            self.state.forget(key)
            self.confirmed.pop(key, None)
            self.lost.pop(key, None)
        elif draw < 0.42:
            self.disturbed.add(key)
            self.server.write(key, b"rival", self.now - self.random.choice([0, TTL]))
        elif draw < 0.5 and self.late:
            self.apply_late(self.late.pop(0))
        elif self.flights:
            self.respond()
        self.check()
        self.send(self.state.renewals(self.now))
        assert self.state.next_renewal(self.now) > self.now, "the renewer would spin"

    def check(self):
        lost, held = self.state.lost(self.now), self.state.held(self.now)
        assert self.lost.items() <= lost.items(), "a loss was withdrawn"
        assert sorted([*lost, *held]) == sorted(self.confirmed), "a key is neither held nor lost"
        for key in lost.keys() - self.lost:
            self.seen[lost[key]] += 1
            is_overdue = self.now >= self.confirmed[key] + TTL
            assert is_overdue if lost[key] == "unconfirmed" else key in self.disturbed, "a loss has no cause"
        for key in held:
            assert self.now < self.renewed[key] + TTL, "held beyond the TTL"
            assert key in self.disturbed or self.server.get(key, self.now), "a held key has expired"
        self.lost = lost

    def leave(self):
        keys = self.state.close(self.now)
        for _ in range(100):
            self.send(self.state.deletes(keys, self.now))
            while self.flights:
                self.respond()
            assert not self.state.held(self.now), "held after the end"
        assert not self.state.remaining(KEYS)
        assert not any(self.server.get(key, self.now) for key in self.confirmed.keys() - self.disturbed), "a key stays"


def holding(*keys):
    state = _SessionState(TTL)
    for now, key in enumerate(keys):
        state.finish(*state.puts({key: b""}, now), _Reply("done", "first"), now)
    return state


class SessionRuleTests(unittest.TestCase):
    def test_generated_histories(self):
        seen = collections.Counter()
        for seed in range(FIRST_SEED, FIRST_SEED + 150):
            with self.subTest(seed=seed):
                world = World(seed, seen)
                for _ in range(300):
                    world.step()
                world.leave()
        for case in ("gone", "replaced", "unconfirmed", ("renew", "outdated"), ("delete", "outdated"), "late put"):
            self.assertIn(case, seen)

    def test_a_receipt_is_adopted_only_while_a_renewal_with_the_old_one_is_in_doubt(self):
        unknown, replaced = OutcomeUnknown(""), {"a": "replaced"}
        for replies, lost in (
            ([NotApplied("")], replaced),
            ([unknown, NotApplied("")], {}),
            ([unknown, _Reply("done", "first")], {}),
            ([unknown, _Reply("done", "second")], replaced),
            ([unknown, _Reply("outdated", "second")], replaced),
        ):
            state, now = holding("a"), 0
            for reply in [*replies, _Reply("outdated", "third")]:
                now = state.next_renewal(now)
                state.finish(*state.renewals(now), reply, now)
            self.assertEqual(state.lost(now), lost, replies)

    def test_keys_are_renewed_together_and_failed_ones_sooner(self):
        state = holding("a", "b")
        self.assertEqual(state.renewals(2.9), [])
        for step, reply in zip(state.renewals(3), [NotApplied(""), _Reply("done", "second")], strict=True):
            state.finish(step, reply, 3)
        (retry,) = state.renewals(3.5)
        state.finish(retry, NotApplied(""), 6)
        self.assertEqual([step.key for step in [retry, *state.renewals(6)]], ["a", "b", "a"])

    def test_renewals_that_exceed_their_timeout_keep_the_key(self):
        """The response is late, or the write is so slow that the server reports an unknown outcome for each."""
        for is_unknown in (False, True):
            state, stored, flights = holding("a"), "first", {}
            for tick in range(10, 600):
                if tick in flights:
                    state.finish(*flights[tick], tick / 10)
                for step in state.renewals(tick / 10):
                    if step.receipt != stored:
                        state.finish(step, _Reply("outdated", stored), tick / 10)
                        continue
                    stored = str(tick)
                    flights[tick + 25] = (step, OutcomeUnknown("") if is_unknown else _Reply("done", stored))
            self.assertEqual((state.held(60), state.lost(60)), (["a"], {}))

    def test_a_late_confirmation_does_not_hide_a_loss(self):
        state = holding("a")
        state.finish(*state.renewals(3), _Reply("done", "second"), TTL)
        self.assertEqual(state.lost(TTL), {"a": "unconfirmed"})

    def test_puts_in_flight_count_against_the_limit(self):
        state = holding("a")
        state.puts(dict.fromkeys(map(str, range(999)), b""), 0)
        self.assertRaisesRegex(Invalid, "at most 1000", state.puts, {"b": b""}, 0)
        self.assertEqual(len(state.puts({"a": b""}, 0)), 1)
