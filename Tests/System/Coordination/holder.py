"""Holds a lock with the Python client until standard input closes. Options and exit codes are those of `kv lock`."""

import argparse
import select
import sys

import kvstore

parser = argparse.ArgumentParser()
parser.add_argument("name")
parser.add_argument("--url")
parser.add_argument("--ttl", type=float)
parser.add_argument("--wait", type=float)
parser.add_argument("--label")
given = parser.parse_args()
try:
    with kvstore.Client(given.url.split(",")).lock(
        given.name, ttl=given.ttl, wait=given.wait, label=given.label
    ) as lock:
        print(lock.token, flush=True)
        while lock.held and not select.select([sys.stdin], [], [], 0.02)[0]:
            pass
except (kvstore.LockTimeout, kvstore.LockLost, kvstore.Invalid) as error:
    print(error, file=sys.stderr)
    sys.exit({kvstore.LockTimeout: 4, kvstore.LockLost: 7, kvstore.Invalid: 64}[type(error)])
