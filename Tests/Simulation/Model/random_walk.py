"""The base of models that check invariants after atomic steps, instead of checking a history of client calls."""

import collections
import random


class InvariantError(Exception):
    pass


class RandomWalk:
    steps = 200

    def __init__(self, seed, broken=()):
        self.random = random.Random(seed)
        self.broken = frozenset(broken)
        self.history = []
        self.counts = collections.Counter()
        self.actions = {}  # Method -> relative frequency.

    def follows(self, rule):
        return rule not in self.broken

    def some(self, items, probability=0.7):
        return [item for item in items if self.random.random() < probability]

    def require(self, condition, violation):
        if not condition:
            raise InvariantError(violation)

    def play(self):
        try:
            for action in self.random.choices(list(self.actions), list(self.actions.values()), k=self.steps):
                action()
        except InvariantError as violation:
            self.history.append(f"VIOLATION: {violation}")
            return False
        return True

    def figures(self):
        return self.counts
