"""Sends commands to servers that speak the Redis protocol."""

import itertools

from harness import resp
from machine import BenchError

VALUE = "v" * 100


def call(address, *command):
    with resp.Connection(address) as connection:
        return checked(connection.call(*command))


def checked(reply):
    if isinstance(reply, resp.Error):
        raise BenchError(f"the server replied: {reply.text}")
    return reply


def fill(address, prefix, count, arguments, step=500):
    """Sends `prefix` followed by `arguments(number)` for `step` numbers at a time, up to `count`."""
    with resp.Connection(address) as connection:
        for first in range(0, count, step):
            numbers = range(first, min(first + step, count))
            checked(connection.call(*prefix, *itertools.chain.from_iterable(map(arguments, numbers))))
