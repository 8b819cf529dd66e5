"""Addresses in front of servers that pass everything on and keep what was said."""

import collections
import re
import socket
import struct
import threading
from collections.abc import Iterator

HELLO, WELCOME, PING, MESSAGES = 1, 2, 4, 5
GREETINGS = {HELLO: "hello", WELCOME: "welcome", PING: "ping", 8: "checksum"}


class Tap:
    """Listens on the loopback for one server, which listens there, too."""

    def __init__(self, port: int, target: int) -> None:
        self.target = target
        self.streams: list[bytearray] = []
        """One direction of a connection each: what the caller said, then what was answered."""
        self.listener = socket.create_server(("127.0.0.1", port))
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        while True:
            near, _ = self.listener.accept()
            try:
                far = socket.create_connection(("127.0.0.1", self.target), 2)
            except OSError:
                near.close()
                continue
            far.settimeout(None)
            for source, sink in ((near, far), (far, near)):
                stream = bytearray()
                self.streams.append(stream)
                threading.Thread(target=self._pass, args=(source, sink, stream), daemon=True).start()

    def _pass(self, source: socket.socket, sink: socket.socket, stream: bytearray) -> None:
        try:
            while data := source.recv(65_536):
                stream += data
                sink.sendall(data)
            sink.shutdown(socket.SHUT_WR)
        except OSError:
            for end in (source, sink):
                end.close()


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
