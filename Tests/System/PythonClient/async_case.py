"""A base class for asyncio tests, which fails a test that leaves a task, a socket or a logged error behind."""

import asyncio
import gc
import socket
import unittest
import weakref
from unittest import mock

from concurrent_calls import PATIENCE
from kvstore import AsyncClient


async def until(condition):
    """Polls a function or a coroutine function. The time limit only stops a test that hangs."""
    async with asyncio.timeout(PATIENCE):
        while not (await found if asyncio.iscoroutine(found := condition()) else found):
            await asyncio.sleep(0.005)


async def collect(iterator):
    return [item async for item in iterator]


class AsyncCase(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        loop = asyncio.get_running_loop()
        loop.set_debug(False)
        self.errors, self.sockets, connect = [], weakref.WeakSet(), loop.sock_connect
        loop.set_exception_handler(lambda _, context: self.errors.append(context))

        def record(opened: socket.socket, address):
            self.sockets.add(opened)
            return connect(opened, address)

        self.enterContext(mock.patch.object(loop, "sock_connect", record))
        self.addAsyncCleanup(self.assert_nothing_is_left)

    def open_sockets(self):
        return [each for each in self.sockets if each.fileno() >= 0]

    async def assert_nothing_is_left(self):
        self.assertEqual(self.open_sockets(), [])
        self.assertEqual(asyncio.all_tasks(), {asyncio.current_task()})
        gc.collect()  # An exception that was never retrieved is reported when its task is freed.
        self.assertEqual(self.errors, [])

    def connect(self, addresses, timeout=PATIENCE, **options):
        client = AsyncClient(addresses, timeout=timeout, **options)
        self.addAsyncCleanup(client.aclose)
        return client

    async def cancel(self, *tasks):
        for task in tasks:
            task.cancel()
        await until(lambda: all(task.done() for task in tasks))
        self.assertEqual([task for task in tasks if not task.cancelled()], [])
