"""Free ports on the loopback interface."""

import os
import random
import socket

LOOPBACK = "127.0.0.1"
# Below the ephemeral range, so that no outgoing connection takes a port while its server restarts.
# Tests/run gives each suite its own part of the range.
_first, _last = map(int, os.environ.get("TEST_PORTS", "20000-31999").split("-"))
PORTS = range(_first, _last + 1)
_allocated = set()


def free_port():
    """An unused port that this process has not allocated before. The choice is random, for concurrent test runs."""
    for port in random.sample(PORTS, len(PORTS)):
        if port in _allocated:
            continue
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind((LOOPBACK, port))
            except OSError:
                continue
        _allocated.add(port)
        return port
    raise OSError(f"no port between {PORTS[0]} and {PORTS[-1]} is free")


def free_address():
    return LOOPBACK, free_port()


def host_port(address):
    return f"{address[0]}:{address[1]}"
