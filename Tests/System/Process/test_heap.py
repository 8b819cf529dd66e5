"""A server asks for huge pages for its heap, unless its user has tuned the allocator."""

import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest
import unittest.mock

from harness.cluster import Cluster
from harness.program import executable

MODE = pathlib.Path("/sys/kernel/mm/transparent_hugepage/enabled")
GLIBC = tuple(map(int, os.confstr("CS_GNU_LIBC_VERSION").split()[1].split(".")[:2]))


def kibibytes(text, field):
    return int(re.search(rf"^{field}: *\t? *(\d+) kB", text, re.MULTILINE)[1])


def advised_mebibytes(pid):
    mappings = re.split(r"^(?=[0-9a-f]+-)", pathlib.Path(f"/proc/{pid}/smaps").read_text(), flags=re.MULTILINE)
    return sum(kibibytes(text, "Size") for text in mappings if re.search(r"^VmFlags:.* hg", text, re.MULTILINE)) >> 10


@unittest.skipUnless(MODE.exists() and "[madvise]" in MODE.read_text(), "needs huge pages on request")
@unittest.skipUnless(GLIBC >= (2, 35), "needs glibc 2.35")
class Heap(unittest.TestCase):
    def start(self, tunables="", through=()):
        self.enterContext(unittest.mock.patch.dict(os.environ, GLIBC_TUNABLES=tunables))
        cluster = Cluster(executable(), self.enterContext(tempfile.TemporaryDirectory()), nodes=1)
        for server in cluster.servers.values():
            server.command = [*through, *server.command]
        return self.enterContext(cluster).servers.values()

    def test_the_heap_is_on_huge_pages_and_stays_small(self):
        for server in self.start("glibc.pthread.mutex_spin_count=100"):
            self.assertGreaterEqual(advised_mebibytes(server.pid), 64)
            process = pathlib.Path(f"/proc/{server.pid}")
            self.assertLess(kibibytes((process / "status").read_text(), "RssAnon"), 64 << 10)
            self.assertIn(b"glibc.pthread.mutex_spin_count=100", (process / "environ").read_bytes())
            self.assertEqual((process / "comm").read_text().strip(), os.path.basename(executable())[:15])

    def test_it_can_be_turned_off(self):
        for server in self.start("glibc.malloc.hugetlb=0"):
            self.assertEqual(advised_mebibytes(server.pid), 0)

    def test_the_older_variables_and_a_data_limit_stay_in_effect(self):
        for through in (["env", "MALLOC_ARENA_MAX=1"], ["prlimit", f"--data={900 << 20}"]):
            for server in self.start(through=through):
                self.assertEqual(advised_mebibytes(server.pid), 0, through)

    def test_the_options_of_the_loader_stay_in_effect(self):
        linked = subprocess.check_output(["ldd", executable()], text=True)
        library, loader = re.search(r"(liblmdb\S+) => (\S+)", linked), re.search(r"/\S*ld-linux\S+", linked)[0]
        directory = self.enterContext(tempfile.TemporaryDirectory())
        copy = shutil.copy(library[2], os.path.join(directory, library[1]))
        for server in self.start(through=[loader, "--library-path", directory]):
            self.assertIn(copy, pathlib.Path(f"/proc/{server.pid}/maps").read_text())
