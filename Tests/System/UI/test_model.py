"""Seeded edits over a slow link, in the tree, with a second writer and a node that fails.

KV_TEST_CONSOLE_SEEDS sets the number of seeds."""

import os
import random
import tempfile

from harness.cluster import Cluster
from page import Page, key_view, row

STEPS = 25


class Session:
    """`model` maps each key to its value and its exact expiry."""

    def __init__(self, page, seed):
        self.page, self.random, self.model, self.count = page, random.Random(seed), {}, 0
        self.prefix = f"{page.prefix}{seed}/"
        self.keys = [self.prefix + name for name in ("a", "/b", "c d", "e/f")]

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
        if has_conflict:
            page.see(".answer", "just now")
            assert page.browser.run("document.getElementById('value').value") == value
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
        self.page.click("#delete")
        before, has_conflict = self.model[key], self.interfere(key)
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

    def watch(self, key):
        """The second writer changes the open key and its neighbours. The tree and the value follow."""
        page, directory = self.page, key[: key.rindex("/") + 1]
        page.browser.until(lambda: page.selected() == key[len(directory) :])
        for name in self.keys * 2:
            self.interfere(name)
        names = [name[len(directory) :] for name in self.model if name.startswith(directory)]
        below = {"".join(name.partition("/")[:2]) for name in names}
        indent = " " * directory[len(self.prefix) :].count("/")
        wanted = [indent + name for name in sorted(below)]
        page.browser.until(lambda: [name for name in page.rows() if name.startswith(" ") == bool(indent)] == wanted)
        if key in self.model:
            page.browser.until(lambda: page.texts(".value") == [self.model[key][0]])
        else:
            page.see(".sentence", "This key does not exist.")
        assert page.selected() == key[len(directory) :]

    def delete_ticked(self, _):
        """Deletes every key at the top of the tree."""
        page, before = self.page, dict(self.model)
        ticked = [key for key in self.model if "/" not in key[len(self.prefix) :]]
        if not ticked:
            return
        for key in ticked:
            page.click(row(key) + " input")
        page.click("#delete-selected")
        page.see("#dialog-title", f"Delete {len(ticked)} key")
        deleted = [key for key in ticked if not self.interfere(key)]
        page.answer_dialog("#dialog-confirm")
        page.see("#deleted", f"Deleted {len(deleted)} key")
        for key in deleted:
            self.set(key, None)
        assert self.stored() == self.model
        if deleted:
            restored = [key for key in deleted if not self.interfere(key)]
            page.click("#undo-selected")
            page.see("#deleted", f"Restored {len(restored)} key")
            for key in restored:
                self.set(key, before[key])

    def open(self, key):
        """Clicks through the tree to a key that exists, and otherwise opens its address."""
        page = self.page
        page.go("#/events")
        page.go("#/keys/" + self.prefix)
        if key in self.model:
            if "/" in key[len(self.prefix) :]:
                page.click(row(key[: key.rindex("/") + 1]))
            page.click(row(key))
        else:
            page.go(key_view(key))
        page.wait("document.querySelector('#edit, #value')")

    def fail_leader(self, key):
        """Kills the leader of the open key while the console waits for changes."""
        cluster = self.page.cluster
        leader = self.page.fetch("/map?key=" + key_view(key)[6:])["leader"]
        cluster.servers[leader].kill()
        self.page.browser.until(lambda: self.page.fetch(f"/nodes/{leader}")["state"] == "down")

    def step(self, fails):
        key = self.random.choice(sorted(self.model) if fails and self.model else self.keys)
        self.open(key)
        if fails:
            self.fail_leader(key)
        actions = (self.edit, self.delete, self.copy, self.watch, self.delete_ticked)
        (self.edit if key not in self.model else self.watch if fails else self.random.choice(actions))(key)
        assert self.stored() == self.model, (self.stored(), self.model)


def test_edits_agree_with_a_model(page):
    first = int(os.environ.get("TEST_SEED", "1"))
    # In the shared cluster, the failure would appear in the events and charts that other tests read.
    folder, settings = tempfile.mkdtemp(dir=page.cluster.folder), {"partitions": 8, "fail_after_ms": 5000}
    with Cluster(page.cluster.executable, folder, settings=settings) as cluster, page.slow_link(30):
        page = Page(page.browser, cluster)
        page.open()
        for seed in range(first, first + int(os.environ.get("KV_TEST_CONSOLE_SEEDS", "1"))):
            print(f"seed {seed}")
            cluster.start()
            session = Session(page, seed)
            for step in range(STEPS):
                session.step(fails=step == STEPS * 2 // 3)
        page.browser.call("Page.navigate", url="about:blank")
