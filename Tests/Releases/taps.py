"""Addresses in front of servers that pass everything on and keep what was said."""

import collections
import re
import socket
import struct
from collections.abc import Iterator

from harness.relay import Relay, receive, send

HELLO, WELCOME, PING, MESSAGES = 1, 2, 4, 5
GREETINGS = {HELLO: "hello", WELCOME: "welcome", PING: "ping", 8: "checksum"}


class Tap(Relay):
    def __init__(self, target: tuple[str, int], address: tuple[str, int]) -> None:
        self.streams: list[bytearray] = []
        """One direction of a connection each."""
        super().__init__(target, address)

    async def copy(self, source: socket.socket, sink: socket.socket) -> None:
        self.streams.append(stream := bytearray())
        while data := await receive(source):
            stream += data
            await send(sink, data)


def frames(stream: bytes) -> Iterator[bytes]:
    """The whole frames of one direction between peers: u32 length, u8 kind, content."""
    position = 0
    while position + 4 <= len(stream):
        end = position + 4 + struct.unpack_from("<I", stream, position)[0]
        if end > len(stream):
            return
        yield bytes(stream[position:end])
        position = end


def chosen_frames(taps: list[Tap], longest: int = 1500, examples: int = 2) -> list[tuple[str, bytes]]:
    """A few frames of each kind, and of messages a few for each that a frame begins with, the longest ones."""
    found: dict[str, set[bytes]] = collections.defaultdict(set)
    for tap in taps:
        for stream in list(tap.streams):
            for frame in frames(bytes(stream)):
                if len(frame) > longest:
                    continue
                found[GREETINGS.get(frame[4]) or f"messages-{frame[5]}"].add(frame)
    return [
        (name, frame)
        for name in sorted(found, key=lambda name: (len(name), name))
        for frame in sorted(found[name], key=lambda frame: (-len(frame), frame))[: 1 if "-" not in name else examples]
    ]


def bodies(stream: bytes) -> Iterator[bytes]:
    """The JSON documents in one direction of an HTTP connection; all of them say their length."""
    position = 0
    while (end := stream.find(b"\r\n\r\n", position)) >= 0:
        length = re.search(rb"content-length: *(\d+)", stream[position:end], re.IGNORECASE)
        position = end + 4 + (int(length[1]) if length else 0)
        body = stream[end + 4 : position]
        if length and len(body) == int(length[1]) and body.startswith(b"{"):
            yield body
