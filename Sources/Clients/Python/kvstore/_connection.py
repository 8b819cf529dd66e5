"""HTTP/1.1 connections and their pool."""

from __future__ import annotations

import contextlib
import math
import os
import re
import socket
import ssl
import threading
import time
from collections.abc import Iterator

from . import _fork
from ._errors import _Garbled
from ._protocol import _Answer, _Request
from ._routing import _Address
from ._validation import LONGEST_TIMEOUT

_LONGEST_HEAD = 64 << 10
"""The size limit of all header lines of a response, in bytes."""
_SEND_BYTES = 1 << 18
_CONNECT_SECONDS = 2.0
_IDLE_SECONDS = 5.0
"""Well below the idle timeouts of servers and proxies, because a request can race with their close."""
_KEPT_CONNECTIONS = 16
"""The maximum number of idle connections per server."""
_STATUS_LINE = re.compile(r"HTTP/1\.([01]) ([1-9]\d\d)(?: .*)?")
_FIELD_NAME = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")
_CHUNK_SIZE = re.compile(r"([0-9A-Fa-f]{1,12})[ \t]*(?:;.*)?")


class _CutOff(ConnectionError):
    """The connection closed before the response was complete."""


class _Connection:
    """A connection to one server, used by one thread at a time.

    It parses HTTP/1.1 (RFC 9112) directly, because http.client limits neither the total time of a response nor the size
    of chunks and trailers.
    """

    def __init__(self, address: _Address, tls: ssl.SSLContext | None, deadline: float) -> None:
        """Raises OSError when there is no connection."""
        self.is_reusable = self.has_sent = False
        """Whether another request may follow, and whether the server may have received all of this one."""
        self.deadline = deadline
        self.patience = LONGEST_TIMEOUT
        """The timeout of each socket call, in seconds."""
        self.process = os.getpid()
        self.opened_at = self.used_at = time.monotonic()
        self.address = address
        self._buffer = bytearray()
        seconds = max(0.001, min(_CONNECT_SECONDS, deadline - time.monotonic()))
        try:
            self._socket = socket.create_connection((address.host, address.port), seconds)
        except ValueError as error:
            raise OSError("invalid host name") from error
        try:
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if address.is_encrypted:
                context = tls or ssl.create_default_context()
                self._socket = context.wrap_socket(self._socket, server_hostname=address.host)
        except BaseException:
            self._socket.close()
            raise

    def close(self) -> None:
        self._socket.close()

    def interrupt(self) -> None:
        """Interrupts a read in another thread."""
        with contextlib.suppress(OSError):
            # That of SSLSocket takes the encryption away from the reading thread, which fails then.
            socket.socket.shutdown(self._socket, socket.SHUT_RDWR)

    def is_at_rest(self) -> bool:
        """Whether the connection is open and has received no unsolicited data."""
        if self._buffer or self.process != os.getpid() or time.monotonic() - self.used_at > _IDLE_SECONDS:
            return False
        try:
            self._socket.settimeout(0)
            self._socket.recv(1)
        except (BlockingIOError, ssl.SSLWantReadError):
            return True
        except OSError:
            pass
        return False

    def ask(self, request: _Request, common: dict[str, str], patience: float, deadline: float) -> _Answer:
        """Sends a request once. The server gets until `patience`, and the response must end by `deadline`.

        Raises OSError if the response is missing or truncated, and _Garbled if it is malformed or too long.
        """
        # Only the server may end a write early, because only it knows whether the write was applied.
        answer = self.begin(request, common, patience, deadline if request.is_write else patience)
        self.deadline = deadline
        answer.body = self.body(answer)
        self.end(answer)
        return answer

    def end(self, answer: _Answer) -> None:
        """Records that the whole response has been read."""
        is_last = "close" in answer.fields.get("connection", "").lower()
        self.is_reusable = answer.is_persistent and answer.is_delimited and not is_last
        self.used_at = time.monotonic()

    def begin(self, request: _Request, common: dict[str, str], patience: float, deadline: float) -> _Answer:
        """Sends a request and reads the response headers by `deadline`. The server gets until `patience`."""
        self.is_reusable = self.has_sent = False
        self.deadline = deadline
        head = request.head(self.address, common, patience - time.monotonic())
        rest = memoryview(head + (request.body or b""))
        while rest:
            self._await()
            # Servers never apply a truncated request.
            self.has_sent = len(rest) <= _SEND_BYTES
            rest = rest[self._socket.send(rest[:_SEND_BYTES]) :]
        left = _LONGEST_HEAD
        while True:
            line = self._line(left)
            left -= len(line)
            found = _STATUS_LINE.fullmatch(line)
            if found is None:
                raise _Garbled("the response is not HTTP")
            fields, left = self._fields(left)
            if int(found[2]) >= 200:
                # Servers of HTTP/1.0 close.
                return _Answer(request, self.address, int(found[2]), fields, is_persistent=found[1] == "1")

    def body(self, answer: _Answer) -> bytes:
        body = bytearray()
        for piece in self.pieces(answer):
            body += piece
            if len(body) > answer.request.limit:
                raise _Garbled(f"the response is longer than {answer.request.limit} bytes")
        return bytes(body)

    def pieces(self, answer: _Answer) -> Iterator[bytes]:
        """The body as it arrives: RFC 9112, section 6.3."""
        length, coding = answer.fields.get("content-length"), answer.fields.get("transfer-encoding")
        if answer.status in (204, 304):
            return
        if coding is not None:
            if coding.lower() != "chunked" or length is not None:
                raise _Garbled("the response length is ambiguous")
            yield from self._chunks()
        elif length is not None:
            if not re.fullmatch(r"[0-9]{1,15}", length):
                raise _Garbled("Content-Length is not a number")
            yield from self._exactly(int(length))
        else:
            with contextlib.suppress(_CutOff):
                while True:
                    yield from self._exactly(1 << 16)

    def _chunks(self) -> Iterator[bytes]:
        while True:
            found = _CHUNK_SIZE.fullmatch(self._line(_LONGEST_HEAD))
            if found is None:
                raise _Garbled("a chunk has no length")
            if int(found[1], 16) == 0:
                self._fields(_LONGEST_HEAD)
                return
            yield from self._exactly(int(found[1], 16))
            if self._line(2):
                raise _Garbled("a chunk is longer than its declared size")

    def _fields(self, left: int) -> tuple[dict[str, str], int]:
        """Fields up to the empty line, and how many bytes of `left` they leave."""
        fields: dict[str, str] = {}
        while line := self._line(left):
            left -= len(line)
            name, colon, value = line.partition(":")
            if not colon or not _FIELD_NAME.fullmatch(name):
                raise _Garbled("a header field has no name")
            name, value = name.lower(), value.strip(" \t")
            fields[name] = f"{fields[name]}, {value}" if name in fields else value
        return fields, left

    def _line(self, limit: int) -> str:
        """One line without its end."""
        start = 0
        while (end := self._buffer.find(b"\n", start)) < 0:
            start = len(self._buffer)
            if start > limit:
                break
            self._receive()
        if not 0 <= end <= limit:
            raise _Garbled("a line or the header section is too long")
        line = self._buffer[:end].removesuffix(b"\r").decode("latin-1")
        del self._buffer[: end + 1]
        return line

    def _exactly(self, count: int) -> Iterator[bytes]:
        while count:
            if not self._buffer:
                self._receive()
            piece = bytes(self._buffer[:count])
            del self._buffer[:count]
            count -= len(piece)
            yield piece

    def _receive(self) -> None:
        self._await()
        data = self._socket.recv(1 << 16)
        if not data:
            raise _CutOff("the connection was closed")
        self._buffer += data

    def _await(self) -> None:
        """Bounds the next call of the socket by the time that is left."""
        left = min(self.patience, self.deadline - time.monotonic())
        if left <= 0:
            raise TimeoutError("timed out")
        self._socket.settimeout(left)


class _Pool:
    """Idle connections."""

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        self._tls = tls
        self._lock = threading.Lock()
        self._connections: dict[_Address, list[_Connection]] = {}
        self._cleared_at = -math.inf
        _fork.register(self)

    def _after_fork(self) -> None:
        self._lock = threading.Lock()
        self.clear()

    def take(self, address: _Address, deadline: float) -> _Connection:
        """Returns an idle connection or opens one. Raises OSError."""
        while True:
            with self._lock:
                kept = self._connections.get(address)
                connection = kept.pop() if kept else None
            if connection is None:
                return self.open(address, deadline)
            if connection.is_at_rest():
                return connection
            connection.close()

    def open(self, address: _Address, deadline: float) -> _Connection:
        return _Connection(address, self._tls, deadline)

    def give_back(self, connection: _Connection) -> None:
        with self._lock:
            kept = self._connections.setdefault(connection.address, [])
            # A probe can finish after the client was closed.
            if connection.is_reusable and connection.opened_at >= self._cleared_at and len(kept) < _KEPT_CONNECTIONS:
                kept.append(connection)
                return
        connection.close()

    def clear(self) -> None:
        with self._lock:
            connections, self._connections = self._connections, {}
            self._cleared_at = time.monotonic()
        for kept in connections.values():
            for connection in kept:
                connection.close()


def _speaks_tls(address: _Address, deadline: float) -> bool:
    """Whether a TLS handshake succeeds. No data is sent, so the certificate is not verified."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    try:
        _Connection(address._replace(is_encrypted=True), context, deadline).close()
    except OSError:
        return False
    return True
