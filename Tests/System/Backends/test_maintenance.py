"""Maintenance leaves a node that starts, and touches only the node's own files."""

import os
import shutil
import subprocess

from case import LAX_PLUGIN, BackendCase
from harness.program import ROOT
from harness.waiting import eventually

LMDB = {"type": "lmdb"}


class MaintenanceTests(BackendCase):
    def add_files(self, name):
        (self.data(name) / "backups").mkdir()
        for path in "notes.txt", "backups/a.kvsnap":
            (self.data(name) / path).write_text("mine")

    def assert_files_stayed(self, name):
        for path in "notes.txt", "backups/a.kvsnap":
            self.assertEqual((self.data(name) / path).read_text(), "mine")

    def test_changes_leave_other_files_alone(self):
        self.start(LMDB)
        self.write()
        self.add_files("worker1")
        self.convert("worker1", LAX_PLUGIN)
        self.kv("backend", "compact", "worker1")
        self.convert("worker1", {"type": "sqlite"})
        self.convert("worker1", {"type": "file"})
        self.check()
        self.convert("worker1", {"type": "sqlite"})
        self.check()
        self.assert_files_stayed("worker1")
        self.assertEqual([name for name in self.entries("worker1") if name.startswith((".kv-", "lax"))], [])

    def test_a_rebuild_leaves_other_files_alone(self):
        self.start(LMDB, LMDB, LMDB)
        self.write()
        self.add_files("worker1")
        self.assertEqual(self.cluster.servers["worker1"].stop(), 0)
        (self.data("worker1") / "data.mdb").write_bytes(b"not a database" * 1000)
        self.cluster.start()
        self.check()
        self.assertIn(".kv-old-lmdb", self.entries("worker1"))
        self.assert_files_stayed("worker1")

    def test_a_plugin_replaces_one_whose_library_is_gone(self):
        subprocess.run(["make", "--silent", "-C", ROOT, ".build/plugins/libkv_tiny.so"], check=True)
        library = shutil.copy(f"{ROOT}/.build/plugins/libkv_tiny.so", self.folder)
        self.start({"type": "plugin", "library": library}, LMDB, LMDB)
        self.write()
        os.remove(library)
        self.restart("worker1", LAX_PLUGIN)
        self.check()
        self.assertIn(".kv-old-plugin", self.entries("worker1"))

    def test_a_new_data_directory_cannot_be_inside_another(self):
        self.start(LMDB)
        before, inner = self.entries("worker1"), self.data("worker1") / "a/b"
        join = ["node", "--join", self.cluster.url(), "--name", "inner", "--data-dir", inner]
        convert = ["backend", "convert", "--from", self.data("worker1"), "--to", f"sqlite:{inner}"]
        for command in join, convert:
            self.assertIn("is inside the data directory", self.kv(*command, status=1))
        self.assertEqual(self.entries("worker1"), before)

    def test_offline_commands_say_how_to_name_a_plugin(self):
        self.start(LAX_PLUGIN)
        self.cluster.stop()
        save = ["snapshot", "save", "--data-dir", self.data("worker1"), self.folder / "a.kvsnap"]
        convert = ["backend", "convert", "--from", self.data("worker1"), "--to", f"sqlite:{self.folder}/new"]
        for command, flag in (save, "--plugin"), (convert, "--from-plugin"):
            self.assertIn(f" {flag} LIBRARY", self.kv(*command, status=1))
            self.kv(*command, flag, LAX_PLUGIN["library"])
        back = ["backend", "convert", "--from", self.folder / "new", "--plugin", LAX_PLUGIN["library"], "--to"]
        self.assertIn("is not a plugin", self.kv(*back, f"lmdb:{self.folder}/third", status=64))
        self.kv(*back, f"plugin:{self.folder}/third")
        earlier_spelling = ["--option", f"library={LAX_PLUGIN['library']}"]
        self.kv("snapshot", "save", "--data-dir", self.folder / "third", self.folder / "b.kvsnap", *earlier_spelling)

    def test_the_size_of_a_small_file_backend_includes_its_few_large_values(self):
        self.start({"type": "file"})
        self.write(200)
        stored = sum(len(value or b"") for value in self.values.values())
        eventually(lambda: self.cluster.ask("/nodes/worker1")["bytes_on_disk"] >= stored, lambda: stored)

    def test_sqlites_log_is_not_live_data(self):
        self.start({"type": "sqlite"})
        self.write()
        database = self.data("worker1") / "kv.sqlite3"

        def agrees():
            node = self.cluster.ask("/nodes/worker1")
            live = node["bytes_on_disk"] - node.get("bytes_reusable", 0)
            return node["keys"] > 0 and 0 < live <= database.stat().st_blocks * 512 < node["bytes_on_disk"]

        eventually(agrees, lambda: self.cluster.ask("/nodes/worker1"))

    def test_the_controllers_directory_keeps_its_state_in_a_conversion(self):
        self.start(LMDB)
        self.write()
        self.cluster.stop()
        self.kv("backend", "convert", "--from", self.data("controller"), "--to", f"sqlite:{self.folder}/new")
        self.configure("controller", {"type": "sqlite", "path": f"{self.folder}/new"})
        self.cluster.start()
        self.check()
