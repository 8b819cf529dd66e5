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

    def test_a_directory_is_rejected_as_the_output(self):
        self.run_script("mkdir out")
        for command in ("snapshot save", "snapshot save --force", "export", "export --force"):
            self.assertIn("out is a directory; add the name", self.run_script(f"kv {command} out", status=1))
        self.assertEqual(self.run_script("kv snapshot save out/a 2>/dev/null; ls out"), "a\n")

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

    def test_two_snapshots_differ_as_the_first_and_the_cluster_did(self):
        def diff(arguments):
            return self.run_script(f"kv snapshot diff {arguments} 2>/dev/null")

        self.run_script("kv snapshot save b.kvsnap; kv snapshot save --prefix cfg/d part.kvsnap")
        forms = ["", "--values", "--values -o json", "--values -o table", "--prefix cfg/d"]
        expected = [diff(f"a.kvsnap {form}") for form in forms]
        self.assertIn("neither a file nor", self.run_script("kv snapshot diff a.kvsnap c.kvsnap", status=1))
        self.assertIn("cannot open", self.run_script("kv snapshot diff a.kvsnap c.kvsnap --prefix cfg/", status=1))
        self.run_script("kv snapshot save --prefix other other.kvsnap")
        self.assertIn("no key in common", self.run_script("kv snapshot diff part.kvsnap other.kvsnap", status=1))
        self.store.kill()
        self.assertEqual([diff(f"a.kvsnap b.kvsnap {form}") for form in forms], expected)
        self.assertEqual(diff("a.kvsnap - <b.kvsnap"), expected[0])
        self.assertEqual(diff("a.kvsnap part.kvsnap"), expected[4])
        self.assertEqual(diff("b.kvsnap b.kvsnap"), "")
        self.assertIn("changed\tcfg/db\told\tnew\n", expected[1])
        added = {"change": "added", "key": "cfg/new", "after": {"value": "new"}}
        self.assertIn(added, json.loads(expected[2])["changes"])
        self.assertRegex(expected[3], "^CHANGE +KEY +BEFORE +AFTER\nchanged +cfg/db +old +new\n")

    def test_a_listing_follows_the_output_format(self):
        self.assertEqual(self.run_script("kv snapshot ls a.kvsnap o --values"), "other\told\n")
        self.assertRegex(self.run_script("kv snapshot ls a.kvsnap o -o table"), r"^KEY +VERSION\nother +[0-9.]+\n$")
        fill(self.store, {"two\nlines": b"text"})
        self.run_script(r"printf '\377' | kv put binary")
        self.run_script("kv snapshot save b.kvsnap")
        saved = json.loads(self.run_script("kv snapshot ls b.kvsnap --values -o json"))["keys"]
        listed = json.loads(self.run_script("kv ls --values -o json"))["keys"]
        for field in ("key", "value", "encoding", "expires_at"):
            self.assertEqual([entry.get(field) for entry in saved], [entry.get(field) for entry in listed])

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
