"""The configuration and the retry loop, which the blocking client and the asyncio client share."""

from __future__ import annotations

import functools
import os
from collections.abc import Callable, Iterable
from datetime import timedelta
from typing import TYPE_CHECKING, Self

from ._connection import _Connection
from ._errors import Invalid, NotApplied, Unavailable
from ._pool import _Pool
from ._protocol import Parsed, _Answer, _Request
from ._router import _Router
from ._routing import _Address, _Attempts
from ._runtime import _Runtime
from ._topology import _Topology
from ._trust import _Trust
from ._types import Operation
from ._validation import _TOKEN, _timeout

if TYPE_CHECKING:
    from ._watcher import _Watcher


# Not an ABC, because a metaclass could conflict with that of an application's subclass.
class _BaseClient:
    _cancelled_writes: list[_Connection] | None = None
    """Set in the copy that a lock uses. It collects the connections of writes that were cancelled in flight."""

    def __init__(
        self,
        addresses: str | Iterable[str],
        *,
        token: str | None = None,
        ca: str | os.PathLike[str] | None = None,
        timeout: float | timedelta = 10.0,
        discover: bool = True,
        combine: bool = True,
    ) -> None:
        """Creates a client without connecting.

        The first call asks all addresses for the cluster map. If you omit the controller, list every node
        that should receive requests directly.

        Args:
            addresses: the controller or nodes, as `host:port`, `http://...` or `https://...`, with a path if a proxy
                serves them under one. One is enough; more allow failover if it is down.
            token: a bearer token from `kv security`.
            ca: the path of the cluster's `ca.crt`. New connections use its latest content. The default is the system's
                trust store. Addresses without a scheme use TLS if `token` or `ca` is set.
            timeout: the time limit of a call in seconds, up to one day. It includes connecting and retries. It applies
                to each page of a listing and to each 1000 operations of a batch. The `timeout` argument of a call
                overrides it.
            discover: if False, the client connects only to `addresses`, never to the addresses in the cluster map.
            combine: if False, every call is a separate request, even if many calls run concurrently.

        Raises:
            Invalid: an address, the token or the timeout is invalid, or the token would be sent to another machine
                without TLS.
            OSError: `ca` cannot be read.
        """
        timeout = _timeout(timeout)
        if token is not None and not _TOKEN.fullmatch(token):
            raise Invalid("a token may contain only letters, digits and . _ ~ + / - =")
        is_secure = token is not None or ca is not None
        texts = [addresses] if isinstance(addresses, str) else addresses
        given = [_Address.parse(text, is_secure) for text in texts]
        if not given:
            raise Invalid("at least one address is required")
        for address in given:
            if token is not None and not address.is_private:
                raise Invalid(f"cannot send the token to {address} in clear text; use https://")
        path = os.path.abspath(ca) if ca else None
        trust = _Trust(path)
        if any(address.is_encrypted for address in given):
            trust.context()  # A wrong path fails here, and not in the first call.
        self._timeout = timeout
        fields = {"User-Agent": "kvstore-python"} | ({"Authorization": f"Bearer {token}"} if token else {})
        pool = _Pool(self._create_runtime(), trust)
        self._router = _Router(_Topology(given, token is not None, discover), pool, fields, timeout, combine)
        urls = [str(address) for address in given]
        self._recreate = functools.partial(
            type(self), urls, token=token, ca=path, timeout=timeout, discover=discover, combine=combine
        )

    def _create_runtime(self) -> _Runtime:
        """Called once, by `__init__`."""
        raise NotImplementedError

    def _new_lock_watch(self, key: str) -> _Watcher:
        """A watch of one key, without values, that has not started."""
        raise NotImplementedError

    def _limited_to(self, timeout: float | timedelta | None) -> Self:
        """A copy with another timeout, which shares connections and routing. None returns this client."""
        if timeout is None:
            return self
        copy = object.__new__(type(self))
        vars(copy).update(vars(self), _timeout=_timeout(timeout))
        return copy

    async def _call(
        self,
        request: _Request,
        parse: Callable[[_Answer], Parsed],
        attempts: _Attempts | None = None,
        operation: Operation | None = None,
    ) -> Parsed:
        """Sends a request, and retries until the timeout while it has definitely had no effect."""
        attempts = attempts or _Attempts(self._timeout)
        while True:
            try:
                return await self._router.attempt(request, parse, attempts, operation, self._cancelled_writes)
            except (NotApplied, Unavailable) as error:
                if not await attempts.pause(self._router.runtime):
                    if request.is_write and isinstance(error, Unavailable):
                        # The request was not sent.
                        raise NotApplied(str(error), code=error.code) from error
                    raise
