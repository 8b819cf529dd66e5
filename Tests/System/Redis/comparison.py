"""Decides whether our reply to a command is as correct as redis-server's."""

from generator import FIXED_DATES, WRAPPERS, name_of, number
from harness.resp import Aggregate, Error

UNORDERED = {"keys", "smembers", "sinter", "sunion", "sdiff", "hkeys", "hvals"}
SCANS = {"scan": 1, "sscan": 1, "hscan": 2, "zscan": 2}
"""The number of items that make up an element."""
TIMES = {"ttl": 1, "expiretime": 1, "pttl": 1_000, "pexpiretime": 1_000}
"""Units per second."""
OPEN_ENDED = ("ERR Unsupported option ", "ERR string exceeds maximum allowed size ", "ERR Unrecognized XCLAIM option ")
OPEN_ENDED += ("NOGROUP No such key ", "NOGROUP No such consumer group ", "ERR Unbalanced ")
"""The rest of these errors differs: we quote at most 128 bytes of an argument, name our own setting, or follow 7.2."""
VOLATILE_INFO = {b"radix-tree-keys", b"radix-tree-nodes", b"idle", b"inactive", b"seen-time", b"active-time"}
TOLERANCE = 1_000
"""The two servers run a command at most this many seconds apart. Generated times differ by ten times as much."""


def flatten(reply):
    if isinstance(reply, Aggregate):
        reply = reply.items
    return [leaf for item in reply for leaf in flatten(item)] if isinstance(reply, list) else [reply]


def groups(reply, size):
    leaves = flatten(reply)
    return [tuple(leaves[at : at + size]) for at in range(0, len(leaves), size)]


def shape(reply):
    """The reply with types in place of its values."""
    if isinstance(reply, Aggregate):
        return reply.kind, shape(reply.items)
    return [shape(item) for item in reply] if isinstance(reply, list) else type(reply)


def same(ours, theirs, has_scores):
    """Redis 7.0 prints scores with 17 digits, and we print the shortest form. Its small sets lose the sign of 0."""
    if ours == theirs:
        return True
    score = number(ours, float) if has_scores and isinstance(ours, bytes) and isinstance(theirs, bytes) else None
    return score is not None and (b"%.17g" % score == theirs or {ours, theirs} == {b"0", b"-0"})


def same_leaves(ours, theirs, has_scores):
    ours, theirs = flatten(ours), flatten(theirs)
    return len(ours) == len(theirs) and all(same(*pair, has_scores) for pair in zip(ours, theirs, strict=True))


def in_order(reply, size):
    return [list(group) for group in sorted(groups(reply, size))]


def comparable_info(reply):
    """XINFO without times, internals and idle consumers, which Redis 7.2 creates earlier than 7.0 does."""
    if isinstance(reply, Aggregate):
        return reply.kind, comparable_info([part for pair in reply.items for part in pair])
    if not isinstance(reply, list):
        return reply
    if reply[:1] not in ([b"name"], [b"length"]):
        return [each for each in map(comparable_info, reply) if each not in ({}, ("%", {}))]
    fields = {name: value for name, value in zip(reply[::2], reply[1::2], strict=True) if name not in VOLATILE_INFO}
    if b"lag" not in fields and fields.get(b"pending") in (0, []):
        return {}
    fields.pop(b"lag", None)  # Redis estimates it. `differential.compare_lags` checks ours against Redis's entries.
    if isinstance(fields.get(b"consumers"), int):
        del fields[b"consumers"]
    if isinstance(fields.get(b"pending"), list):
        fields[b"pending"] = [row[:-2] + row[-1:] for row in fields[b"pending"]]
    return {name: value if "entr" in name.decode() else comparable_info(value) for name, value in fields.items()}


def agree(command, ours, theirs):
    if name_of(command) == "eval" and command[1:2] and command[1] in WRAPPERS:
        command = command[3:]
    name = name_of(command)
    has_scores = name.startswith(("z", "bz"))
    if name == "lcs" and isinstance(theirs, Error) and "proto-max-bulk-len" in theirs.text:
        return True  # The reference has our limit on values, and applies it to this command's table too.
    if isinstance(ours, Error) or isinstance(theirs, Error):
        return same_error(ours, theirs)
    if name in SCANS and isinstance(ours, list) and isinstance(theirs, list):
        # Only complete scans are comparable. `contents` follows cursors.
        if (ours[0], theirs[0], command[1 if name == "scan" else 2]) != (b"0", b"0", b"0"):
            return ours[0].isdigit() and len(ours[1]) % SCANS[name] == 0
        return same_leaves(in_order(ours[1], SCANS[name]), in_order(theirs[1], SCANS[name]), has_scores)
    if name == "xinfo":
        return comparable_info(ours) == comparable_info(theirs)
    if shape(ours) != shape(theirs):
        return False
    if name == "xgroup" and command[1].upper() == b"CREATECONSUMER":
        return ours <= theirs  # As in Redis 7.2, a read or claim that finds nothing has created the consumer.
    if name == "xpending" and len(command) > 3 and isinstance(ours, list):
        rows = zip(ours, theirs, strict=True)
        return all(a[:2] + a[3:] == b[:2] + b[3:] and abs(a[2] - b[2]) <= TOLERANCE * 1_000 for a, b in rows)
    if name in UNORDERED or name == "hgetall":
        size = 2 if name == "hgetall" else 1
        return in_order(ours, size) == in_order(theirs, size)
    if name in TIMES and isinstance(ours, int) and min(ours, theirs) > 0:
        is_exact = "expiretime" in name and theirs >= FIXED_DATES * TIMES[name]
        return abs(ours - theirs) <= (0 if is_exact else TOLERANCE * TIMES[name])
    return same_leaves(ours, theirs, has_scores)


def same_error(ours, theirs):
    if not isinstance(ours, Error) or not isinstance(theirs, Error):
        return False
    return ours == theirs or any(ours.text.startswith(start) and theirs.text.startswith(start) for start in OPEN_ENDED)


def is_sample(command, ours, theirs, population):
    """Whether a random reply has the form of Redis's, and consists of elements of `population`."""
    if isinstance(ours, Error) or isinstance(theirs, Error):
        return same_error(ours, theirs)
    if shape(ours) != shape(theirs):
        return False
    if flatten(theirs) in ([], [None]):
        return True
    name = name_of(command)
    elements = dict(groups(population, 2)) if name in ("hrandfield", "zrandmember") else set(flatten(population))
    sample = groups(ours, 2 if len(command) == 4 else 1)
    may_repeat = len(command) > 2 and command[2].startswith(b"-")
    return (may_repeat or len(set(sample)) == len(sample)) and all(
        member in elements and all(same(value, elements[member], name == "zrandmember") for value in values)
        for member, *values in sample
    )
