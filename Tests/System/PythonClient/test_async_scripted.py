"""Cancellation, limits and closing of the asyncio client, against scripted servers."""

import asyncio
import gc
import json
import socket
import threading
from unittest import mock

from async_case import AsyncCase, collect, until
from concurrent_calls import PATIENCE
from kvstore import Invalid, NotApplied, NotThisStore, OutcomeUnknown, Reset, Unavailable, _admission, _watcher
from kvstore._async_lane import _AsyncLane
from kvstore._async_runtime import _AsyncRuntime
from scripted import HANG_UP, Mock, answer, close_and_wait_for_the_peer, problem, value, written
from test_combining import ENTRY, VERSION, batch, kinds, result
from test_streams import HEAD, chunk, event, put, stream


class ScriptedCase(AsyncCase):
    def setUp(self):
        self.proceed = threading.Event()
        self.addCleanup(self.proceed.set)

    def hang(self, _):
        self.proceed.wait()

    def serve(self, *script, **options):
        server = self.enterContext(Mock(*script))
        return server, self.connect(f"127.0.0.1:{server.port}", **{"timeout": 600} | options)


class CallTests(ScriptedCase):
    async def test_only_a_write_that_was_not_applied_is_retried(self):
        server, client = self.serve(
            problem(503, "electing", "not_applied"), written(), HANG_UP, b"hello\r\n", written()
        )
        self.assertEqual(await client.put("k", b""), VERSION)
        for error in (OutcomeUnknown, NotThisStore):
            with self.assertRaises(error) as caught:
                await client.put("k", b"")
            self.assertEqual(caught.exception.outcome, "unknown")
        self.assertEqual(kinds(server), ["PUT"] * 4)

    async def test_a_call_has_its_own_timeout(self):
        _, client = self.serve(value(), self.hang)
        await client.get("k")
        async with asyncio.timeout(PATIENCE):
            with self.assertRaisesRegex(Unavailable, "timed out"):
                await client.get("k", timeout=0.05)

    async def test_a_host_name_is_resolved(self):
        server = self.enterContext(Mock(value()))
        self.assertEqual(await self.connect(f"localhost:{server.port}").get("k"), ENTRY)

    async def test_a_write_avoids_a_connection_that_closed_while_the_loop_was_busy(self):
        server, client = self.serve(written())
        await client.put("k", b"")
        for connection in list(server.connections):
            close_and_wait_for_the_peer(connection)
        self.assertEqual((await client.put("k", b""), len(server.connections)), (VERSION, 2))

    async def test_a_cancelled_call_does_not_pass_its_response_to_the_next(self):
        def late(connection):
            self.proceed.wait()
            connection.sendall(value(b"late"))

        server, client = self.serve(late, value())
        call = asyncio.create_task(client.get("k"))
        await until(lambda: server.requests)
        await self.cancel(call)
        self.proceed.set()
        self.assertEqual(await client.get("k"), ENTRY)

    async def test_a_write_that_is_cancelled_while_connecting_is_never_sent(self):
        server, client = self.serve(value())
        await client.get("k")
        client._router.pool.clear()
        connect = _AsyncRuntime.connect

        async def cancel_and_connect(*given):
            asyncio.get_running_loop().call_soon(call.cancel)
            return await connect(*given)

        with mock.patch.object(_AsyncRuntime, "connect", cancel_and_connect):
            call = asyncio.create_task(client.put("k", b""))
            await asyncio.wait([call])
        await client.get("k")
        self.assertEqual((call.cancelled(), kinds(server)), (True, ["GET", "GET"]))

    async def test_a_listing_continues_after_a_cancellation(self):
        page = {"keys": [{"key": "k"}], "prefixes": [], "incomplete": [], "next_cursor": None}
        server, client = self.serve(self.hang, answer(200, json.dumps(page).encode(), "application/json"))
        keys = client.keys()
        call = asyncio.create_task(anext(keys))
        await until(lambda: server.requests)
        await self.cancel(call)
        self.assertEqual(await collect(keys), ["k"])

    async def test_another_event_loop_is_rejected(self):
        _, client = self.serve(value())
        await client.get("k")
        with self.assertRaisesRegex(Invalid, "another event loop"):
            await asyncio.to_thread(asyncio.run, client.get("k"))


class AdmissionTests(ScriptedCase):
    async def test_waiting_calls_are_limited_and_are_not_sent_after_a_timeout_or_a_cancellation(self):
        self.enterContext(mock.patch.multiple(_admission, _RUNNING_CALLS=1, _WAITING_CALLS=2))
        server, client = self.serve(self.hang, written())
        running = asyncio.create_task(client.get("k"))
        await until(lambda: server.requests)
        with self.assertRaisesRegex(NotApplied, "timed out behind"):
            await client.delete("k", timeout=0.01)
        cancelled, waiting = asyncio.create_task(client.delete("k")), asyncio.create_task(client.put("k", b""))
        await asyncio.sleep(0)
        with self.assertRaisesRegex(Unavailable, "already waiting") as caught:
            await client.get("k")
        self.assertEqual(caught.exception.code, "client_overloaded")
        await self.cancel(running, cancelled)
        self.assertEqual((await waiting, kinds(server)), (VERSION, ["GET", "PUT"]))


class CombiningTests(ScriptedCase):
    async def queue(self, *script):
        """Returns the server, the client and three puts that stay queued until `self.flush()`."""
        server, client = self.serve(written(), *script)
        await client.put("k", b"")
        ((lane, support),) = client._router._combiner._lanes.values()
        support.is_confirmed = True
        delay = self.enterContext(mock.patch.object(_AsyncLane, "_delay", return_value=600))
        calls = [asyncio.create_task(client.put("k", b"%d" % number)) for number in range(3)]
        await until(lambda: len(lane._queue) == 3)

        def flush():
            delay.return_value = 0
            lane._flush()

        self.flush = flush
        return server, client, calls

    async def test_a_write_that_is_cancelled_just_before_its_batch_is_sent_is_left_out(self):
        server, _, calls = await self.queue(batch(result(0), result(1)))
        # The sender's task is scheduled first, so it runs before the cancelled task can withdraw its call.
        self.flush()
        await self.cancel(calls.pop(1))
        self.assertEqual(await asyncio.gather(*calls), [VERSION] * 2)
        self.assertEqual([each["value"] for each in json.loads(server.requests[1][1])["operations"]], ["MA==", "Mg=="])

    async def test_a_cancellation_after_sending_does_not_affect_the_other_calls(self):
        def late(connection):
            self.proceed.wait()
            connection.sendall(batch(*map(result, range(3))))

        server, _, calls = await self.queue(late)
        self.flush()
        await until(lambda: len(server.requests) == 2)
        await self.cancel(calls.pop())
        self.proceed.set()
        self.assertEqual((await asyncio.gather(*calls), kinds(server)), ([VERSION] * 2, ["PUT", 3]))

    async def test_a_batch_without_callers_closes_its_connection(self):
        server, _, calls = await self.queue(self.hang)
        self.flush()
        await until(lambda: len(server.requests) == 2)
        self.assertTrue(self.open_sockets())
        await self.cancel(*calls)
        await until(lambda: not self.open_sockets())

    async def test_closing_makes_the_outcome_of_a_sent_batch_unknown(self):
        server, client, calls = await self.queue(self.hang)
        self.flush()
        await until(lambda: len(server.requests) == 2)
        await client.aclose()
        errors = await asyncio.gather(*calls, return_exceptions=True)
        self.assertEqual([type(error) for error in errors], [OutcomeUnknown] * 3)

    async def test_closing_sends_no_queued_call(self):
        server, client, calls = await self.queue(written())
        await client.aclose()
        self.flush()
        errors = await asyncio.gather(*calls, return_exceptions=True)
        self.assertEqual(([error.code for error in errors], kinds(server)), (["client_closed"] * 3, ["PUT"]))


class WatchTests(ScriptedCase):
    async def test_a_watch_resumes_from_its_position(self):
        first = stream(event("reset", identity="A1"), put("a", "1.1.1"), event("heartbeat", identity="B2"))
        server, client = self.serve(first, stream(put("b", "1.1.2"), then=self.proceed))
        async with client.watch() as watch:
            self.assertEqual(await anext(watch), Reset())
            self.assertEqual([(await anext(watch)).key for _ in range(2)], ["a", "b"])
        self.assertIn("Last-Event-ID: B2", server.requests[1][0])

    async def test_a_timeout_in_the_middle_of_an_event_loses_nothing(self):
        def halting(connection):
            connection.sendall(HEAD)
            chunk(connection, event("reset") + put("a", "1.1.1")[:20])
            self.proceed.wait()
            chunk(connection, put("a", "1.1.1")[20:])

        self.enterContext(mock.patch.object(_watcher, "_SILENCE_SECONDS", 600))
        server, client = self.serve(halting)
        async with client.watch() as watch:
            await anext(watch)
            with self.assertRaises(TimeoutError):
                await asyncio.wait_for(anext(watch), 0.01)
            self.proceed.set()
            self.assertEqual(((await anext(watch)).key, len(server.requests)), ("a", 1))

    async def test_polling_with_short_timeouts_still_detects_a_silent_server(self):
        server, client = self.serve(stream(event("reset"), then=self.proceed))
        async with client.watch() as watch, asyncio.timeout(PATIENCE):
            await anext(watch)
            connection = watch._connection
            connection.patience = 0.3
            while watch._connection is connection:
                with self.assertRaises(TimeoutError):
                    await asyncio.wait_for(anext(watch), 0.005)
            self.assertEqual((await anext(watch), len(server.requests) > 1), (Reset(), True))

    async def test_closing_ends_a_watch_that_is_connecting_or_reading(self):
        for reply in (self.hang, stream(then=self.proceed)):
            server, client = self.serve(reply)
            watch = client.watch(after="A1")
            reader = asyncio.create_task(collect(watch))
            await until(lambda server=server: server.requests)
            with self.assertRaisesRegex(Invalid, "another task"):
                await anext(watch)
            await watch.aclose()
            self.assertEqual(await asyncio.wait_for(reader, PATIENCE), [])

    async def test_an_unread_watch_stops_reading_and_then_delivers_everything(self):
        large = event("put", json.dumps({"key": "k", "value": "v" * 100_000, "version": VERSION}))
        _, client = self.serve(stream(event("reset"), *[large] * 20, then=self.proceed))
        async with client.watch() as watch:
            await until(lambda: not watch._connection._stream._transport.is_reading())
            await anext(watch)
            self.assertEqual([len((await anext(watch)).value) for _ in range(20)], [100_000] * 20)

    async def test_a_discarded_watch_closes_its_connection(self):
        _, client = self.serve(stream(event("reset"), then=self.proceed))
        self.assertEqual(await anext(client.watch()), Reset())
        client._router.pool.clear()
        gc.collect()
        await until(lambda: not self.open_sockets())


class ClosingTests(ScriptedCase):
    async def test_closing_ends_everything_that_waits_for_a_hung_server(self):
        server, client = self.serve(self.hang)
        works = client.put("k", b""), client.get("k"), collect(client.watch())
        calls = asyncio.gather(*works, return_exceptions=True)
        await until(lambda: len(server.requests) == 3)
        await client.aclose()
        self.assertEqual(self.open_sockets(), [])
        write, read, changes = await asyncio.wait_for(calls, PATIENCE)
        self.assertEqual((type(write), read.code, changes), (OutcomeUnknown, "client_closed", []))

    async def test_closing_ends_a_tls_handshake(self):
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        client = self.connect(f"https://127.0.0.1:{silent.getsockname()[1]}")
        call = asyncio.create_task(client.get("k"))
        await until(self.open_sockets)
        await client.aclose()
        self.assertEqual(self.open_sockets(), [])
        with self.assertRaisesRegex(Invalid, "closed"):
            await call

    async def test_closing_does_not_wait_for_a_failed_connect_to_report_its_close(self):
        async def fail_like_uvloop(protocol, *_, **__):
            protocol().connection_made(mock.Mock())
            raise ConnectionResetError

        _, client = self.serve(value())
        with (
            mock.patch.object(asyncio.get_running_loop(), "create_connection", fail_like_uvloop),
            self.assertRaises(Unavailable),
        ):
            await client.get("k", timeout=0.1)
        await asyncio.wait_for(client.aclose(), PATIENCE)

    async def test_a_closed_client_rejects_every_kind_of_call(self):
        server, client = self.serve(value())
        await client.aclose()
        for call in (client.get("k"), client.batch([]), anext(client.keys()), client.lock("k").__aenter__()):
            with self.assertRaisesRegex(Invalid, "closed"):
                await call
        self.assertRaisesRegex(Invalid, "closed", client.watch)
        self.assertEqual(server.connections, [])
