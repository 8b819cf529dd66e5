#!/usr/bin/env python3
"""group_commit.py with two group commits in flight, the second computed on top of the first one's writes.

The second compares what it read from the first like any other record. It then fails if the first fails, and expects the
first one's versions, so that a later leader cannot keep it while discarding the first.

    overlapping_commits.py SEEDS [FIRST] [BREAK=RULE]

    inherited  the second does not compare what it read from the first, but responds only if the first succeeds
"""

import sys

import seeds
from blind_writes import BlindWrites
from group_commit import Group, GroupCommit
from history import NEVER


class SecondGroup(Group):
    def __init__(self, store, stamp, broken, first):
        super().__init__(store | {key: (None, value) for key, value in first.writes.items()}, stamp, broken)
        self.first = first

    def get(self, key):
        if key in self.first.writes and "inherited" in self.broken:
            return self.peek(key)
        return super().get(key)


class OverlappingCommits(BlindWrites, GroupCommit):
    rules = ("inherited",)

    def lead(self, node):
        node.second = None
        super().lead(node)

    def advance_executor(self, node):
        if node.second and node.committing[0].returned != NEVER:
            call, batches, group = node.committing
            if call.result:
                self.respond(group)
            else:
                node.batches = batches + node.batches
                self.counts["failed first commits"] += 1
                if "inherited" in self.broken:
                    node.batches += node.second[1]
                    node.second[2].responses = []
            node.committing, node.second = node.second, None
        if not node.second:
            super().advance_executor(node)
        if node.committing and not node.second and node.batches:
            node.second = self.commit(node, SecondGroup(node.store, self.new_value(), self.broken, node.committing[2]))
            self.counts["overlapping commits"] += 1


if __name__ == "__main__":
    sys.exit(seeds.main(OverlappingCommits, sys.argv[1:]))
