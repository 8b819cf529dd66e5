"""Crashes, conversions and compactions keep a node's data, and the files that a user put next to it."""

import itertools
import os
import threading
from concurrent.futures import ThreadPoolExecutor

from harness.configuration import CONTROLLER
from harness.processes import output
from scenario import NODE

NOBODY = 65534
OWN_FILES = {"lmdb": ["data.mdb", "lock.mdb"], "rocksdb": ["rocksdb"]}


def add_foreign_files(case):
    data = case.data(NODE)
    case.kv("snapshot", "save", "--force", case.folder / "monday.kvs")
    (data / "monday.kvs").write_bytes((case.folder / "monday.kvs").read_bytes())
    # RocksDB takes the last two names for its own.
    names = ["notes.txt", "20270102.log", "LOG.old.1"]
    directories = [data, *(path for path in [data / "rocksdb"] if path.exists())]
    paths = [directory / name for directory in directories for name in names]
    for path in paths:
        path.write_text(f"my own {path.name}\n")
    return {path: path.read_bytes() for path in [data / "monday.kvs", *paths]}


def foreign_files(case):
    case.create(1).start()
    case.assertEqual(case.put_many(20, b"value"), {200})
    files = add_foreign_files(case)

    def check():
        case.cluster.await_healthy()
        case.verify()
        case.assertEqual(case.kv("ls").split(), sorted(case.allowed))
        case.kv("snapshot", "save", "--force", case.folder / "outside.kvs")
        case.assertEqual({path: path.read_bytes() for path in files}, files)

    def are_named():
        status = case.kv("status")
        names = sorted(f"'{path.relative_to(case.data(NODE))}'" for path in files)
        return ": " + ", ".join(names[:5]) + (f" and {len(names) - 5} more." if names[5:] else ".") in status

    check()
    # A node does not know which files are a plugin's.
    if case.backend["type"] != "plugin":
        case.until(are_named, "the status names the files")
    case.restart(NODE)
    check()
    case.kv("backend", "compact", NODE)
    for path in [path for path in files if path.parent.name == "rocksdb"]:
        files[case.data(NODE) / "rocksdb-other-files-1" / path.name] = files.pop(path)
    check()
    if case.backend["type"] == "file":
        content = files.pop(case.data(NODE) / "notes.txt")
        case.assertEqual(case.put("notes.txt", b"a value"), 200)
        case.restart(NODE)
        (moved,) = (path for path in (case.data(NODE) / ".kv-foreign").rglob("*") if path.is_file())
        files[moved] = content
        check()
    target = {"type": "sqlite" if case.backend["type"] == "lmdb" else "lmdb"}
    case.restart(NODE, target)
    await_conversion(case, NODE, target)
    check()


def write_until_the_crash(case, label):
    nodes, acknowledged, has_crashed = case.cluster.nodes, [], threading.Event()

    def write(client):
        for turn in itertools.takewhile(lambda _: not has_crashed.is_set(), itertools.count()):
            key, node = f"client-{client}-{turn % 40}", nodes[(client + turn) % len(nodes)]
            if case.put(key, f"{label}.{turn}".encode(), node) == 200:
                acknowledged.append(key)

    with ThreadPoolExecutor(8) as pool:
        clients = pool.map(write, range(8))
        try:
            case.until(lambda: len(acknowledged) >= 400, "400 writes are acknowledged")
            # No process may outlive another long enough to react.
            for server in case.cluster.servers.values():
                server.pause()
        finally:
            has_crashed.set()
            case.cluster.kill()
        list(clients)


def kill(case, others=()):
    cluster = case.create(4, replace_after_ms=1500)
    for name, backend in others:
        case.configure(name, {"type": backend})
    cluster.start()
    for label in "first", "second":
        write_until_the_crash(case, label)
        cluster.start()
        case.verify()
    case.await_agreement(40)


def kill_among_other_backends(case):
    kill(case, [(CONTROLLER, "sqlite"), ("worker2", "sqlite"), ("worker3", "lmdb"), ("worker4", "file")])


def await_conversion(case, name, backend):
    def is_finished():
        node = case.document(f"/nodes/{name}")
        state = (node.get("backend_change") or {}).get("state")
        return state == "finished" and node["backend"].partition(":")[0] == backend["type"]

    case.until(is_finished, f"{name} has converted its data")


def check_replicas(case, name):
    case.cluster.await_healthy()
    case.await_agreement()
    case.verify(name)


def conversion_and_compaction(case):
    cluster = case.create(4, case.other_backend, replace_after_ms=1500)
    cluster.start()
    case.assertEqual(case.put_many(96, b"first"), {200})
    cluster.kill()
    for name in cluster.servers:
        case.configure(name, case.backend)
    cluster.start(wait=False)
    for name in cluster.nodes:
        await_conversion(case, name, case.backend)
        case.assertIn("backend_change_finished", case.events(name))
        case.assertNotIn("node_replaced", case.events(name))
        old = ".mdb" if case.backend["type"] == "file" else "key-"
        case.assertEqual([entry for entry in case.entries(name) if old in entry], [])
        if own := OWN_FILES.get(case.backend["type"]):
            case.assertEqual(case.entries(name), [".backend-type", ".kv", *own])
    check_replicas(case, "worker2")

    with ThreadPoolExecutor(1) as pool:
        report = pool.submit(output, [cluster.executable, "backend", "compact", "--all", "--url", cluster.url()])
        case.assertEqual(case.put_many(96, b"second"), {200})
    lines = report.result().splitlines()
    case.assertEqual([line[:17] for line in lines], [f"compacted {name}" for name in cluster.nodes])
    for name in cluster.nodes:
        cluster.servers[name].kill()
    cluster.start()
    check_replicas(case, "worker3")


def offline_conversion(case):
    cluster, target = case.create(4, case.other_backend), str(case.folder / "converted")
    cluster.start()
    case.assertEqual(case.put_many(96, b"value"), {200})
    case.assertEqual(cluster.servers[NODE].stop(), 0)
    destination = [f"{case.backend['type']}:{target}", *case.plugin_flags("--plugin")]
    case.kv("backend", "convert", "--from", case.data(NODE), "--to", *destination)
    case.assertIn(target, case.rejection(NODE))
    # Another type is rejected too. Without a controller, a node that may replace its backend would wait for its peers.
    case.assertEqual(cluster.servers[CONTROLLER].stop(), 0)
    case.configure(NODE, {"type": "lmdb" if case.backend["type"] == "sqlite" else "sqlite"})
    case.assertIn(target, case.rejection(NODE))
    case.configure(NODE, case.backend | {"path": target})
    cluster.start()
    check_replicas(case, NODE)
    case.assertNotIn("node_replaced", case.events(NODE))


def offline_commands_as_root(case):
    if os.geteuid() != 0:
        case.skipTest("only root can act in another user's directory")
    case.start(case.backend)
    case.write()
    case.cluster.kill()
    # The owner cannot reach it, as with a container's volume.
    source, target, snapshot = case.data(NODE), case.folder / "new/data", case.folder / "a.kvsnap"
    output(["chown", "-R", f"{NOBODY}:{NOBODY}", str(source)])
    case.kv("snapshot", "save", "--data-dir", source, snapshot, *case.plugin_flags("--plugin"))
    plugins = case.plugin_flags("--from-plugin") + case.plugin_flags("--plugin")
    case.kv("backend", "convert", "--from", source, "--to", f"{case.backend['type']}:{target}", *plugins)
    paths = [*source.rglob("*"), *target.parent.rglob("*"), target.parent]
    case.assertEqual([path for path in paths if (path.stat().st_uid, path.stat().st_gid) != (NOBODY,) * 2], [])
    case.assertEqual(snapshot.stat().st_uid, 0)
