"""Full disks and quotas. These scenarios mount file systems, and are skipped where that is not allowed."""

import errno
import itertools
import os
import pathlib
import shutil
import time

from Backends.case import MIB
from harness.configuration import CONTROLLER
from harness.processes import output
from scenario import NODE, concurrently

SMALL_JOURNAL = {"journal_segment_bytes": 2 * MIB}
NO_RESERVE = SMALL_JOURNAL | {"disk_reserve_bytes": 0}


def mount(case, *arguments):
    disk = case.folder / "disk"
    disk.mkdir()
    try:
        output(["mount", *arguments, str(disk)])
    except OSError as error:
        case.skipTest(str(error))
    case.addCleanup(output, ["umount", "--lazy", str(disk)])
    return disk


def memory_disk(case, options):
    return mount(case, "-t", "tmpfs", "-o", f"{options},mode=700", "kv-test")


def image_disk(case, megabytes, *make):
    image = str(case.folder / "image")
    if os.geteuid() != 0:
        case.skipTest("only root can mount an image")
    output(["truncate", "-s", f"{megabytes}M", image])
    output([*make, "-q", image])
    return mount(case, "-o", "loop", image)


def exhaust(case, disk, inodes=False):
    """Takes all free bytes or inodes, and returns the directory that holds them."""
    filler = disk / "filler"
    filler.mkdir()
    with case.assertRaises(OSError) as caught, open(filler / "bytes", "wb", buffering=0) as file:
        for number in itertools.count():
            if inodes:
                (filler / str(number)).touch()
            else:
                file.write(bytes(MIB))
    case.assertEqual(caught.exception.errno, errno.ENOSPC)
    return filler


def read_only_disk(case):
    disk = memory_disk(case, "ro")
    case.create(1, paths={NODE: disk})
    message = case.rejection(NODE)
    for part in "not writable", "mount", str(disk):
        case.assertIn(part, message)


def full_disk_of_one_replica(case):
    disk = memory_disk(case, "size=24m")
    limits = NO_RESERVE | {"max_value_bytes": MIB // 4, "journal_segment_bytes": MIB}
    cluster = case.create(4, paths={NODE: disk / "data"}, limits=limits)
    cluster.start()

    def write(count):
        statuses = case.put_many(count, case.random.randbytes(20_000), timeout=2000)
        case.assertNotIn(None, statuses)
        return statuses

    case.assertEqual(write(200), {200})
    filler = exhaust(case, disk)
    write(400)
    case.until(
        lambda: "full" in case.reasons(NODE) and case.document("/health", NODE)["verdict"] != "ok",
        "the node reports a full disk",
    )
    case.until(lambda: write(50) == {200}, "other nodes lead")
    case.verify("worker2", "worker3", CONTROLLER)
    case.verify(NODE)
    shutil.rmtree(filler)
    cluster.await_healthy()
    write(50)
    case.verify()
    case.await_agreement()


def kill_and_exhaust(case, name, disk, inodes):
    case.until((disk / "data/.kv/ballast/piece-25").exists, "the ballast is complete")
    case.cluster.servers[name].kill()
    return exhaust(case, disk, inodes)


def full_disk_at_a_restart(case, inodes=False):
    disk = memory_disk(case, "size=64m,nr_inodes=2000")
    case.create(1, paths={NODE: disk / "data"}, limits=NO_RESERVE).start()
    node = case.cluster.servers[NODE]
    case.assertEqual(case.put_many(60, b"value"), {200})
    filler = kill_and_exhaust(case, NODE, disk, inodes)
    # A start must not need space that an earlier one used up.
    for _ in range(2):
        node.start()
        case.until(lambda: case.get("key-59") == b"59 value", "the node reads")
        node.kill()
    node.start()
    case.until(lambda: case.delete("key-0") == 204, "a key is deleted")
    case.assertEqual({case.delete(f"key-{index}") for index in range(1, 40)}, {204})
    case.verify(waits=False)
    node.kill()
    shutil.rmtree(filler)
    node.start()
    case.until(lambda: case.put("new", b"value") == 200, "writes resume")
    case.verify(waits=False)


def no_inodes_at_a_restart(case):
    full_disk_at_a_restart(case, inodes=True)


def full_disk_of_a_new_node(case):
    disk = memory_disk(case, "size=64m")
    filler = exhaust(case, disk)
    case.create(4, paths={NODE: disk / "data"}).start(wait=False)
    case.until(lambda: "startup paused until space is freed" in case.log(NODE), "the node waits")
    shutil.rmtree(filler)
    case.cluster.await_healthy()


def full_disk_of_the_controller(case, inodes=False):
    disk = memory_disk(case, "size=64m,nr_inodes=2000")
    case.create(4, paths={CONTROLLER: disk / "data"}).start()
    filler = kill_and_exhaust(case, CONTROLLER, disk, inodes)
    case.cluster.start(wait=False)
    case.until(lambda: case.send("POST", f"/nodes/{NODE}/drain", CONTROLLER)[0] == 202, "a drain is accepted")
    case.assertIs(case.document("/health")["storable"], True)
    # Other backends may have free pages for the change.
    if case.backend["type"] == "file":
        case.until(lambda: "controller's disk is full" in case.reasons(CONTROLLER), "the full disk is reported")
    shutil.rmtree(filler)
    case.assertEqual(case.send("POST", f"/nodes/{NODE}/undrain", CONTROLLER)[0], 202)
    case.cluster.await_healthy()


def no_inodes_for_the_controller(case):
    full_disk_of_the_controller(case, inodes=True)


def nearly_full_disks(case, sharing=4):
    # Large enough for all nodes to create their reserves at the same time.
    disk = memory_disk(case, "size=256m")
    paths = {f"worker{number + 1}": disk / str(number) for number in range(sharing)}
    case.create(4, paths=paths, limits=SMALL_JOURNAL | {"disk_reserve_bytes": 64 * MIB}).start()
    case.assertEqual({case.put(key, b"before") for key in ("one", "two", "three")}, {200})
    filler = exhaust(case, disk) / "bytes"
    # This is enough for the background work of all nodes.
    os.truncate(filler, filler.stat().st_size - 40 * MIB)

    def is_rejected(key):
        status = case.put(key, b"during")
        case.assertIn(status, (200, 507), "a write without an outcome keeps readers out")
        return status == 507

    for key in "one", "two", "three", "four":
        case.until(lambda key=key: is_rejected(key), f"{key} is rejected")
    case.verify(NODE)
    case.assertEqual(case.delete("two"), 204)
    case.assertIsNone(case.get("two"))
    case.until(lambda: "disk_reserve_bytes" in case.reasons(NODE), "the node names the setting")
    filler.unlink()
    case.until(lambda: case.put("four", b"after") == 200, "writes resume")
    case.cluster.await_healthy()


def nearly_full_disks_but_one(case):
    nearly_full_disks(case, sharing=3)


def is_idle(case):
    """Whether the node writes no more than heartbeats and log lines, for longer than it waits between retries."""

    def written():
        words = pathlib.Path(f"/proc/{case.cluster.servers[NODE].pid}/io").read_text().split()
        return int(words[words.index("wchar:") + 1])

    before = written()
    time.sleep(2.5)
    return written() - before < MIB


def put_new(case, key):
    """Whether there was space. A node whose flush is merely behind responds with 503."""
    value = case.random.randbytes(100_000)
    (status,) = case.until(lambda: {case.put(key, value, timeout=20_000)} - {503}, "the flush catches up")
    case.assertIn(status, (200, 507), case.cluster.servers[NODE].log_end())
    return status == 200


def fill(case, prefix):
    """Writes until even an idle node rejects the next key. Returns the stored keys."""
    keys = []
    while put_new(case, f"{prefix}{len(keys)}"):
        keys.append(f"{prefix}{len(keys)}")
        while put_new(case, f"{prefix}{len(keys)}"):
            keys.append(f"{prefix}{len(keys)}")
        case.until(lambda: is_idle(case), "the full node is idle")
    case.verify(waits=False)
    return keys


def refill(case, grow):
    case.cluster.start()
    keys = fill(case, "old")
    case.assertGreater(len(keys), 100)
    # Every part of the backend's files keeps some live values.
    deleted = [key for index, key in enumerate(keys) if index % 3]
    case.assertEqual(set(concurrently(case.delete, deleted)), {204})
    for number in range(len(deleted) // 2):
        case.until(lambda number=number: put_new(case, f"new{number}"), f"deletes free space for key {number}")
    fill(case, "last")
    grow()
    case.until(lambda: put_new(case, "more"), "writes resume with more space")
    case.cluster.await_healthy()
    case.restart(NODE)
    case.verify(waits=False)


def delete_and_refill(case):
    disk = memory_disk(case, "size=96m")
    case.create(1, paths={NODE: disk / "data"})
    refill(case, lambda: output(["mount", "-o", "remount,size=256m", str(disk)]))


def delete_and_refill_a_large_volume(case):
    disk = image_disk(case, 400, "mkfs.ext4", "-m0")
    output(["fallocate", "-l", "100M", str(disk / "filler")])
    case.create(1, paths={NODE: disk / "data"})
    refill(case, (disk / "filler").unlink)


def quota(case):
    # The free space that btrfs reports ignores its quotas.
    disk = image_disk(case, 4096, "mkfs.btrfs")
    volume = str(disk / "volume")
    output(["btrfs", "quota", "enable", str(disk)])
    output(["btrfs", "subvolume", "create", volume])
    output(["btrfs", "quota", "rescan", "-w", str(disk)])
    output(["btrfs", "qgroup", "limit", "128M", volume])
    case.create(1, paths={NODE: f"{volume}/data"})
    # On recent kernels, a full subvolume cannot raise its own limit. The first one has the ID 256.
    refill(case, lambda: output(["btrfs", "qgroup", "limit", "512M", "0/256", str(disk)]))
