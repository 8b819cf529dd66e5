"""The `ByteStore` directories and split values that released binaries have written. See Tests/Releases/README.md."""

import hashlib
import json
import pathlib
import subprocess

from case import PRODUCTS, RAW, BackendCase
from harness.http import request
from harness.program import ROOT

EXAMPLE = {"type": "plugin", "library": str(PRODUCTS / "libkv_example.so")}
ARCHIVES = sorted(pathlib.Path(ROOT, "Tests/Releases").glob("level-*/byte-store.tar.gz"))


class ReleaseTests(BackendCase):
    def read(self, key):
        status, _, body = request(self.cluster.http["worker1"], "GET", f"/kv/{key}", {"Accept": RAW})
        self.assertIn(status, (200, 404), body)
        return body if status == 200 else None

    def test_a_released_byte_store_is_read_written_and_converted(self):
        self.assertTrue(ARCHIVES)
        for archive in ARCHIVES:
            self.prepare(EXAMPLE)
            subprocess.run(["tar", "--no-same-owner", "-xzf", archive, "-C", self.cluster.folder], check=True)
            # This format says that the store has split values.
            self.assertIn("format 2\n", (self.data("worker1") / ".backend-type").read_text())
            self.enterContext(self.cluster)
            expected = json.loads(archive.with_name("byte-store.json").read_text())
            self.values = {key: self.read(key) for key in expected}
            hashes = {
                key: value if value is None else hashlib.sha256(value).hexdigest() for key, value in self.values.items()
            }
            self.assertEqual(hashes, expected, archive)
            self.check()
            self.write()
            self.restart("worker1")
            self.check()
            self.convert("worker1", {"type": "lmdb"})
            self.check()
            self.cluster.kill()
