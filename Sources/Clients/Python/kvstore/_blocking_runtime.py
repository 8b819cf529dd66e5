"""The runtime of the blocking client. Its coroutines block the thread and never suspend."""

from __future__ import annotations

import contextlib
import socket
import ssl
import sys
import threading
import time
from collections.abc import Callable

from . import _fork
from ._lane import _Lane, _Send
from ._routing import _Address
from ._runtime import _CONNECT_SECONDS, _TLS, _run, _Work


class _BlockingStream:
    def __init__(self, address: _Address, tls: _TLS) -> None:
        self._socket = socket.create_connection((address.host, address.port), _CONNECT_SECONDS)
        try:
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if address.is_encrypted:
                self._socket = tls().wrap_socket(self._socket, server_hostname=address.host)
        except BaseException:
            self._socket.close()
            raise

    async def send(self, data: memoryview, seconds: float) -> int:
        self._socket.settimeout(seconds)
        return self._socket.send(data)

    async def receive(self, seconds: float) -> bytes:
        self._socket.settimeout(seconds)
        return self._socket.recv(1 << 16)

    def is_quiet(self) -> bool:
        try:
            self._socket.settimeout(0)
            self._socket.recv(1)
        except (BlockingIOError, ssl.SSLWantReadError):
            return True
        except OSError:
            pass
        return False

    def interrupt(self) -> None:
        with contextlib.suppress(OSError):
            # SSLSocket.shutdown would remove the TLS state that the reading thread is using.
            socket.socket.shutdown(self._socket, socket.SHUT_RDWR)

    def close(self) -> None:
        self._socket.close()


class _BlockingFlag:
    def __init__(self) -> None:
        self._event = threading.Event()

    def set(self) -> None:
        self._event.set()

    def is_set(self) -> bool:
        return self._event.is_set()

    async def wait(self, seconds: float) -> None:
        self._event.wait(seconds)


class _BlockingSignal:
    def __init__(self) -> None:
        # `with` on a Condition runs Python code, in which KeyboardInterrupt could leave the lock held.
        self.lock = threading.RLock()
        self._condition = threading.Condition(self.lock)

    async def wait(self, seconds: float) -> None:
        self._condition.wait(seconds)

    def notify_all(self) -> None:
        self._condition.notify_all()


def _start(thread: threading.Thread) -> None:
    # Before Python 3.12, `start` would wait forever.
    if sys.is_finalizing():
        raise RuntimeError("the interpreter is exiting")
    thread.start()


class _BlockingRuntime:
    """Implements `_Runtime` with sockets and daemon threads."""

    def check(self) -> None:
        """Any thread may use a blocking client, even after `close`."""
        _fork.repair()

    async def connect(self, address: _Address, tls: _TLS) -> _BlockingStream:
        return _BlockingStream(address, tls)

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    def spawn(self, work: _Work, name: str) -> None:
        _start(threading.Thread(target=lambda: _run(work()), name=name, daemon=True))

    def call_later(self, seconds: float, callback: Callable[[], None]) -> threading.Timer:
        timer = threading.Timer(seconds, callback)
        timer.daemon = True
        _start(timer)
        return timer

    def flag(self) -> _BlockingFlag:
        return _BlockingFlag()

    def signal(self) -> _BlockingSignal:
        return _BlockingSignal()

    def lane(self, send: _Send, is_write: bool) -> _Lane:
        return _Lane(send, is_write)

    def repair_after_fork(self, instance: _fork._Forkable) -> None:
        _fork.register(instance)
