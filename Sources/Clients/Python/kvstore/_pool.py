"""Opens and keeps the connections of a client.

A call never connects. It waits for the next free connection, while connectors open more in the background. The work of
connecting is therefore not lost if the call gives up, and a burst of calls does not become a burst of handshakes.
"""

from __future__ import annotations

import contextlib
import copy
import functools
import math
import threading
import time
from collections import OrderedDict, defaultdict

from ._connection import _Connection
from ._errors import _Garbled
from ._routing import _Address
from ._runtime import _Flag, _run, _Runtime
from ._trust import _Trust

_KEPT_CONNECTIONS = 16
"""The maximum number of idle connections per server."""
_CONNECTORS = 8
"""The maximum number of connections that are being opened to one server."""
_ABANDONED_REQUESTS, _ABANDONED_SECONDS = 8, 5.0
"""How many requests to one server may finish after their callers have given up, and for how long."""


class _Demand:
    """A caller's place in the queue for a connection."""

    def __init__(self, served: _Flag) -> None:
        self.served = served
        self.connection: _Connection | None = None
        self.error: OSError | None = None


class _Server:
    """The pool's state for one address. No connection is idle while a caller waits."""

    def __init__(self) -> None:
        self.idle: list[_Connection] = []
        self.waiting: OrderedDict[_Demand, None] = OrderedDict()
        """In arrival order. A thread or task has at most one entry, which it removes by its deadline."""
        self.connectors: set[_Demand] = set()
        """Each is identified by the demand that started it, but serves the whole queue."""
        self.abandoned: set[_Connection] = set()

    def needs_connector(self) -> bool:
        return len(self.connectors) < min(len(self.waiting), _CONNECTORS)

    def accept(self, connection: _Connection) -> bool:
        """Returns False if there is no use for the connection."""
        if self.waiting:
            demand, _ = self.waiting.popitem(last=False)
            demand.connection = connection
            demand.served.set()
        elif len(self.idle) < _KEPT_CONNECTIONS:
            self.idle.append(connection)
        else:
            return False
        return True

    def dismiss(self, error: OSError | None) -> None:
        """Ends every wait. Without an error, the callers queue again."""
        while self.waiting:
            demand, _ = self.waiting.popitem(last=False)
            # A copy has no traceback, which would form a reference cycle with the connector.
            demand.error = copy.copy(error)
            demand.served.set()


class _Pool:
    """Thread-safe."""

    def __init__(self, runtime: _Runtime, trust: _Trust) -> None:
        self.runtime, self._trust = runtime, trust
        self._lock = threading.Lock()
        self._connections: defaultdict[_Address, _Server] = defaultdict(_Server)
        self._cleared_at = -math.inf
        runtime.repair_after_fork(self)

    def _after_fork(self) -> None:
        self._lock = threading.Lock()
        for server in self._connections.values():
            server.waiting.clear()  # The parent's threads may have held the locks of their flags.
        self.clear()

    async def take(self, address: _Address, deadline: float) -> _Connection:
        """Returns a connection that the caller must close or give back. Raises OSError."""
        while True:
            self.runtime.check()
            with self._lock:
                idle = self._connections[address].idle
                connection = idle.pop() if idle else None
            if connection is None:
                connection = await self._wait(address, deadline)
                if connection is None:
                    continue
                # The server's TLS session tickets may still be unread, which would look like unsolicited data.
                if connection.is_new:
                    return connection
            if connection.is_at_rest():
                return connection
            connection.close()

    async def _wait(self, address: _Address, deadline: float) -> _Connection | None:
        """Returns None if the caller must look again."""
        demand, server, is_unstarted = _Demand(self.runtime.flag()), None, True
        try:
            with self._lock:
                server = self._connections[address]
                if server.idle:
                    return None
                server.waiting[demand] = None
                if needs_connector := server.needs_connector():
                    server.connectors.add(demand)
            if needs_connector:
                self._start_connector(address, server, demand)
            is_unstarted = False
            await demand.served.wait(deadline - time.monotonic())
            with self._lock:
                if demand in server.waiting:
                    raise TimeoutError("timed out")
        except BaseException:
            if server is not None:
                with self._lock:
                    server.waiting.pop(demand, None)
                    if is_unstarted:  # After KeyboardInterrupt, later callers must not rely on this connector.
                        server.connectors.discard(demand)
            if demand.connection is not None:
                self.give_back(demand.connection)
            raise
        if demand.error is not None:
            raise copy.copy(demand.error)  # Again, to avoid a cycle with this frame.
        return demand.connection

    def _start_connector(self, address: _Address, server: _Server, identity: _Demand) -> None:
        work = functools.partial(self._connect, address, server, identity)
        try:
            self.runtime.spawn(work, "kvstore-connector")
        except RuntimeError:
            # The process is at its thread limit, or the interpreter is exiting.
            # A task always starts, because `take` has checked the runtime.
            _run(work())

    async def _connect(self, address: _Address, server: _Server, identity: _Demand) -> None:
        """Opens connections for as long as more callers wait than the other connectors will serve."""
        try:
            while True:
                connection = await _Connection.open(self.runtime, address, self._trust.context)
                with self._lock:
                    is_kept = self._connections.get(address) is server and server.accept(connection)
                    server.connectors.discard(identity)
                    if continues := server.needs_connector():
                        server.connectors.add(identity)
                if not is_kept:
                    connection.close()
                if not continues:
                    return
        except BaseException as error:
            with self._lock:
                server.connectors.discard(identity)
                server.dismiss(error if isinstance(error, OSError) else ConnectionAbortedError(repr(error)))
            if not isinstance(error, OSError):
                raise

    def abandon(self, connection: _Connection) -> None:
        """Like `give_back`, after a timeout or a cancellation. The request finishes in the background.

        If a caller's deadline fits a request, but not a handshake as well, closing the connection would make every
        later call fail on a new connection too.
        """
        with self._lock:
            abandoned = self._connections[connection.address].abandoned
            if is_kept := connection.awaits_response and len(abandoned) < _ABANDONED_REQUESTS:
                abandoned.add(connection)
        if is_kept:
            with contextlib.suppress(RuntimeError):  # The client is closed, or no thread can start.
                self.runtime.spawn(functools.partial(self._finish, connection, abandoned), "kvstore-abandoned")
                return
        with self._lock:
            abandoned.discard(connection)
        connection.close()

    async def _finish(self, connection: _Connection, abandoned: set[_Connection]) -> None:
        try:
            with contextlib.suppress(OSError, _Garbled):  # The caller has already had its error.
                await connection.discard_response(_ABANDONED_SECONDS)
        finally:
            with self._lock:
                abandoned.discard(connection)
            self.give_back(connection)

    def give_back(self, connection: _Connection) -> None:
        with self._lock:
            # A probe can finish after the client was closed.
            is_wanted = connection.is_reusable and connection.opened_at >= self._cleared_at
            if is_wanted and self._connections[connection.address].accept(connection):
                return
        connection.close()

    def clear(self) -> None:
        """Closes the idle connections now, and the others when they become free."""
        with self._lock:
            servers, self._connections = self._connections, defaultdict(_Server)
            self._cleared_at = time.monotonic()
            for server in servers.values():
                server.dismiss(None)
        for server in servers.values():
            for connection in server.idle:
                connection.close()
