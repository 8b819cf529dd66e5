"""A TCP forwarder with switchable faults, in place of a tunnel, a port mapping or a broken network."""

import contextlib
import socket
import threading

from harness.ports import free_address


def background(work, *arguments):
    thread = threading.Thread(target=work, args=arguments, daemon=True)
    thread.start()
    return thread


class Relay:
    """`fault` is None, an address to forward to instead of `target`, or one of:

    refuse  nothing listens
    drop    connection attempts time out, and open connections are silent
    hang    connections are accepted but silent
    close   connections are closed after their first bytes
    lose    a POST is forwarded, and its connection is closed instead of the response"""

    def __init__(self):
        self.address, self.target, self.fault = free_address(), None, "refuse"
        self.sockets, self.listener, self.accepting = [], None, None
        self.writes = self.responses = 0
        self.replacements = {}
        """Bytes to replace in transit, with others of the same length."""

    def set(self, fault):
        if fault == self.fault:
            return
        if self.listener:
            self.listener.shutdown(socket.SHUT_RDWR)
            if self.accepting:
                self.accepting.join()
            self.listener.close()
        self.fault, self.listener, self.accepting = fault, None, None
        while fault not in ("drop", "hang", "lose") and self.sockets:
            with self.sockets.pop() as connection, contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)
        if fault == "drop":
            # The kernel drops connection attempts while the accept queue is full.
            self.listener = socket.create_server(self.address, backlog=0)
            self.sockets.append(filler := socket.socket())
            filler.setblocking(False)
            filler.connect_ex(self.address)
        elif fault != "refuse":
            self.listener = socket.create_server(self.address)
            self.accepting = background(self._accept)

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, server = self.listener.accept()[0], socket.socket()
                self.sockets += [client, server]
                server.connect_ex(self.fault if isinstance(self.fault, tuple) else self.target)
                is_doomed = threading.Event()
                background(self._pump, client, server, is_doomed, True)
                background(self._pump, server, client, is_doomed, False)

    def _pump(self, source, sink, is_doomed, is_request):
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while (data := source.recv(65_536)) and self.fault != "close" and (is_request or not is_doomed.is_set()):
                if data.startswith(b"POST /kv/"):
                    self.writes += 1
                    if self.fault == "lose":
                        is_doomed.set()
                self.responses += not is_request
                for old, new in self.replacements.items():
                    data = data.replace(old, new)
                if self.fault not in ("drop", "hang"):
                    sink.sendall(data)
        for end in (source, sink):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
