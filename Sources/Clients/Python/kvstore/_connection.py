"""An HTTP/1.1 connection."""

from __future__ import annotations

import contextlib
import math
import os
import ssl
import time
from collections.abc import Generator, Iterator

from ._errors import _Garbled
from ._http_parser import _Head, _Parser
from ._protocol import _Answer, _Request
from ._routing import _Address
from ._runtime import _TLS, _Runtime, _Stream
from ._validation import LONGEST_TIMEOUT

_SEND_BYTES = 1 << 18
_IDLE_SECONDS = 5.0
"""Well below the idle timeouts of servers and proxies, because a request can race with their close."""


class _Connection:
    """A connection to one server, used by one thread or task at a time."""

    def __init__(self, address: _Address, stream: _Stream, opened_at: float) -> None:
        self.is_reusable, self.has_sent = True, False
        """Whether another request may follow, and whether the server may have received all of this one."""
        self.is_new = True
        """Whether no request has begun."""
        self.deadline = math.inf
        self.patience = LONGEST_TIMEOUT
        """How many seconds the server may be silent."""
        self.process = os.getpid()
        self.opened_at, self.used_at = opened_at, time.monotonic()
        self.address = address
        self._stream, self._parser = stream, _Parser()
        self._pieces: Iterator[bytes] = iter(())
        self._has_response = False
        self._head: tuple[_Request, Generator[bytes, None, _Head]] | None = None
        """The request that has been sent, and the parser of its response, until the headers are complete."""
        self._silent_since: float | None = None

    @staticmethod
    async def open(runtime: _Runtime, address: _Address, tls: _TLS) -> _Connection:
        """Raises OSError if it cannot connect."""
        opened_at = time.monotonic()
        try:
            return _Connection(address, await runtime.connect(address, tls), opened_at)
        except OSError:
            raise  # A certificate error is also a ValueError.
        except ValueError as error:
            raise OSError("invalid host name") from error

    def close(self) -> None:
        self._stream.close()

    def interrupt(self) -> None:
        """Interrupts a read in another thread."""
        self._stream.interrupt()

    def is_at_rest(self) -> bool:
        """Whether the connection is open and has received no unsolicited data."""
        if self._parser.buffer or self.process != os.getpid() or time.monotonic() - self.used_at > _IDLE_SECONDS:
            return False
        return self._stream.is_quiet()

    async def ask(self, request: _Request, common: dict[str, str], patience: float, deadline: float) -> _Answer:
        """Sends a request once. The server gets until `patience`, and the response must end by `deadline`.

        Raises OSError if the response is missing or truncated, and _Garbled if it is malformed or too long.
        """
        # Only the server may end a write early, because only it knows whether the write was applied.
        answer = await self.begin(request, common, patience, deadline if request.is_write else patience)
        self.deadline = deadline
        answer.body = await self.body(request.limit)
        self.end(answer)
        return answer

    def end(self, answer: _Answer) -> None:
        """Records that the whole response has been read."""
        is_last = "close" in answer.fields.get("connection", "").lower()
        self.is_reusable = answer.is_persistent and answer.is_delimited and not is_last
        self.used_at = time.monotonic()

    async def begin(self, request: _Request, common: dict[str, str], patience: float, deadline: float) -> _Answer:
        """Sends a request and reads the response headers by `deadline`. The server gets until `patience`."""
        self.is_new = self.is_reusable = self.has_sent = self._has_response = False
        self.deadline = deadline
        head = request.head(self.address, common, patience - time.monotonic())
        rest = memoryview(head + (request.body or b""))
        while rest:
            seconds = self._seconds_left()
            # Servers never apply a truncated request.
            self.has_sent = len(rest) <= _SEND_BYTES
            rest = rest[await self._stream.send(rest[:_SEND_BYTES], seconds) :]
        self._head = (request, self._parser.head())
        return await self._read_head(*self._head)

    @property
    def awaits_response(self) -> bool:
        """Whether the caller gave up after a whole request was sent, and before the response began."""
        return self._head is not None and not self._has_response

    async def discard_response(self, seconds: float) -> None:
        """Reads the response of an abandoned request, so that the connection can be reused. Raises as `ask` does."""
        if self._head is not None:
            self.deadline = time.monotonic() + seconds
            answer = await self._read_head(*self._head)
            await self.body(answer.request.limit)
            self.end(answer)

    async def _read_head(self, request: _Request, parsing: Generator[bytes, None, _Head]) -> _Answer:
        while True:
            try:
                next(parsing)
            except StopIteration as done:
                status, fields, is_persistent = done.value
                break
            await self._receive()
        self._head, self._pieces = None, self._parser.body(status, fields)
        return _Answer(request, self.address, status, fields, is_persistent=is_persistent)

    async def body(self, limit: int) -> bytes:
        body = bytearray()
        while piece := await self.piece():
            body += piece
            if len(body) > limit:
                raise _Garbled(f"the response is longer than {limit} bytes")
        return bytes(body)

    async def piece(self) -> bytes:
        """The next part of the body, or no bytes at its end. A cancelled call can be repeated."""
        for piece in self._pieces:
            if piece:
                return piece
            await self._receive()
        return b""

    async def settle(self) -> None:
        """Waits until the server has finished a cancelled request, or until its deadline, and closes the connection."""
        with contextlib.closing(self), contextlib.suppress(OSError):
            if not self._has_response:
                await self._receive()

    async def _receive(self) -> None:
        # The silence outlasts a cancelled read. Otherwise, polling a watch would never detect a hung server.
        now = time.monotonic()
        if self._silent_since is None:
            self._silent_since = now
        patience = max(0.001, self._silent_since + self.patience - now)
        self._parser.feed(await self._stream.receive(min(patience, self._seconds_left())))
        self._silent_since, self._has_response = None, True

    def _seconds_left(self) -> float:
        left = self.deadline - time.monotonic()
        if left <= 0:
            raise TimeoutError("timed out")
        return left


async def _speaks_tls(runtime: _Runtime, address: _Address) -> bool:
    """Whether a TLS handshake succeeds. No data is sent, so the certificate is not verified."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    try:
        (await _Connection.open(runtime, address._replace(is_encrypted=True), lambda: context)).close()
    except OSError:
        return False
    return True
