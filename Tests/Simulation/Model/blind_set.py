#!/usr/bin/env python3
"""group_commit.py with a SET that compares the old value only if that has pages to reclaim.

There are two Redis keys. SET and GETSET write the first, pushes go to the second, and a swap stands for RENAME: it
gives a list another key and keeps its page. A stale replica may make SET leak a page, but never change a reply.

    blind_set.py SEEDS [FIRST] [BREAK=RULE]

    reclaim  SET deletes the page of a list whose head it has not compared
    reply    GETSET returns the old value without comparing it
"""

import sys

import seeds
from blind_writes import BlindWrites
from group_commit import Group, GroupCommit

MIX = ["set", "set", "getset", "push", "push", "swap", "swap", "read"]


def apply(request, second, first):
    """A value is a tuple of items, of which () is an absent key, or a number, which stands for a string."""
    if request.kind in ("set", "getset"):
        return (first if request.kind == "getset" else "OK"), second, request.value
    if request.kind == "push":
        items = (*second, request.value) if isinstance(second, tuple) else (request.value,)
        return len(items), items, first
    if request.kind == "swap":
        return "OK", first, second
    return (first, second), second, first


class SetGroup(Group):
    """A head is a number or the key of a page. The second head is "head" and the first "count", as in the base."""

    def __init__(self, store, stamp, broken):
        super().__init__(store, stamp, broken)
        self.pages = 0

    def head(self, key, read):
        head = read(key)
        return head if head is not None else {"head": (), "count": 0}[key]

    def value(self, head):
        return (self.get(head) or "corrupt") if isinstance(head, str) else head

    def replace(self, key, old, new):
        if isinstance(old, str):
            self.writes[old] = None
        self.writes[key] = new

    def run_request(self, request):
        if request.kind == "set":
            old = self.peek("count")
            if isinstance(old, str) and "reclaim" not in self.broken:
                self.get("count")
            self.replace("count", old, request.value)
            return "OK", True
        if request.kind == "getset":
            old = self.head("count", self.peek if "reply" in self.broken else self.get)
            result = self.value(old)
            self.replace("count", old, request.value)
            return result, True
        second = self.head("head", self.get)
        if request.kind == "push":
            result, items, _ = apply(request, self.value(second), None)
            self.pages += 1
            page = f"page {self.stamp}.{self.pages}"
            self.replace("head", second, page)
            self.writes[page] = items
            return result, True
        first = self.head("count", self.get)
        if request.kind == "swap":
            self.writes.update(head=first, count=second)
            return "OK", True
        return (self.value(first), self.value(second)), False


class BlindSet(BlindWrites, GroupCommit):
    rules = ("reclaim", "reply")
    make_group = SetGroup
    apply = staticmethod(apply)

    def __init__(self, seed, broken=()):
        super().__init__(seed, broken)
        self.mix = MIX

    def start(self, node, kind, keys, argument):
        """A move has to copy the new pages too."""
        self.keys += [key for key in keys if key not in self.keys]
        self.counts["uncompared SETs"] += "count" in keys and "count" not in dict(argument[0])
        super().start(node, kind, keys, argument)


if __name__ == "__main__":
    sys.exit(seeds.main(BlindSet, sys.argv[1:]))
