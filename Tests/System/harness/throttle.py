"""A TCP proxy with a limited bandwidth."""

import contextlib
import socket
import threading
import time

from .ports import free_address

# A large receive buffer would be a long queue in the network, which no message can overtake.
BUFFER_BYTES = 64 << 10


class Throttle:
    """Forwards connections to `target`, each at `bytes_per_second` in each direction, until the process exits."""

    def __init__(self, bytes_per_second):
        self.address, self.target, self._rate = free_address(), None, bytes_per_second
        self._listener = socket.create_server(self.address)
        self._listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BUFFER_BYTES)
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        while True:
            near = self._listener.accept()[0]
            try:
                far = socket.create_connection(self.target)
            except OSError:
                near.close()
                continue
            for source, destination in ((near, far), (far, near)):
                source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=self._copy, args=(source, destination), daemon=True).start()

    def _copy(self, source, destination):
        idle_at = 0.0
        with contextlib.suppress(OSError):
            while data := source.recv(BUFFER_BYTES):
                # A few milliseconds of credit make up for late wake-ups.
                idle_at = max(idle_at, time.monotonic() - 0.02) + len(data) / self._rate
                time.sleep(max(0, idle_at - time.monotonic()))
                destination.sendall(data)
        for end in (source, destination):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
