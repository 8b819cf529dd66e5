"""The asyncio client on a real cluster: calls, watches, locks, and failures of nodes."""

import asyncio
import contextlib
import json
import os
import threading
import unittest
from datetime import timedelta
from unittest import mock

from async_case import AsyncCase, collect, until
from concurrent_calls import PATIENCE
from harness.interceptor import Interceptor
from kvstore import (
    Client,
    Comparison,
    Conflict,
    Get,
    Invalid,
    LockLost,
    LockTimeout,
    NotApplied,
    OutcomeUnknown,
    Put,
    Reset,
    _admission,
    version_key,
)
from store import Store

store = None


def setUpModule():
    global store
    store = Store()
    unittest.addModuleCleanup(store.stop)
    store.start()
    store.await_settled()


class ClusterCase(AsyncCase):
    async def asyncSetUp(self):
        await super().asyncSetUp()
        self.client, self.key = self.connect(store.addresses), self.id()

    async def keys(self):
        return await collect(self.client.keys(self.key))


class CallTests(ClusterCase):
    async def test_every_operation(self):
        client, key, large = self.connect(store.front), "{every}k", os.urandom(1 << 20)
        first = await client.put(key, large, ttl=timedelta(hours=1), if_absent=True)
        self.assertEqual(((await client.get(key)).value, (await client.ttl(key)).ttl > 0), (large, True))
        second = await client.set_ttl(key, None, if_version=first)
        self.assertEqual((second.ttl, max(first, second.version, key=version_key)), (None, second.version))
        with self.assertRaises(Conflict):
            await client.delete(key, if_version=first)
        with self.assertRaises(Invalid):
            await client.put(key, large + b"x")
        done = await client.transaction([Comparison(key, exists=False)], [Put(key, b"")], [Put(key, b"else")])
        self.assertEqual((done.committed, await client.increment("{every}n", 5)), (False, 5))
        results = await client.batch([*(Put(f"{{every}}/{index}", b"") for index in range(1_100)), Get(key)])
        self.assertEqual(results[-1].entry.value, b"else")
        await client.delete("{every}n")
        self.assertEqual(await collect(client.keys("{every}", delimiter="/")), ["{every}/", key])
        self.assertEqual(len(await collect(client.entries("{every}"))), 1_101)
        self.assertEqual((await client.delete_prefix("{every}/"), await client.count("{every}")), (1_100, 1))

    async def test_hundreds_of_calls_and_dozens_of_watches_need_no_thread(self):
        start = self.enterContext(mock.patch.object(threading.Thread, "start"))
        async with contextlib.AsyncExitStack() as stack:
            watches = [await stack.enter_async_context(self.client.watch_key(self.key)) for _ in range(30)]

            async def last_change(watch):
                async for change in watch:
                    if change != Reset() and change.value == b"done":
                        return change.version
                return None

            followers = asyncio.gather(*map(last_change, watches))
            numbers = await asyncio.gather(*(self.client.increment(self.key + "/n") for _ in range(700)))
            self.assertEqual(sorted(numbers), list(range(1, 701)))
            version = await self.client.put(self.key, b"done")
            self.assertEqual(await asyncio.wait_for(followers, PATIENCE), [version] * 30)
        start.assert_not_called()

    async def test_a_blocking_client_works_inside_a_running_loop(self):
        with Client(store.addresses, timeout=PATIENCE) as blocking, blocking.lock(self.key, ttl=600) as lock:
            self.assertEqual((await self.client.get(self.key)).value, lock.owner)


class LockTests(ClusterCase):
    async def hold(self, client=None, **options):
        async with (client or self.client).lock(self.key, **{"ttl": 600} | options):
            await asyncio.Event().wait()

    async def await_keys(self, count):
        async def has_count():
            return len(await self.keys()) == count

        await until(has_count)

    async def test_dozens_of_waiters_take_turns(self):
        tokens, holders = [], set()

        async def work():
            async with self.client.lock(self.key, ttl=timedelta(minutes=10)) as lock:
                holders.add(lock)
                self.assertEqual(((await self.client.get(self.key)).value, holders), (lock.owner, {lock}))
                tokens.append(lock.token)
                holders.remove(lock)

        await asyncio.gather(*(work() for _ in range(24)))
        self.assertEqual((len(tokens), tokens), (24, sorted(set(tokens))))

    async def test_a_lock_is_renewed_and_its_loss_is_reported(self):
        self.enterContext(mock.patch("kvstore._lock._RENEW_AFTER", 0))
        with self.assertRaisesRegex(LockLost, "overwritten"):
            async with self.client.lock(self.key, ttl=600) as lock:
                first = await self.client.get(self.key)

                async def is_renewed():
                    return (await self.client.get(self.key)).expires_at > first.expires_at

                await until(is_renewed)
                self.assertFalse(await lock.wait_lost(timedelta(0)))
                await self.client.put(self.key, b"other")
                self.assertTrue(await lock.wait_lost(PATIENCE))

    async def test_a_wait_that_times_out_leaves_the_queue(self):
        await self.client.put(self.key, b"other")
        with self.assertRaises(LockTimeout):
            await self.hold(wait=0.1)
        self.assertEqual(await self.keys(), [self.key])

    async def test_a_wait_that_wait_for_cancels_takes_no_lock_later(self):
        await self.client.put(self.key, b"other")
        waiting = self.connect(store.addresses)
        waiter = asyncio.create_task(self.hold(waiting))
        await self.await_keys(3)
        with self.assertRaises(TimeoutError):
            await asyncio.wait_for(waiter, 0.001)
        await self.client.delete(self.key)
        await waiting.aclose()
        self.assertEqual(await self.keys(), [])

    async def test_a_cancellation_at_any_step_leaves_no_lock(self):
        client = self.connect(store.addresses)
        await client.get(self.key)
        # Cancels after ever more iterations of the loop, until the task gets as far as its block.
        steps, entered = 0, []

        async def enter():
            async with client.lock(self.key, ttl=600):
                entered.append(True)
                await asyncio.Event().wait()

        while not entered:
            task = asyncio.create_task(enter())
            for _ in range(steps):
                await asyncio.sleep(0)
            await self.cancel(task)
            await client._locks.wait_released()
            self.assertEqual(await self.keys(), [], steps)
            steps += 1 + steps // 4

    async def test_the_release_does_not_overtake_a_cancelled_acquisition(self):
        proxy, proceed, writes = self.enterContext(Interceptor(store.http["worker1"])), threading.Event(), []

        def delay(body, send):
            writes.append(json.loads(body)["then"][0]["op"])
            proceed.wait()
            return send()

        proxy.on_write = delay
        client = self.connect(proxy.url, timeout=600)
        self.addCleanup(proceed.set)
        waiter = asyncio.create_task(self.hold(client))
        await until(lambda: writes)
        await self.cancel(waiter)
        self.assertEqual(writes, ["put"])
        proceed.set()
        await client.aclose()
        self.assertEqual((writes, await self.keys()), (["put", "delete"], []))

    async def test_repeated_cancellation_does_not_interrupt_a_release(self):
        holder = asyncio.create_task(self.hold())
        await until(lambda: self.client._locks._holders)
        while holder.cancel():
            await asyncio.sleep(0)
        await self.await_keys(0)
        self.assertTrue(holder.cancelled())

    async def test_a_lock_does_not_wait_behind_other_calls(self):
        with mock.patch.object(_admission, "_RUNNING_CALLS", 0):
            saturated = self.connect(store.addresses)
        async with saturated.lock(self.key, ttl=600) as lock:
            self.assertEqual((await self.client.get(self.key)).value, lock.owner)

    async def test_closing_withdraws_waiters_and_releases_holders_that_leave(self):
        self.enterContext(mock.patch("kvstore._async_lock._CLOSE_SECONDS", PATIENCE))
        client = self.connect(store.addresses)

        async def lead():
            async with client.lock(self.key, ttl=600) as lock:
                await lock.wait_lost()

        holder = asyncio.create_task(lead())
        await until(lambda: client._locks._holders)
        waiter = asyncio.create_task(self.hold(client))
        await self.await_keys(3)
        await client.aclose()
        errors = await asyncio.gather(holder, waiter, return_exceptions=True)
        self.assertEqual(([error.code for error in errors], await self.keys()), (["lock_lost", "client_closed"], []))

    async def test_closing_does_not_release_a_lock_whose_block_still_runs(self):
        self.enterContext(mock.patch("kvstore._async_lock._CLOSE_SECONDS", 0))
        client = self.connect(store.addresses)
        with self.assertRaisesRegex(LockLost, "client was closed"), self.assertLogs("kvstore", "WARNING"):
            async with client.lock(self.key, ttl=600) as lock:
                await client.aclose()
                self.assertEqual((lock.held, await self.keys()), (False, [self.key]))


class FailoverTests(ClusterCase):
    async def leader(self, key):
        self.addCleanup(store.await_settled)
        await self.client.put(key, b"0")
        replicas = store.ask(f"/replicas?key={key}")["replicas"]
        return store.servers[next(replica["node"] for replica in replicas if replica["role"] == "leader")]

    async def test_calls_a_watch_and_a_lock_survive_a_killed_leader(self):
        leader, numbers, unknown = await self.leader("killed"), [], []
        self.addCleanup(leader.start)

        async def count():
            while len(numbers) < 600:
                try:
                    numbers.append(await self.client.increment("killed"))
                except NotApplied:
                    pass
                except OutcomeUnknown as error:
                    unknown.append(error)
                if len(numbers) == 200:
                    leader.kill()

        async with self.client.lock("{killed}lock", ttl=600) as lock, self.client.watch_key("killed") as watch:
            await asyncio.gather(*(count() for _ in range(32)))
            total = await self.client.increment("killed", 0)
            self.assertEqual(len(set(numbers)), len(numbers))
            self.assertIn(total - len(numbers), range(len(unknown) + 1))
            await self.client.put("killed", b"end")
            async with asyncio.timeout(PATIENCE):
                while (change := await anext(watch)) == Reset() or change.value != b"end":
                    if change == Reset():
                        await self.client.put("killed", b"end")
            self.assertEqual((await self.client.get(lock.name)).value, lock.owner)
        self.assertIsNone(await self.client.get(lock.name))

    async def test_reads_that_are_always_cancelled_early_leave_a_hung_leader(self):
        leader = await self.leader("hung")
        self.addCleanup(leader.resume)
        leader.pause()
        entry, seconds = None, 0.2
        async with asyncio.timeout(PATIENCE):
            while entry is None:
                with contextlib.suppress(TimeoutError):
                    entry = await asyncio.wait_for(self.client.get("hung", timeout=600), seconds)
                seconds *= 1.2
        self.assertEqual(entry.value, b"0")
