"""The view's rules against a model of the cluster, with streams that lag, break and reset, and paged listings."""

import collections
import os
import random
import unittest

from kvstore import Change, Entry, Invalid
from kvstore._view_state import _ViewState

TAGS = "xy"
KEYS = sorted(f"{name}{{{tag}}}" for name in "abcd" for tag in TAGS)
FIRST_SEED = int(os.environ.get("TEST_SEED", "0"))


class World:
    """Each tag is a partition. The view must show a state that the partition had, and never an earlier one."""

    def __init__(self, seed, has_late_resets):
        self.has_late_resets = has_late_resets
        self.random, self.view = random.Random(seed), _ViewState(1 << 20)
        self.logs, self.states = {tag: [] for tag in TAGS}, {tag: [{}] for tag in TAGS}
        self.shown, self.position, self.listing = dict.fromkeys(TAGS, 0), None, None
        self.reconnect()

    def ends(self):
        return {tag: len(log) for tag, log in self.logs.items()}

    def stored(self):
        return {key: entry for states in self.states.values() for key, entry in states[-1].items()}

    def write(self):
        tag = self.random.choice(TAGS)
        keys = self.random.sample([key for key in KEYS if tag in key], self.random.randint(1, 3))
        state, number, changes = dict(self.states[tag][-1]), len(self.logs[tag]), []
        for index, key in enumerate(keys):
            kind, version = self.random.choice(["put", "put", "delete", "expire"]), f"1.1.{3 * number + index}"
            value, transaction = (version.encode() if kind == "put" else None), (str(number) if keys[1:] else None)
            changes.append(Change(kind, key, value, version, 1, transaction, key == keys[-1]))
            state.pop(key, None)
            if value:
                state[key] = Entry(key, value, version, 1)
        self.logs[tag].append(changes)
        self.states[tag].append(state)

    def reconnect(self):
        self.view.disconnected()
        assert not self.view.is_current
        self.wire, self.goal = collections.deque(), self.ends()
        if self.position is None:
            self.reset()
        else:
            self.sent = dict(self.position)

    def reset(self):
        self.sent = self.ends()
        if self.has_late_resets:
            # A change from after the gap precedes the reset, which may never arrive. The view must still converge.
            self.write()
            self.send()
        self.wire.append(("reset", dict(self.sent)))

    def send(self):
        tag = self.random.choice(TAGS)
        if self.sent[tag] < len(self.logs[tag]):
            self.wire.extend(self.logs[tag][self.sent[tag]])
            self.sent[tag] += 1

    def beat(self):
        self.wire.append(("behind" if any(self.sent[t] < self.goal[t] for t in TAGS) else "current", dict(self.sent)))

    def receive(self):
        match self.wire.popleft() if self.wire else None:
            case Change() as change:
                self.view.change(change)
            case "reset", position:
                self.position = position
                self.view.reset()
            case kind, position:
                self.position = position
                self.view.heartbeat(kind == "behind")
                assert kind == "current" or not self.view.is_current

    def list(self):
        """Delivers the page that an earlier call has read, and reads the next."""
        if self.listing is not None:
            self.view.page(self.listing, self.page)
        elif self.view.needs_reconnect:
            self.reconnect()
        if self.listing is not self.view.listing:
            self.listing, self.unread = self.view.listing, KEYS
        if self.listing is not None:
            keys, self.unread = self.unread[:3], self.unread[3:]
            self.page = [entry for key, entry in self.stored().items() if key in keys] if keys else None

    def step(self, weights):
        view = self.view
        before, revision = (dict(view.published.entries), view.is_current), view.revision
        actions = [self.write, self.reconnect, self.reset, self.send, self.beat, self.receive, self.list]
        self.random.choices(actions, weights)[0]()
        assert (view.revision > revision) == (before != (view.published.entries, view.is_current)), "wrong revision"
        for tag in TAGS if view.revision > revision and not self.has_late_resets else ():
            part = {key: entry for key, entry in view.published.entries.items() if tag in key}
            assert part in self.states[tag][self.shown[tag] :], "the view is torn or has gone backwards"
            self.shown[tag] = self.states[tag].index(part, self.shown[tag])


def loaded(max_bytes):
    view = _ViewState(max_bytes)
    view.reset()
    view.page(view.listing, None)
    view.disconnected()
    view.heartbeat(False)
    return view


class ViewRuleTests(unittest.TestCase):
    def test_generated_histories(self):
        for seed in range(FIRST_SEED, FIRST_SEED + 150):
            with self.subTest(seed=seed):
                world = World(seed, has_late_resets=seed % 3 == 0)
                weights = [world.random.uniform(0.3, 1) * most for most in (10, 2, 0.5, 20, 8, 50, 10)]
                for _ in range(600):
                    world.step(weights)
                world.reconnect()
                for _ in range(20_000):
                    if world.view.is_current and not world.wire and world.sent == world.ends():
                        break
                    world.step([0, 0, 0, 3, 1, 8, 1])
                self.assertEqual((world.view.published.entries, world.view.is_current), (world.stored(), True))

    def test_a_fork_within_a_transaction_gives_the_child_all_of_it(self):
        view = loaded(1000)
        view.change(Change("put", "a", b"", "1.1.1"))
        view.published.updates = {"b": Entry("b", b"", "1.1.2", None), "a": None}
        child = view.forked()
        self.assertEqual((list(child.published.entries), child.is_current), (["b"], False))

    def test_a_transaction_beyond_the_limit_is_not_applied_in_part(self):
        view = loaded(400)
        view.change(Change("put", "a", b"", "1.1.1", None, "1", False))
        self.assertRaisesRegex(Invalid, "max_bytes", view.change, Change("put", "b", b"", "1.1.2", None, "1"))
        self.assertEqual(view.published.entries, {})

    def test_deleted_keys_free_their_space_and_restart_a_stalled_listing(self):
        view = loaded(1000)
        view.reset()
        stalled = view.listing
        for number in range(50):
            view.change(Change("put", str(number), b"", f"1.1.{2 * number}"))
            view.change(Change("delete", str(number), None, f"1.1.{2 * number + 1}"))
        self.assertNotIn(view.listing, (stalled, None))

    def test_a_skipped_change_causes_a_listing_but_a_repeat_does_not(self):
        put, delete = Change("put", "{x}a", b"", "1.1.2"), Change("delete", "{x}a", None, "1.1.3")
        for skipped in ([], [Change("put", "{x}b", b"", "1.1.1")]):
            view = loaded(1000)
            for changes in ([put, delete], [*skipped, put, delete]):
                view.disconnected()
                for change in changes:
                    view.change(change)
            view.heartbeat(False)
            self.assertEqual((view.is_current, view.listing is None), (not skipped, not skipped))

    def test_versions_may_start_again_after_a_reset(self):
        view = loaded(1000)
        view.change(Change("put", "a", b"old", "9.1.1"))
        view.reset()
        view.page(view.listing, None)
        view.disconnected()
        view.change(Change("put", "a", b"new", "1.1.1"))
        view.heartbeat(True)
        self.assertEqual(view.published.entries["a"].value, b"old")
        view.heartbeat(False)
        self.assertEqual(view.published.entries["a"].value, b"new")
