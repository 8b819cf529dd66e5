"""A node names the real cause when its storage is unsuitable."""

import json
import os
import subprocess
import tempfile

from case import BackendCase
from harness.http import request
from harness.processes import output
from harness.waiting import eventually

NO_SHARED_MAPS = """
#define _GNU_SOURCE
#include <errno.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>
void *mmap(void *address, size_t length, int protection, int flags, int file, off_t offset) {
    if (flags & MAP_SHARED && file >= 0) return errno = ENODEV, MAP_FAILED;
    return (void *)syscall(SYS_mmap, address, length, protection, flags, file, offset);
}
void *mmap64(void *, size_t, int, int, int, off_t) __attribute__((alias("mmap")));
"""


class StorageTests(BackendCase):
    def refusal(self):
        server = self.cluster.servers["worker1"]
        server.start()
        self.addCleanup(server.kill)
        self.assertEqual(server.await_exit(120), 1, self.log("worker1"))
        return server.log_end(3)

    def test_a_data_directory_in_memory_gets_a_warning(self):
        memory = self.enterContext(tempfile.TemporaryDirectory(dir="/dev/shm"))
        self.start({"type": "lmdb", "path": f"{memory}/data"})
        self.assertIn("the data directory is in memory", self.log("worker1"))
        if output(["stat", "--file-system", "--format=%T", self.folder]).strip() != "tmpfs":
            self.assertNotIn("is in memory", self.log("controller"))

    def test_a_file_system_without_shared_maps(self):
        library = self.folder / "no_maps.so"
        subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-", "-o", library], input=NO_SHARED_MAPS.encode(), check=True)
        for backend in "lmdb", "sqlite":
            with self.subTest(backend):
                self.prepare({"type": backend})
                self.cluster.servers["worker1"].environment = {"LD_PRELOAD": str(library)}
                self.assertIn("cannot map files into shared memory", self.refusal())

    def test_a_missing_database_file_can_be_put_back(self):
        self.start({"type": "sqlite"})
        # The journal must have dropped its first entries, or it would just fill the new database.
        while len(self.values) < 2 or "0000000000000001" in "".join(os.listdir(self.data("worker1") / ".kv/journal")):
            self.write()
        self.assertEqual(self.cluster.servers["worker1"].stop(120), 0)
        database, aside = self.data("worker1") / "kv.sqlite3", self.folder / "aside"
        database.rename(aside)
        self.assertIn("its database file is missing", self.refusal())
        aside.rename(database)
        self.cluster.start()
        self.check()

    def test_a_directory_at_its_limit_of_entries_accepts_keys_after_deletes(self):
        image, disk = self.folder / "image", self.folder / "disk"
        disk.mkdir()
        try:
            output(["mkfs.ext4", "-q", "-b", "4096", "-N", "20000", image, "1G"])
            output(["mount", "-o", "loop,max_dir_size_kb=32", image, disk])
        except OSError as error:
            self.skipTest(str(error))
        self.addCleanup(output, ["umount", "--lazy", disk])
        self.start({"type": "file", "path": f"{disk}/data"})

        def put(prefix, count):
            operations = [{"op": "put", "key": f"{prefix}/{number:060}", "value": "v"} for number in range(count)]
            body, headers = json.dumps({"operations": operations}).encode(), {"Content-Type": "application/json"}
            response = request(self.cluster.http["worker1"], "POST", "/batch", headers, body)[2]
            return {result["status"] for result in json.loads(response).get("results", [{"status": None}])}

        put("old", 600)
        eventually(lambda: "limit of entries" in self.log("worker1"), lambda: self.log("worker1"))
        self.kv("del", "--prefix", "old/")
        eventually(lambda: put("new", 20) == {200}, lambda: self.log("worker1"))
        eventually(lambda: len(list((disk / "data").glob("new*"))) == 20, lambda: self.log("worker1"))
        self.cluster.await_healthy()
