"""What the commands do and advise when a user writes among a backend's files."""

import itertools
import os
import re
import shutil
import unittest

from case import BackendCase
from harness.configuration import CONTROLLER
from harness.http import request
from harness.waiting import eventually


class UsersFileTests(BackendCase):
    def setUp(self):
        super().setUp()
        self.prepare({"type": "file"})
        self.configure(CONTROLLER, {"type": "file"})
        self.enterContext(self.cluster)
        self.node = self.cluster.nodes[0]

    def note(self, text):
        def notes():
            return self.cluster.ask("/health")["notes"]

        eventually(lambda: any(text in note for note in notes()), notes)
        return next(note for note in notes() if text in note)

    def test_backups_in_the_controllers_directory_are_named_and_can_be_restored(self):
        self.kv("put", "greeting", "hello")
        self.assertNotIn("warning", self.kv("snapshot", "save", self.folder / "saved"))
        for day in ("mon", "tue", "wed"):
            shutil.copy(self.folder / "saved", self.data(CONTROLLER) / day)
        self.restart(CONTROLLER)
        self.assertIn("'mon', 'tue', 'wed'", self.note("The controller ignores"))
        self.kv("del", "greeting")
        self.kv("snapshot", "restore", self.data(CONTROLLER) / "mon")
        self.assertEqual(self.kv("get", "greeting"), "hello")

    def test_no_command_writes_its_output_into_a_data_directory(self):
        self.kv("put", "greeting", "hello")
        data = self.data(self.node)
        eventually((data / "greeting").exists, lambda: self.entries(self.node))
        for name in ("greeting", ".backend-type", ".kv/backend"):
            before = (data / name).read_bytes()
            for command in (("snapshot", "save"), ("export",), ("security", "save")):
                self.assertIn("in the data directory", self.kv(*command, "--force", data / name, status=1))
            self.assertEqual((data / name).read_bytes(), before)
        (self.folder / "inside").symlink_to(data)
        (data / "outside").symlink_to(self.folder / "other")
        (self.folder / "other").touch()
        for command in (
            "snapshot save --force",
            "export --force",
            "security save",
            "init --force",
            "del greeting --undo-file",
            "watch --view greeting --file",
        ):
            for file in (data / "new", self.folder / "inside/new", data / "outside"):
                self.assertIn("in the data directory", self.kv(*command.split(), file, status=1))
        self.assertFalse((data / "new").exists())
        self.assertEqual(self.kv("get", "greeting"), "hello")

    @unittest.skipUnless(os.geteuid() == 0, "only root can create another user's files")
    def test_another_users_files_stop_neither_writes_nor_a_compaction(self):
        data, server = self.data(self.node), self.cluster.servers[self.node]
        (data / "backups").mkdir()
        (data / "secret").touch(0o600)
        for name in ("backups", "secret"):
            os.chown(data / name, 65534, 65534)
        # Without its capabilities, root is subject to permissions.
        server.command = ["setpriv", "--bounding-set=-all", "--inh-caps=-all", *server.command]
        self.restart(self.node)
        self.kv("backend", "compact", self.node)
        self.values = {"backups": b"key", "secret": b"key"}
        for key in self.values:
            self.kv("put", key, "key")
        self.restart(self.node)
        self.check()
        self.assertEqual(
            [(data / name).stat().st_uid for name in ("backups%moved-1", ".kv-foreign/1/secret")], [65534] * 2
        )

    def test_the_advised_command_settles_edited_keys_on_a_single_node(self):
        edited = ["edited", "long" * 100]
        for key in (*edited, "other"):
            self.kv("put", key, "old")
        self.assertEqual(self.cluster.servers[self.node].stop(120), 0)
        files = [self.data(self.node) / "edited", *self.data(self.node).glob("%~*")]
        # The hash tag puts this copy, which has attributes, into the partition of the edited key.
        files[0].rename(files[0].with_name("{edited}.bak"))
        files[1].unlink()
        for file in files:
            file.write_text("by hand")
        self.cluster.start(wait=False)
        note = self.note("'edited'")
        for key, query in itertools.product(edited, ("timeout=500", "consistency=local")):
            self.assertEqual(request(self.cluster.http[self.node], "GET", f"/kv/{key}?{query}")[0], 503)
        self.kv(*re.search(r"kv (recover( --[a-z-]+)+)", note)[1].split())
        self.values = {"other": b"old"} | dict.fromkeys(edited)
        self.check()
        self.assertIn("ignores other files", self.note("'edited', '{edited}.bak'"))
        self.restart(self.node)
        self.check()
        self.assertEqual([file.read_text() for file in files], ["by hand"] * 2)
