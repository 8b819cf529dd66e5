"""Measures the rate and peak memory of `kv import` with an etcd export, on three nodes.

It then measures single puts of new keys from 64 connections on the same cluster."""

import base64
import os
import random
import subprocess
import time

import kvstore
import load
import options
import report
from harness.processes import inherited
from machine import BenchError
from servers import Store


def add_options(parser):
    options.number(parser, "--keys", 1_000_000)
    options.number(parser, "--value-bytes", 100, minimum=0)
    options.number(parser, "--seconds", 10.0, "of single puts", minimum=0)


def entry(number, given):
    return b"bench/%012d" % number, (b"%d" % number).ljust(given.value_bytes, b"v")


def write_export(path, given):
    with open(path, "wb") as file:
        file.write(b'{"header":{},"kvs":[')
        for number in range(given.keys):
            fields = (b"," if number else b"", *map(base64.b64encode, entry(number, given)))
            file.write(b'%b{"key":"%b","create_revision":2,"mod_revision":2,"version":1,"value":"%b"}' % fields)
        file.write(b"]}\n")


def measure_import(cluster, path, given):
    start = time.monotonic()
    process = subprocess.Popen([cluster.executable, "import", "--url", cluster.url(), path], env=inherited())
    _, status, usage = os.wait4(process.pid, 0)
    rate = given.keys / (time.monotonic() - start)
    sample = dict(entry(random.randrange(given.keys), given) for _ in range(2000))
    found = kvstore.Client(cluster.url(), timeout=60).batch(map(kvstore.Get, sample))
    if status or [result.entry and result.entry.value for result in found] != list(sample.values()):
        raise BenchError("the import failed or stored wrong values")
    cpu = (usage.ru_utime + usage.ru_stime) * 1e6 / given.keys
    return rate, f"{usage.ru_maxrss / 1024:.0f}", f"{cpu:.0f}"


def measure(given, folder):
    with Store(f"{folder}/kv").running() as store:
        write_export(path := f"{store.folder}/export.json", given)
        store.await_healthy()
        rate, *costs = measure_import(store.cluster, path, given)
        store.await_healthy()
        keys = {"prefix": "other/", "records": 10_000_000, "distribution": "sequential", "no_load": True}
        puts = load.bench(
            store.ports, mix="put", warm_up=0, seconds=given.seconds, value_bytes=given.value_bytes, **keys
        )
    head = ["imported keys/s", "single puts/s", "ratio", "CLI peak RSS MiB", "CLI CPU µs/key"]
    report.show(head, [[*report.compared([rate], [puts["per_second"]]), *costs]])
