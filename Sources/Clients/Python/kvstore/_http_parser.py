"""Parses HTTP/1.1 responses (RFC 9112) without doing I/O.

http.client is unsuitable, because it limits neither the total time of a response nor the size of chunks and trailers.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Generator, Iterator

from ._errors import _Garbled

_LONGEST_HEAD = 64 << 10
"""The size limit of all header lines of a response, in bytes."""
_STATUS_LINE = re.compile(r"HTTP/1\.([01]) ([1-9]\d\d)(?: .*)?")
_FIELD_NAME = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")
_CHUNK_SIZE = re.compile(r"([0-9A-Fa-f]{1,12})[ \t]*(?:;.*)?")

_Head = tuple[int, dict[str, str], bool]
"""The status, the headers with lowercase names, and whether the connection is persistent."""


class _CutOff(ConnectionError):
    """The connection closed before the response was complete."""


class _Parser:
    """The responses on one connection. A generator yields b"" when it needs another call of `feed`."""

    def __init__(self) -> None:
        self.buffer = bytearray()
        self._is_closed = False

    def feed(self, data: bytes) -> None:
        """Empty data means that the peer has closed the connection."""
        self.buffer += data
        self._is_closed = not data

    def head(self) -> Generator[bytes, None, _Head]:
        """Skips informational responses."""
        left = _LONGEST_HEAD
        while True:
            line = yield from self._line(left)
            found = _STATUS_LINE.fullmatch(line)
            if found is None:
                raise _Garbled("the response is not HTTP")
            fields, left = yield from self._fields(left - len(line))
            if int(found[2]) >= 200:
                # HTTP/1.0 servers close the connection.
                return int(found[2]), fields, found[1] == "1"

    def body(self, status: int, fields: dict[str, str]) -> Iterator[bytes]:
        """The body as it arrives: RFC 9112, section 6.3."""
        length, coding = fields.get("content-length"), fields.get("transfer-encoding")
        if status in (204, 304):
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
            found = _CHUNK_SIZE.fullmatch((yield from self._line(_LONGEST_HEAD)))
            if found is None:
                raise _Garbled("a chunk has no length")
            if int(found[1], 16) == 0:
                yield from self._fields(_LONGEST_HEAD)
                return
            yield from self._exactly(int(found[1], 16))
            if (yield from self._line(2)):
                raise _Garbled("a chunk is longer than its declared size")

    def _fields(self, left: int) -> Generator[bytes, None, tuple[dict[str, str], int]]:
        """Fields up to the empty line, and how many bytes of `left` they leave."""
        fields: dict[str, str] = {}
        while line := (yield from self._line(left)):
            left -= len(line)
            name, colon, value = line.partition(":")
            if not colon or not _FIELD_NAME.fullmatch(name):
                raise _Garbled("a header field has no name")
            name, value = name.lower(), value.strip(" \t")
            fields[name] = f"{fields[name]}, {value}" if name in fields else value
        return fields, left

    def _line(self, limit: int) -> Generator[bytes, None, str]:
        """One line without its end."""
        start = 0
        while (end := self.buffer.find(b"\n", start)) < 0:
            start = len(self.buffer)
            if start > limit:
                break
            yield from self._more()
        if not 0 <= end <= limit:
            raise _Garbled("a line or the header section is too long")
        line = self.buffer[:end].removesuffix(b"\r").decode("latin-1")
        del self.buffer[: end + 1]
        return line

    def _exactly(self, count: int) -> Iterator[bytes]:
        while count:
            while not self.buffer:
                yield from self._more()
            piece = bytes(self.buffer[:count])
            del self.buffer[:count]
            count -= len(piece)
            yield piece

    def _more(self) -> Iterator[bytes]:
        yield b""
        if self._is_closed:
            raise _CutOff("the connection was closed")
