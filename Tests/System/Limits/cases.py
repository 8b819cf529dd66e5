"""What the Redis and HTTP cases share: their sizes, and the outcomes that a request may have."""

import concurrent.futures
import contextlib
import enum
import socket
import struct
import time
from dataclasses import dataclass

MIB = 1 << 20
VALUE_BYTES = MIB
REDIS_VALUE_BYTES = 8 * MIB
KEY_BYTES = 64 << 10
PATIENCE = 90
"""The seconds after which a request counts as hung."""

SIZES = {
    # name: (full form, short form)
    "elements": (300_000, 20_000),
    "copied_elements": (50_000, 4_000),
    "tiny_elements": (12_000_000, 1_000_000),
    "keys": (210_000, 12_000),
    "http_keys": (30_000, 3_000),
    "arguments": (MIB - 8, 20_000),
    "read_keys": (24_990, 2_000),
    "written_keys": (4_990, 500),
    "staged_keys": (299_990, 6_000),
    "staged_values": (159, 17),
    "sent_values": (143, 41),
    "read_values": (63, 4),
    "written_values": (15, 2),
    "fat_reads": (7, 1),
    "operands": (50, 3),
    "queued": (100_000, 5_000),
    "watched": (10_000, 1_000),
    "patterns": (1_024, 64),
    "pattern_bytes": (128, 4),
    "lcs_bytes": (4_096, 1_024),
    "value_bytes": (VALUE_BYTES, VALUE_BYTES),
    "clients": (6, 3),
    "crowd": (48, 12),
    "blocked_seconds": (20, 2),
    "departing_clients": (24, 6),
    "departure_seconds": (10, 1),
    "watches": (400, 400),
    "too_many_reads": (300_001, 300_001),
    "too_many_writes": (300_001, 300_001),
    "too_many_queued": (300_001, 300_001),
}


def choose_sizes(is_short, scale):
    return {name: max(min(pair[is_short], 3), int(pair[is_short] * scale)) for name, pair in SIZES.items()}


class Outcome(enum.Enum):
    SERVED = "served"
    REJECTED = "rejected"
    """With an error that names a limit."""
    OVERLOADED = "overloaded"
    """One of the documented ways in which a busy server sheds load."""
    WRONG = "wrong"


LEGAL = frozenset({Outcome.SERVED})
BEYOND = frozenset({Outcome.REJECTED})
EITHER = LEGAL | BEYOND
IN_A_CROWD = EITHER | {Outcome.OVERLOADED}


@dataclass(frozen=True)
class Result:
    outcome: Outcome
    detail: str = ""


@dataclass(frozen=True)
class Step:
    """One request of a case, or the same request from many clients."""

    label: str
    allowed: frozenset
    results: list

    def find_problem(self, is_scaled):
        """Scaled-down requests need not exceed their limit."""
        allowed = self.allowed | LEGAL if is_scaled else self.allowed
        expected = " or ".join(sorted(outcome.value for outcome in self.allowed))
        for result in self.results:
            if result.outcome not in allowed:
                return f"expected {expected}, but got {result.outcome.value}: {result.detail}"
        if all(result.outcome is Outcome.OVERLOADED for result in self.results):
            return f"no client was served: {self.results[0].detail}"
        return None


def depart_repeatedly(address, request, seconds):
    """Sends the bytes and resets the connection, again and again, which leaves the server with work for nobody."""
    deadline, count = time.monotonic() + seconds, 0
    while time.monotonic() < deadline:
        with socket.create_connection(address, PATIENCE) as connection, contextlib.suppress(ConnectionError):
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            connection.sendall(request)
            count += 1
            # A reset discards what the server has not read.
            time.sleep(0.2)
    return Result(Outcome.SERVED) if count else Result(Outcome.OVERLOADED, "the server closed every connection")


def concurrently(count, send):
    """The results of `send(number)` from `count` threads."""
    with concurrent.futures.ThreadPoolExecutor(count) as pool:
        return list(pool.map(send, range(count)))
