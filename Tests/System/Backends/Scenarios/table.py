"""The scenarios that a node must pass on every durable backend."""

import os
import subprocess

import disks
import lifecycle
from harness.program import ROOT
from scenario import Scenario

SHIPPED = ("file", "sqlite", "lmdb", "rocksdb")
TABLE = {
    # Each row runs on all backends: on these in the suite `scenarios`, and on the others in `scenarios-slow`.
    disks.read_only_disk: ("file",),
    disks.full_disk_of_one_replica: ("sqlite", "lmdb"),
    disks.full_disk_at_a_restart: SHIPPED,
    disks.no_inodes_at_a_restart: SHIPPED,
    disks.full_disk_of_a_new_node: ("file",),
    disks.full_disk_of_the_controller: SHIPPED,
    disks.no_inodes_for_the_controller: SHIPPED,
    disks.nearly_full_disks: ("lmdb",),
    disks.nearly_full_disks_but_one: ("lmdb",),
    disks.quota: (),
    disks.delete_and_refill: ("rocksdb",),
    disks.delete_and_refill_a_large_volume: (),
    lifecycle.foreign_files: ("file", "rocksdb"),
    lifecycle.kill: SHIPPED,
    lifecycle.kill_among_other_backends: ("file",),
    lifecycle.conversion_and_compaction: ("lmdb",),
    lifecycle.offline_conversion: ("sqlite",),
    lifecycle.offline_commands_as_root: SHIPPED,
}


def column(backend, rows):
    members = {f"test_{row.__name__}": row for row in rows} | {"backend": backend}
    return type(backend["type"], (Scenario,), members)


def tests(loader, is_slow):
    """With KV_TEST_PLUGIN, the suite `scenarios` runs all rows on that library instead."""
    if not is_slow and (library := os.environ.get("KV_TEST_PLUGIN")):
        columns = [column({"type": "plugin", "library": os.path.abspath(library)}, TABLE)]
    else:
        subprocess.run(["make", "--silent", "-C", ROOT, ".build/plugins/libkv_rocksdb.so"], check=True)
        columns = [
            column({"type": name}, [row for row, usual in TABLE.items() if (name not in usual) == is_slow])
            for name in SHIPPED
        ]
    return loader.suiteClass(map(loader.loadTestsFromTestCase, columns))
