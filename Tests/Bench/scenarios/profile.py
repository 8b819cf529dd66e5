"""Records the profile with which release builds are optimized. `make profile` builds its binary and runs it.

KV_EXECUTABLE must be built with `Sources/Packaging/release-flags instrumented`. The compiler treats a branch that never
ran as rare, so the loads cover every backend, TLS, transactions, watches, Redis's data types, bulk commands and a
repair. They take about two minutes."""

import argparse
import contextlib
import gzip
import os
import pathlib
import shutil
import tempfile
from collections.abc import Iterator

import generator
import options
import secured
import training
from harness.processes import output
from harness.program import ROOT, say
from harness.redis_servers import RedisCluster
from machine import BenchError
from redis_load import VALUE, fill
from redis_systems import SETTINGS, master
from servers import Store, key_name

KEYS = {"lmdb": 50_000, "sqlite": 10_000, "file": 2_000}
PARTS = {"lmdb": 1.0, "sqlite": 0.25, "file": 0.25}
"""Of --seconds."""


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--output", type=pathlib.Path, default=f"{ROOT}/Sources/Packaging/kv.profdata.gz")
    options.number(parser, "--seconds", 2.0, "of each load on lmdb", minimum=0.1)
    options.folder(parser)


@contextlib.contextmanager
def recording(store: Store) -> Iterator[Store]:
    """A process writes its counts only when it exits normally."""
    with store.running(), secured.access(store.credentials):
        yield store
        store.stop()


def http_loads(store: Store, keys: int, seconds: float) -> None:
    store.load(keys)
    routes = store.routes(keys)
    for what in ("put", "get"):
        for protocol in ("http", "http-batch"):
            generator.generate(store, what, keys, seconds, 0, protocol, routes)
        generator.generate(store, what, keys, seconds / 2, 0, "http")
        generator.generate(store, what, keys, seconds / 4, 0, "http", routes, clients=1)
    generator.generate(store, "txn", keys, seconds / 2, 0, "http")


def redis_loads(store: Store, keys: int, seconds: float) -> None:
    fill(master(store), ("MSET",), keys, lambda number: (key_name(number), VALUE))
    followers = [store.cluster.redis(name)[1] for name in store.cluster.followers()]
    for what in ("put", "get"):
        for ports, depth in (([master(store)[1]], 1), ([master(store)[1]], 16), (followers, 1)):
            generator.generate(store, what, keys, seconds / 2, 0, "resp", depth=depth, ports=ports)
    training.redis_commands(master(store))


def train(folder: str, seconds: float) -> None:
    for backend, keys in KEYS.items():
        say(f"training on {backend}")
        with recording(Store(f"{folder}/{backend}", backend, settings=SETTINGS, cluster_type=RedisCluster)) as store:
            http_loads(store, keys, seconds * PARTS[backend])
            redis_loads(store, keys, seconds * PARTS[backend])
            with training.watching(store):
                generator.generate(store, "put", keys, seconds * PARTS[backend], 0, "http", rate=1_000)
            training.coordinate(store, seconds * PARTS[backend])
            training.http_requests(store)
            training.bulk_commands(store)
            training.repair(store, keys)
    say("training with TLS")
    with recording(secured.SecuredStore(f"{folder}/tls", "lmdb")) as store:
        http_loads(store, KEYS["sqlite"], seconds / 2)


def merge(counts: pathlib.Path) -> bytes:
    files = sorted(map(str, counts.glob("*.profraw")))
    if not files:
        raise BenchError("the binary has recorded nothing, because it is not instrumented; use `make profile`")
    # Another installation's llvm-profdata may not read this compiler's format.
    tool = pathlib.Path(shutil.which("swiftc") or "swiftc").resolve().with_name("llvm-profdata")
    # Each object file reports the total count of the compiler's shared helpers again. That would dwarf all other
    # counts, so that a request's own code would not be considered hot.
    output([str(tool), "merge", "--sparse", "--no-function=^__swift_", "--output", str(counts / "merged"), *files])
    return (counts / "merged").read_bytes()


def measure(given: argparse.Namespace, folder: str) -> None:
    with tempfile.TemporaryDirectory() as counts:
        os.environ["LLVM_PROFILE_FILE"] = f"{counts}/%p.profraw"
        train(folder, given.seconds)
        given.output.write_bytes(gzip.compress(merge(pathlib.Path(counts)), mtime=0))
    print(f"Wrote {given.output} ({given.output.stat().st_size // 1_000} kB).")
