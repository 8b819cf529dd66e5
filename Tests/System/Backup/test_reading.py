"""Looks into a snapshot, and restores one key of it."""

import functools
import json
import pathlib

from fixture import BackupCase, entries, fill, put


class ReadingTests(BackupCase):
    def setUp(self):
        super().setUp()
        self.store = self.cluster()
        self.run_script = functools.partial(self.shell, self.store.url())
        fill(self.store, dict.fromkeys(["cfg/db", "cfg/db_pool", "cfg/gone", "cfg/same", "cfg/ttl", "other"], b"old"))
        self.run_script("kv snapshot save a.kvsnap; kv del cfg/gone")
        fill(self.store, dict.fromkeys(["cfg/db", "cfg/db_pool", "cfg/new", "other"], b"new"))
        put(self.store, "cfg/ttl", "old", ttl=1000)

    def test_keys_and_values_need_no_cluster(self):
        self.store.kill()
        self.assertEqual(self.run_script("kv snapshot ls a.kvsnap cfg/d"), "cfg/db\ncfg/db_pool\n")
        self.assertEqual(self.run_script("kv snapshot get - cfg/db <a.kvsnap"), "old")
        self.assertIn("has no key", self.run_script("kv snapshot get a.kvsnap cfg/", status=3))
        file = pathlib.Path(self.file)
        file.write_bytes(file.read_bytes()[:-1])
        self.assertRegex(self.run_script("kv snapshot get a.kvsnap cfg/db", status=1), "^kv: .*truncated")

    def test_differences(self):
        changes = {"db": "changed", "db_pool": "changed", "gone": "deleted", "new": "added", "ttl": "ttl"}
        self.assertEqual(
            self.run_script("kv snapshot diff a.kvsnap --prefix cfg/ 2>/dev/null").splitlines(),
            [f"{change}\tcfg/{key}" for key, change in changes.items()],
        )
        for command in ("ls", "diff"):
            self.assertIn("warning: no key", self.run_script(f"kv snapshot {command} a.kvsnap cgf/"))
        document = json.loads(self.run_script("kv snapshot diff a.kvsnap o -o json 2>/dev/null"))
        self.assertEqual(document, {"changes": [{"key": "other", "change": "changed"}]})

    def test_one_key_is_restored(self):
        expected = {key: entry["value"] for key, entry in entries(self.store).items()} | {"cfg/db": "old"}
        self.run_script("kv snapshot restore --key cfg/db a.kvsnap", status=4)
        self.run_script("kv snapshot restore --key cfg/db --overwrite - <a.kvsnap")
        self.run_script("kv snapshot restore --key cfg/db --replace --yes a.kvsnap")
        self.run_script("kv snapshot restore --key cfg/new --replace --yes a.kvsnap", status=3)
        self.run_script("kv snapshot restore --key '' a.kvsnap", status=64)
        self.run_script("kv snapshot restore --key cfg/db --key cfg/gone a.kvsnap", status=64)
        self.assertRegex(self.run_script("kv snapshot restore --prefix 'cfg/*' a.kvsnap"), "warning: .*not a wildcard")
        self.assertEqual({key: entry["value"] for key, entry in entries(self.store).items()}, expected)
