"""The queue for connections, against scripted servers. Tests/System/Clients has the scenarios of all clients."""

import asyncio
import contextlib
import json
import multiprocessing
import socket
import threading
import unittest
from unittest import mock

from async_case import until
from concurrent_calls import PATIENCE, begin, outcome
from harness.waiting import eventually
from kvstore import Unavailable, _pool
from kvstore._routing import _Attempts
from scripted import Mock, value, written
from test_async_scripted import ScriptedCase
from test_combining import ENTRY, VERSION, batch, closing, kinds, result


class Resolver:
    """Holds this process's name lookups until `proceed` is set."""

    def __init__(self, test):
        self.lookups, self.proceed, self.error, resolve = [], threading.Event(), None, socket.getaddrinfo

        def hold(*arguments, **options):
            self.lookups.append(arguments)
            self.proceed.wait()
            if self.error:
                raise self.error
            return resolve(*arguments, **options)

        test.enterContext(mock.patch("socket.getaddrinfo", hold))
        test.addCleanup(self.proceed.set)


def waiting(client):
    return sum(len(server.waiting) for server in list(client._router.pool._connections.values()))


class ThreadTests(unittest.TestCase):
    def setUp(self):
        self.server = self.enterContext(Mock(value()))
        self.client = self.enterContext(self.server.client(600, combine=False))
        self.client.get("k")
        self.client.close()

    def begin_gets(self, count):
        resolver, futures = Resolver(self), [begin(lambda: self.client.get("k")) for _ in range(count)]
        connectors = min(count, _pool._CONNECTORS)
        eventually(lambda: waiting(self.client) == count and len(resolver.lookups) >= connectors, "all calls wait")
        return resolver, futures

    def test_connectors_are_limited_and_serve_every_call(self):
        resolver, futures = self.begin_gets(30)
        self.assertEqual(len(resolver.lookups), _pool._CONNECTORS)
        resolver.proceed.set()
        self.assertEqual([outcome(future) for future in futures], [ENTRY] * 30)

    def test_a_failure_reaches_every_waiting_call(self):
        self.enterContext(mock.patch.object(_Attempts, "pause", return_value=False))
        resolver, futures = self.begin_gets(30)
        resolver.error = socket.gaierror(-2, "no such name")
        resolver.proceed.set()
        for future in futures:
            self.assertRaisesRegex(Unavailable, "no such name", future.result, PATIENCE)

    def test_closing_strands_no_waiting_call(self):
        resolver, futures = self.begin_gets(2)
        self.client.close()
        resolver.proceed.set()
        self.assertEqual([outcome(future) for future in futures], [ENTRY] * 2)

    def test_a_forked_child_does_not_wait_for_the_connectors_of_its_parent(self):
        resolver, futures = self.begin_gets(_pool._CONNECTORS)

        def work():
            resolver.proceed = mock.Mock()
            self.assertEqual(self.client.get("k"), ENTRY)

        child = multiprocessing.get_context("fork").Process(target=work)
        child.start()
        child.join(PATIENCE)
        child.kill()
        resolver.proceed.set()
        self.assertEqual((child.exitcode, {outcome(future) for future in futures}), (0, {ENTRY}))

    def test_an_interrupt_before_a_connector_starts_strands_no_later_call(self):
        with mock.patch.object(threading.Thread, "start", side_effect=KeyboardInterrupt):
            self.assertRaises(KeyboardInterrupt, self.client.get, "k")
        self.assertEqual(self.client.get("k", timeout=PATIENCE), ENTRY)

    def test_a_call_connects_if_no_thread_can_start(self):
        with mock.patch.object(self.client._router.runtime, "spawn", side_effect=RuntimeError):
            self.assertEqual(self.client.get("k"), ENTRY)


class TaskTests(ScriptedCase):
    async def test_the_first_burst_of_a_client_is_combined(self):
        def respond(connection):
            # The lane is busy for as long as the plain requests are unanswered.
            eventually(lambda: len(server.requests) >= 6, "every call is sent", PATIENCE)
            connection.sendall(closing(replies[threading.get_ident()]))

        def read(connection):
            if request := original(connection):
                count = len(json.loads(request[1])["operations"]) if request[0].startswith("POST") else 0
                replies[threading.get_ident()] = batch(*map(result, range(count))) if count else written()
            return request

        self.enterContext(mock.patch("kvstore._lane._STALL_SECONDS", 600))
        self.enterContext(mock.patch("kvstore._batch_support._WAIT_SECONDS", 600))
        server, client = self.serve(respond)
        replies, original, server._read = {}, server._read, read
        self.assertEqual(await asyncio.gather(*(client.put("k", b"") for _ in range(132))), [VERSION] * 132)
        self.assertCountEqual(kinds(server), ["PUT"] * 4 + [64] * 2)

    async def test_cancelled_calls_share_one_lookup_and_leave_its_connection(self):
        server = self.enterContext(Mock(value()))
        client = self.connect(f"localhost:{server.port}")
        await client.get("k")
        client._router.pool.clear()
        resolver = Resolver(self)
        for _ in range(3):
            call = asyncio.create_task(client.get("k"))
            await until(lambda: waiting(client) and resolver.lookups)
            await self.cancel(call)
        resolver.proceed.set()
        self.assertEqual((await client.get("k"), len(resolver.lookups), len(server.connections)), (ENTRY, 1, 2))

    async def test_closing_does_not_wait_for_a_lookup(self):
        server = self.enterContext(Mock(value()))
        client = self.connect(f"localhost:{server.port}", timeout=600)
        await client.get("k")
        client._router.pool.clear()
        resolver, call = Resolver(self), asyncio.gather(client.get("k"), return_exceptions=True)
        await until(lambda: resolver.lookups)
        await asyncio.wait_for(client.aclose(), PATIENCE)
        self.assertEqual((await asyncio.wait_for(call, PATIENCE))[0].code, "client_closed")

    async def test_a_polled_watch_reports_that_it_cannot_start(self):
        _, client = self.serve(self.hang, timeout=0.2)
        watch = client.watch()
        with self.assertRaisesRegex(Unavailable, "cannot start the watch"):
            async with asyncio.timeout(PATIENCE):
                while True:
                    with contextlib.suppress(TimeoutError):
                        await asyncio.wait_for(anext(watch), 0.01)
