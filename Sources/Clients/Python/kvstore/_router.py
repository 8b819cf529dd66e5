"""Sends each attempt of a call to a usable server, and probes the others in the background."""

from __future__ import annotations

import asyncio
import functools
import json
import random
import ssl
import time
from collections.abc import Callable
from typing import NamedTuple

from ._combiner import _Combiner, _Expired
from ._connection import _Connection, _speaks_tls
from ._errors import (
    Invalid,
    NotApplied,
    NotThisStore,
    OutcomeUnknown,
    Refused,
    StoreError,
    Unavailable,
    _Garbled,
    _reason,
)
from ._http_parser import _CutOff
from ._pool import _Pool
from ._protocol import Parsed, _Answer, _Request
from ._routing import _Address, _Attempts
from ._runtime import _run, _Runtime
from ._selector import _Probe, _Search, _Selector
from ._topology import _Topology
from ._types import Operation


class _Selection(NamedTuple):
    """The server for one attempt."""

    address: _Address
    fields: dict[str, str]
    leaves_time: bool = False
    """Whether the attempt must leave time for another server."""


class _Router:
    """Thread-safe. `fields` are the headers of every request."""

    def __init__(self, topology: _Topology, pool: _Pool, fields: dict[str, str], timeout: float, combine: bool) -> None:
        self.pool, self.runtime = pool, pool.runtime
        self._topology, self._fields = topology, fields
        self._probe_seconds = min(max(2.0, timeout / 3), 10.0)
        self._combiner = _Combiner(pool, self._observe) if combine else None
        self._after_fork()
        self.runtime.repair_after_fork(self)

    def _after_fork(self) -> None:
        self._selector, self._changed = _Selector(self._topology), self.runtime.signal()
        self._lock = self._changed.lock

    async def attempt(
        self,
        request: _Request,
        parse: Callable[[_Answer], Parsed],
        attempts: _Attempts,
        operation: Operation | None = None,
        cancelled: list[_Connection] | None = None,
    ) -> Parsed:
        """Sends the request at most once. Raises NotApplied or Unavailable if it may be sent again.

        `operation` is the request's equivalent in a batch, if it may be combined with other calls.
        If the call is cancelled after sending, its connection is added to `cancelled` and stays open.
        """
        server = await self.select(request.key, request.is_write or attempts.is_retry, attempts)
        share = attempts.share(request.is_write, server.leaves_time)

        async def send_alone() -> Parsed:
            answer = await self._exchange(server, request, share, attempts.deadline, cancelled)
            leader = answer.fields.get("kv-leader")
            leaders = [] if request.key is None or leader is None else [(request.key, leader)]
            self._observe(server.address, answer.status < 500 and "kv-served-by" in answer.fields, leaders)
            return answer.read(parse)

        try:
            if operation is None or self._combiner is None:
                return await send_alone()
            return await self._combiner.run(operation, server.address, server.fields, share, attempts, send_alone)
        except _Expired:
            raise Unavailable(f"timed out while waiting to send to {server.address}") from None
        except StoreError as error:
            self.report(server.address, error)
            raise
        except asyncio.CancelledError:
            with self._lock:
                self._selector.cancelled(server.address)
            raise

    def _observe(self, address: _Address, has_worked: bool, leaders: list[tuple[str, str]]) -> None:
        with self._lock:
            if has_worked:
                self._selector.worked(address, time.monotonic())
            for key, leader in leaders:
                self._selector.heard(key, leader)

    async def select(self, key: str | None, is_cautious: bool, attempts: _Attempts) -> _Selection:
        """Waits until a server is usable. Probes outlive the call, so a slow address delays only the first request."""
        self.runtime.check()
        # This avoids the lock, because threads that contend for it form a convoy.
        if (
            key
            and not attempts.is_retry
            and (leader := self._selector.healthy_leader(key, is_cautious, time.monotonic()))
        ):
            return self._selection(leader, attempts)
        search = _Search(
            key, is_cautious, time.monotonic(), attempts.head_start, random.getrandbits(30), attempts.is_retry
        )
        with self._lock:
            while True:
                address, probes = self._selector.step(search, time.monotonic())
                for probe in probes:
                    self._start(probe)
                if address is not None:
                    return self._selection(address, attempts)
                if not attempts.has_time(0):
                    raise self._selector.failure()
                await self._changed.wait(search.head_start / 4)
                self.runtime.check()

    def _selection(self, address: _Address, attempts: _Attempts) -> _Selection:
        fields = self._fields_for(self._topology.required_id(address))
        return _Selection(address, fields, len(self._topology.all) > 1 and not attempts.is_retry)

    def report(self, address: _Address, error: StoreError) -> None:
        """Avoids the address if another server might not have this error."""
        is_local = isinstance(error, (NotApplied, Unavailable, OutcomeUnknown, NotThisStore))
        if is_local and error.code != "batch_answer_full":
            self.avoid(address, error)

    def avoid(self, address: _Address, error: StoreError) -> None:
        """Avoids the address, whatever the error."""
        with self._lock:
            self._selector.failed(address, error, time.monotonic())

    def _fields_for(self, cluster_id: str | None) -> dict[str, str]:
        return self._fields if cluster_id is None else self._fields | {"KV-Cluster-ID": cluster_id}

    async def _exchange(
        self,
        server: _Selection,
        request: _Request,
        share: float,
        deadline: float,
        cancelled: list[_Connection] | None = None,
    ) -> _Answer:
        address = server.address
        try:
            connection = await self.pool.take(address, share)
        except OSError as error:
            raise Unavailable(f"cannot connect to {address}: {_reason(error)}") from error
        release: Callable[[_Connection], None] = self.pool.give_back
        try:
            return await connection.ask(request, server.fields, share, deadline)
        except OSError as error:
            release = self.pool.abandon if isinstance(error, TimeoutError) else release
            kind = OutcomeUnknown if request.is_write and connection.has_sent else Unavailable
            raise kind(f"no response from {address}: {_reason(error)}") from error
        except _Garbled as error:
            message = f"{address} did not return a kvstore response: {error}"
            raise NotThisStore(message, outcome=request.outcome) from error
        except asyncio.CancelledError:
            release = self.pool.abandon
            if cancelled is not None and request.is_write and connection.has_sent:
                release = cancelled.append
            raise
        finally:
            release(connection)

    # Probes

    def _start(self, probe: _Probe) -> None:
        try:
            self.runtime.spawn(functools.partial(self._probe, probe), "kvstore-probe")
        except RuntimeError:
            # No thread can start while the interpreter exits, but `atexit` handlers may still use the client.
            # A task always starts, because `select` has checked the runtime.
            _run(self._probe(probe))

    async def _probe(self, probe: _Probe) -> None:
        failure: StoreError | None = Unavailable(f"the probe of {probe.address} was interrupted")
        try:
            is_controller = probe.asks_for_map and await self._identify(probe)
            if probe.checks_health and not is_controller:
                await self._check_health(probe)
            failure = None
        except StoreError as error:
            failure = await _explained(self.runtime, error, probe.address)
        finally:
            with self._lock:
                self._selector.probed(probe.address, failure, time.monotonic())
                self._changed.notify_all()

    async def _get(self, probe: _Probe, path: str) -> _Answer:
        # Without this header, a control port waits for the active controller.
        server = _Selection(probe.address, self._fields_for(probe.required_id) | {"X-KV-Probe": "true"})
        deadline = time.monotonic() + self._probe_seconds
        return await self._exchange(server, _Request("GET", path, is_timed=False), deadline, deadline)

    async def _identify(self, probe: _Probe) -> bool:
        """Returns whether the server is a controller."""
        answer = await self._get(probe, "/map")
        # Under a path such as /kv, the probe has read a key, and a put would write the wrong key.
        if probe.address.path and answer.status == 404 and b"urn:kv:problem:not_found" in answer.body:
            raise Invalid(f"{probe.address} is not the base URL of a kvstore server; remove its path")
        with self._lock:
            try:
                answer.read(lambda answer: self._topology.take_map(answer.document(), probe.address))
            except Invalid as error:
                if error.code != "unknown_path" or "kv-served-by" not in answer.fields:
                    raise
                self._topology.take_node(answer.fields["kv-served-by"], probe.address)
                return False
        return True

    async def _check_health(self, probe: _Probe) -> None:
        answer = await self._get(probe, "/health")
        try:
            health = json.loads(answer.body)
            peers = health.get("peers", {"connected": 0, "total": 0})
            # A node reports that it is in a minority well before it stops being ready.
            is_ready = answer.status == 200 and 2 * peers["connected"] >= peers["total"]
        except (AttributeError, LookupError, RecursionError, TypeError, ValueError):
            health, is_ready = {}, False
        # A proxy can drop the request header, so the response must confirm the ID.
        if probe.required_id not in (None, health.get("cluster_id")):
            raise Unavailable(f"{probe.address} did not confirm the cluster ID", code="wrong_cluster")
        if "cluster" in health and not is_ready:
            raise Unavailable(f"{probe.address} is not ready or has lost its peers", code="not_ready")
        # Other statuses are accepted, because a proxy may expose only some routes.
        if answer.status >= 500:
            answer.read(_Answer.document)


async def _explained(runtime: _Runtime, error: StoreError, address: _Address) -> StoreError:
    """Distinguishes a TLS misconfiguration from an outage, because only an outage is worth retrying."""
    cause = error.__cause__
    if isinstance(cause, ssl.SSLError) and not isinstance(
        cause, (ssl.SSLEOFError, ssl.SSLZeroReturnError, ssl.SSLSyscallError)
    ):
        return NotThisStore(f"{address} cannot be trusted: {_reason(cause)}; set `ca` to the cluster's ca.crt")
    # Some servers that speak TLS close the connection without a word when they are asked in plain text.
    is_cut = isinstance(cause, (_CutOff, ConnectionResetError)) and not address.is_encrypted
    if is_cut and await _speaks_tls(runtime, address):
        message = f"{address} accepts only encrypted (TLS) connections: use https:// and set `ca`"
        return Refused(message, code="encryption_required")
    return error
