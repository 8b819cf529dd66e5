"""A small Redis client that never retries, and whose replies keep their RESP types."""

import socket
from dataclasses import dataclass


@dataclass(frozen=True)
class Error:
    """An error reply. It is returned, not raised."""

    text: str

    @property
    def code(self):
        return self.text.partition(" ")[0]


@dataclass(frozen=True)
class Aggregate:
    """A RESP3 map (`%`), set (`~`) or push (`>`). The items of a map are [key, value] lists."""

    kind: str
    items: list


@dataclass(frozen=True)
class NullArray:
    """RESP2's `*-1`. Other nulls are None."""


def to_bytes(argument):
    return argument if isinstance(argument, bytes) else str(argument).encode()


def encode(command):
    return b"*%d\r\n" % len(command) + b"".join(b"$%d\r\n%b\r\n" % (len(part), part) for part in map(to_bytes, command))


class Connection:
    """Simple strings are `str`, bulk strings `bytes` and arrays lists. `tls` is an SSL context."""

    def __init__(self, address, timeout=120, tls=None):
        self.socket = socket.create_connection(address, timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=address[0])
        self.input = self.socket.makefile("rb")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.input.close()
        self.socket.close()

    def send(self, *commands):
        self.socket.sendall(b"".join(map(encode, commands)))

    def call(self, *command):
        self.send(command)
        return self.read()

    def pipeline(self, commands):
        """Sends all commands before it reads, so their replies must fit the server's buffers."""
        commands = list(commands)
        self.send(*commands)
        return [self.read() for _ in commands]

    def read(self):
        """The next reply. Raises ConnectionError if the server closed the connection."""
        line = self.input.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("the server closed the connection")
        kind, text = chr(line[0]), line[1:-2].decode("latin-1")
        match kind:
            case "+":
                return text
            case "-":
                return Error(text)
            case ":" | "(":
                return int(text)
            case ",":
                return float(text)
            case "#":
                return text == "t"
            case "_":
                return None
            case "$" | "=":
                return None if text == "-1" else self._bulk(int(text))[4 if kind == "=" else 0 :]
            case "*":
                return NullArray() if text == "-1" else [self.read() for _ in range(int(text))]
            case "~" | ">":
                return Aggregate(kind, [self.read() for _ in range(int(text))])
            case "%":
                return Aggregate(kind, [[self.read(), self.read()] for _ in range(int(text))])
        raise ValueError(f"not a RESP reply: {line[:100]!r}")

    def _bulk(self, length):
        data = self.input.read(length + 2)
        if len(data) < length + 2:
            raise ConnectionError("the server closed the connection within a reply")
        if not data.endswith(b"\r\n"):
            raise ValueError(f"a bulk string is longer than its announced {length} bytes")
        return data[:-2]
