"""Runs a program on our server and on redis-server, compares replies and contents, and shrinks failures."""

import time
from dataclasses import dataclass

from comparison import SCANS, agree, flatten, groups, is_sample
from generator import DATABASES, RANDOM, name_of
from harness.resp import Connection, Error

READERS = {
    "string": ("GET",),
    "hash": ("HGETALL",),
    "list": ("LRANGE", 0, -1),
    "set": ("SMEMBERS",),
    "zset": ("ZRANGE", 0, -1, "WITHSCORES"),
    "stream": ("XRANGE", "-", "+"),
}
POPULATIONS = {"spop": "set", "srandmember": "set", "hrandfield": "hash", "zrandmember": "zset"}
SCANNERS = {"hash": "hscan", "set": "sscan", "zset": "zscan"}
SHRINKING_SECONDS = 30


@dataclass
class Difference:
    command: list
    ours: object
    theirs: object

    def __str__(self):
        return f"{show(self.command)}\n  ours:  {str(self.ours)[:600]}\n  Redis: {str(self.theirs)[:600]}"


def show(command):
    words = [repr(word)[1:] if isinstance(word, bytes) else str(word) for word in command]
    return " ".join(word if len(word) < 130 else f"{word[:12]}...{word[-4:]}" for word in words)


def reader(kind, key):
    name, *arguments = READERS[kind]
    return [name.encode(), key, *arguments]


def run(connection, steps):
    """The replies of each step."""
    replies = []
    for at in range(0, len(steps), 100):
        chunk = steps[at : at + 100]
        connection.send(*(command for step in chunk for command in step))
        replies += [[connection.read() for _ in step] for step in chunk]
    return replies


def for_reference(step, replies):
    """Adds a read of the population to a random command. Redis must also pop the members that we popped."""
    command, name = step[0], name_of(step[0])
    if name not in RANDOM:
        return step
    if name == "randomkey" or len(command) < 2:
        return [command, ["KEYS", "*"]]
    key, population = command[1], reader(POPULATIONS[name], command[1])
    if name != "spop":
        return [command, population]
    popped = [member for member in flatten(replies[0]) if isinstance(member, bytes)]
    removal = [["SREM", key, *popped]] if popped else []
    return [["COPY", key, "spare"], ["SPOP", "spare", *command[2:]], population, ["DEL", "spare"], *removal]


def compare_step(step, ours, theirs):
    if name_of(step[0]) in RANDOM:
        reply, population = theirs[1:3] if len(theirs) > 2 else theirs
        return None if is_sample(step[0], ours[0], reply, population) else Difference(step[0], ours[0], reply)
    queued = [command for command, reply in zip(step, theirs, strict=True) if reply == "QUEUED"]
    results = list(zip(step, ours, theirs, strict=True))
    if queued and all(isinstance(side[-1], list) and len(side[-1]) == len(queued) for side in (ours, theirs)):
        results[-1:] = zip(queued, ours[-1], theirs[-1], strict=True)
    return next((Difference(*result) for result in results if not agree(*result)), None)


def scan(connection, name, *key):
    """All elements, fetched in small steps."""
    cursor, found = b"0", set()
    while True:
        reply = connection.call(name, *key, cursor, "COUNT", 17)
        if isinstance(reply, Error):
            raise AssertionError(f"{name} failed: {reply.text}")
        cursor = reply[0]
        found.update(groups(reply[1], SCANS[name]))
        if cursor == b"0":
            return [cursor, flatten([list(element) for element in found])]


def compare_lags(ours, theirs, key):
    """A group's lag must be the number of entries after the last one that it has delivered."""
    command = [b"XINFO", b"GROUPS", key]
    entries = [stream_id(entry[0]) for entry in theirs.call("XRANGE", key, "-", "+")]
    for group in ours.call(*command):
        fields = dict(groups(group, 2))
        undelivered = sum(entry > stream_id(fields[b"last-delivered-id"]) for entry in entries)
        if fields[b"lag"] != undelivered:
            return Difference(command, group, f"{undelivered} undelivered entries")
    return None


def stream_id(text):
    return tuple(map(int, text.split(b"-")))


def compare_contents(ours, theirs):
    for database in DATABASES:
        listing = [[b"SELECT", database], [b"KEYS", b"*"], [b"DBSIZE"]]
        keys = theirs.pipeline(listing)[1]
        kinds = dict(zip(keys, theirs.pipeline(["TYPE", key] for key in keys), strict=True))
        for key, kind in kinds.items():
            listing += [[b"TYPE", key], reader(kind, key), [b"PEXPIRETIME", key]]
            if kind == "stream":
                listing.append([b"XINFO", b"STREAM", key, b"FULL", b"COUNT", b"0"])
        if difference := compare_step(listing, ours.pipeline(listing), theirs.pipeline(listing)):
            return difference
        for key, kind in kinds.items():
            if kind == "stream" and (difference := compare_lags(ours, theirs, key)):
                return difference
        for name, *key in [["scan"], *([SCANNERS[kind], key] for key, kind in kinds.items() if kind in SCANNERS)]:
            result = [name.encode(), *key, b"0"], scan(ours, name, *key), scan(theirs, name, *key)
            if not agree(*result):
                return Difference(*result)
    return None


def find_difference(addresses, protocol, steps):
    """Returns the first difference, if any, and the steps that led to it. Erases both servers first."""
    with Connection(addresses[0]) as ours, Connection(addresses[1]) as theirs:
        for connection in (ours, theirs):
            replies = connection.pipeline([["HELLO", protocol], ["FLUSHALL"], ["SCRIPT", "FLUSH"]])
            if replies[1:] != ["OK", "OK"]:
                raise AssertionError(f"cannot erase the server: {replies}")
        our_replies = run(ours, steps)
        their_replies = run(theirs, list(map(for_reference, steps, our_replies)))
        for index, results in enumerate(zip(steps, our_replies, their_replies, strict=True)):
            if difference := compare_step(*results):
                return difference, steps[: index + 1]
        return compare_contents(ours, theirs), steps


def shrink(addresses, protocol, difference, steps):
    """Removes ever smaller runs of steps while the same command still differs."""
    deadline, size = time.monotonic() + SHRINKING_SECONDS, len(steps)
    while size > 1:
        size, at = (min(size, len(steps)) + 1) // 2, 0
        while at < len(steps) and time.monotonic() < deadline:
            found, remaining = find_difference(addresses, protocol, steps[:at] + steps[at + size :])
            if found and found.command == difference.command:
                difference, steps = found, remaining
            else:
                at += size
    return difference, steps


def check(addresses, protocol, steps):
    """None if the servers at the two addresses agree, and otherwise a report."""
    difference, steps = find_difference(addresses, protocol, steps)
    if difference is None:
        return None
    difference, steps = shrink(addresses, protocol, difference, steps)
    commands = [show(command) for step in steps for command in step]
    return "\n".join([f"RESP{protocol}, {len(commands)} commands, ending with:", *commands[-40:], f"=> {difference}"])
