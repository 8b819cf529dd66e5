"""Seeded edits over a slow link, with a second writer. KV_TEST_CONSOLE_SEEDS sets the number of seeds."""

import os
import random

from page import key_view

STEPS = 25


class Session:
    """`model` maps each key to its value and its exact expiry."""

    def __init__(self, page, seed):
        self.page, self.random, self.model, self.count = page, random.Random(seed), {}, 0
        self.prefix = f"{page.prefix}{seed}/"
        self.keys = [self.prefix + name for name in ("a", "/b", "c d")]

    def new_value(self):
        self.count += 1
        return f"välue {self.count}\n"

    def stored(self):
        entries = self.page.fetch(f"/keys?values=true&prefix={self.prefix}")["keys"]
        return {entry["key"]: (entry["value"], entry.get("expires_at")) for entry in entries}

    def set(self, key, record):
        self.model = {name: each for name, each in (self.model | {key: record}).items() if each}

    def interfere(self, key):
        """Sometimes changes the value or only the expiry, or deletes the key. Returns whether it did."""
        if self.random.random() > 0.35:
            return False
        old, kind = self.model.get(key), self.random.choice(("value", "expiry", "delete"))
        if old and kind == "delete":
            self.page.fetch("/kv/" + key_view(key)[6:], "DELETE")
        else:
            self.page.put(key, old[0] if old and kind == "expiry" else self.new_value(), ttl=5000 + self.count)
        self.set(key, self.stored().get(key))
        return True

    def edit(self, key):
        page, opened = self.page, self.model.get(key)
        if opened:
            page.click("#edit")
        value, expiry = self.new_value(), self.random.choice(("unchanged", "unchanged", "after"))
        page.fill("value", value)
        if expiry == "after":
            page.choose("expiry", "after")
        has_conflict = self.interfere(key)
        before = self.model.get(key)
        page.click("#save")
        if has_conflict:
            page.wait("document.querySelector('.conflict') && !document.querySelector('fieldset:disabled')")
            assert self.stored() == self.model
            if self.random.random() < 0.3:
                page.click("#take")
                return page.wait("!document.querySelector('.conflict')")
            page.click("#overwrite")
        page.wait("document.getElementById('undo')")
        expires_at = (before or opened or (None, None))[1]
        if expiry == "after":
            assert self.stored()[key][1] not in (None, expires_at)
            expires_at = self.stored()[key][1]
        self.set(key, (value, expires_at))
        return self.undo(key, before)

    def delete(self, key):
        before, has_conflict = self.model[key], self.interfere(key)
        self.page.click("#delete")
        self.page.answer_dialog("#dialog-confirm")
        if has_conflict:
            return self.page.see("main", "Not deleted")
        self.page.see("#done", "Deleted")
        self.set(key, None)
        return self.undo(key, before)

    def undo(self, key, before):
        assert self.stored() == self.model
        if self.random.random() < 0.4:
            return
        has_changed = self.interfere(key)
        self.page.click("#undo")
        self.page.see("#done", "Not undone" if has_changed else "Undone")
        if not has_changed:
            self.set(key, before)

    def copy(self, key):
        action, target = self.random.choice(("copy", "rename")), self.random.choice(self.keys)
        self.page.click(f"#{action}")
        self.page.fill("target", target)
        has_changed = self.interfere(key)
        self.page.click("#target-submit")
        if has_changed or target in self.model:
            return self.page.see("#done", "changed this key" if has_changed else "already exists")
        self.set(target, self.model[key])
        if action == "copy":
            return self.page.see("#done", "Copied")
        self.set(key, None)
        return self.page.see("main h1", target)

    def step(self):
        key = self.random.choice(self.keys)
        self.page.go("#/events")
        self.page.go(key_view(key))
        self.page.wait("document.querySelector('#edit, #value')")
        self.random.choice((self.edit, self.edit, self.delete, self.copy) if key in self.model else (self.edit,))(key)
        assert self.stored() == self.model, (self.stored(), self.model)


def test_edits_agree_with_a_model(page):
    page.open()
    first = int(os.environ.get("TEST_SEED", "1"))
    with page.slow_link(30):
        for seed in range(first, first + int(os.environ.get("KV_TEST_CONSOLE_SEEDS", "1"))):
            print(f"seed {seed}")
            session = Session(page, seed)
            for _ in range(STEPS):
                session.step()
