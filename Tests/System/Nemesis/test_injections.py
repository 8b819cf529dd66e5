"""Injections change files as predicted, and only those that change an entry count as hits."""

import os
import random
import sqlite3
import tempfile
import unittest

from backend_images import SQLite, read_image
from injections import KINDS, Overwrite, effects, plan


class Injections(unittest.TestCase):
    def database(self):
        """The directory of an open database, its image, and an image from before the last update."""
        directory = self.enterContext(tempfile.TemporaryDirectory())
        database = sqlite3.connect(os.path.join(directory, SQLite.PATH))
        self.addCleanup(database.close)
        database.executescript(
            """PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF;
            PRAGMA user_version = 2; CREATE TABLE metadata (partition, name, value);
            CREATE TABLE records (partition, key, value, UNIQUE (partition, key));
            INSERT INTO records VALUES (0, 'cold-00001', 'first'), (0, 'cold-00002', 'other');"""
        )
        older = read_image(directory)
        database.executescript("UPDATE records SET value = 'later' WHERE value = 'first'")
        return directory, read_image(directory), older

    def test_only_the_live_version_of_a_page_is_a_hit(self):
        _, image, _ = self.database()
        log = image[SQLite.LOG].data
        faults = [Overwrite(SQLite.LOG, offset, b"X") for offset in (log.find(b"other"), log.rfind(b"other"))]
        self.assertEqual(list(effects("sqlite", image, faults)), [set(), {b"cold-00002"}])

    def test_a_changed_index_entry_is_a_hit(self):
        _, image, _ = self.database()
        fault = Overwrite(SQLite.LOG, image[SQLite.LOG].data.rfind(b"cold-00002\x02"), b"g")
        self.assertEqual(list(effects("sqlite", image, [fault])), [{b"cold-00002", b"gold-00002"}])

    def test_a_reverted_page_hits_the_record_that_was_updated(self):
        _, image, older = self.database()
        faults = plan("sqlite", "revert-page", image, older, 5, random.Random(1))
        self.assertEqual(list(effects("sqlite", image, faults)), [{b"cold-00001"}])

    def test_files_change_as_predicted(self):
        for kind in KINDS:
            with self.subTest(kind):
                directory, image, older = self.database()
                (fault,) = plan("sqlite", kind, image, older, 1, random.Random(1))
                fault.inject(directory)
                self.assertNotEqual(read_image(directory), image)
                self.assertEqual(read_image(directory), fault.applied(image))
