"""A Redis client that records the interval and outcome of its commands, and never repeats one."""

import time

from harness import resp
from redis_history import ACKNOWLEDGED, REJECTED, UNCERTAIN, Call

NOT_APPLIED = ("LOADING", "OOM", "BUSY")
"""A script that is paused for too long ends with BUSY, and its writes are discarded."""

TIMEOUT = 5
BROKEN, UNSENT = resp.Error("UNCERTAIN the connection broke"), resp.Error("LOADING not connected")


class Client:
    """For one thread. After a connection fails, the client chooses another of `addresses`, which are by node name."""

    def __init__(self, name, addresses, node, rng):
        self.name, self.addresses, self.node, self.rng = name, addresses, node, rng
        self.connection, self.calls, self.problems = None, [], []
        self.start = self.end = self.last_success = self.tokens = 0

    def token(self):
        self.tokens += 1
        return f"{self.name}:{self.tokens}"

    def send(self, *commands):
        """Sends a pipeline and returns one reply for each command. A failed connection appears as error replies."""
        self.start, replies = time.monotonic(), []
        try:
            self.connection = self.connection or resp.Connection(self.addresses[self.node], TIMEOUT)
            self.connection.send(*commands)
            for _ in commands:
                replies.append(self.connection.read())
        except OSError:
            replies += [BROKEN if self.connection else UNSENT] * (len(commands) - len(replies))
            self.close()
        self.end = time.monotonic()
        for command, reply in zip(commands, replies, strict=True):
            if isinstance(reply, resp.Error) and reply.code not in (*NOT_APPLIED, "UNCERTAIN"):
                self.problems.append(f"unexpected error: {command[0]} through {self.node}: {reply.text}")
        return replies

    def record(self, kind, argument, reply, convert=lambda reply: reply):
        """Records a reply to the last `send`. `convert` turns a successful reply into the call's result."""
        call = Call(kind, self.start, self.end, argument, None, outcome(reply), self.node)
        if call.outcome == ACKNOWLEDGED:
            call.result, self.last_success = convert(reply), self.start
        self.calls.append(call)
        return call

    def perform(self, kind, argument, command, convert=lambda reply: reply):
        return self.record(kind, argument, self.send(command)[0], convert)

    def move_if_disconnected(self):
        if self.connection is None:
            self.node = self.rng.choice(list(self.addresses))
            time.sleep(0.05)

    def close(self):
        if self.connection:
            self.connection.close()
            self.connection = None


def outcome(reply):
    if not isinstance(reply, resp.Error):
        return ACKNOWLEDGED
    return REJECTED if reply.code in NOT_APPLIED else UNCERTAIN
