"""Runs a Python client with the commands of kv-client-driver: python_driver.py blocking|asyncio SECONDS ADDRESS"""

import asyncio
import contextlib
import json
import os
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import kvstore

BURST = [number % 50 for number in range(200)]
CANCEL_SECONDS = 0.1


def kind(error):
    return "unknown" if error.outcome == "unknown" else "failed"


def text(entry):
    return entry.value.decode() if entry else "absent"


class Followers:
    """The results of a view, a slow watch and a session. See Followers.swift."""

    def __init__(self):
        self.opened_view = self.opened_session = None
        self.watched, self.resets = [], 0

    def record(self, event):
        """Returns how long the consumer is busy."""
        if isinstance(event, kvstore.Reset):
            self.resets += 1
            return 0
        self.watched.append(event.key)
        return 11 if event.key.endswith("pause") else 0.01

    def describe(self):
        view, session = self.opened_view, self.opened_session
        values = {key: text(entry) for key, entry in dict(view or {}).items()}
        state = {"view": values, "is_current": view is not None and view.is_current}
        return json.dumps(state | {"watched": self.watched, "resets": self.resets, "lost": session and session.lost})


class Blocking(Followers):
    def __init__(self, address, **options):
        super().__init__()
        self.client, self.blocks = kvstore.Client(address, **options), contextlib.ExitStack()

    def run(self, operation, *arguments):
        return getattr(self, operation)(*arguments) or "done"

    def view(self, key):
        self.opened_view = self.blocks.enter_context(self.client.view(key))

    def session(self, _, ttl):
        self.opened_session = self.blocks.enter_context(self.client.session(ttl=int(ttl)))

    def register(self, key, value):
        self.opened_session.put(key, value.encode())

    def state(self, _):
        return self.describe()

    def follow(self, key):
        def consume(position=None):
            while True:
                with self.client.watch(key, after=position) as watch, contextlib.suppress(kvstore.StoreError):
                    for event in watch:
                        time.sleep(self.record(event))
                position = watch.position
                time.sleep(0.1)

        threading.Thread(target=consume, daemon=True).start()

    def incr(self, key):
        return self.client.increment(key)

    def get(self, key):
        return text(self.client.get(key))

    def cancel(self, key):
        """A thread cannot be cancelled, so the call has a short timeout instead."""
        self.client.get(key, timeout=CANCEL_SECONDS)
        return "done"

    def burst(self, key):
        barrier = threading.Barrier(len(BURST))

        def increment(number):
            barrier.wait()
            try:
                return str(self.incr(f"{key}{number}"))
            except kvstore.StoreError as error:
                return kind(error)

        with ThreadPoolExecutor(len(BURST)) as pool:
            return " ".join(sorted(pool.map(increment, BURST)))

    def watch(self, key):
        with self.client.watch(key) as watch:
            return next(event.key for event in watch if isinstance(event, kvstore.Change))


class Asyncio(Followers):
    """The application's only executor thread is busy throughout."""

    def __init__(self, address, **options):
        super().__init__()
        self.blocks = contextlib.AsyncExitStack()
        self.client, self.loop = kvstore.AsyncClient(address, **options), asyncio.new_event_loop()
        self.loop.set_default_executor(ThreadPoolExecutor(1))
        self.loop.run_in_executor(None, threading.Event().wait)
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    def run(self, operation, *arguments):
        return asyncio.run_coroutine_threadsafe(getattr(self, operation)(*arguments), self.loop).result() or "done"

    async def view(self, key):
        self.opened_view = await self.blocks.enter_async_context(self.client.view(key))

    async def session(self, _, ttl):
        self.opened_session = await self.blocks.enter_async_context(self.client.session(ttl=int(ttl)))

    async def register(self, key, value):
        await self.opened_session.put(key, value.encode())

    async def state(self, _):
        return self.describe()

    async def follow(self, key):
        async def consume(position=None):
            while True:
                async with self.client.watch(key, after=position) as watch:
                    with contextlib.suppress(kvstore.StoreError):
                        async for event in watch:
                            await asyncio.sleep(self.record(event))
                position = watch.position
                await asyncio.sleep(0.1)

        self.consumer = asyncio.create_task(consume())

    async def incr(self, key):
        return await self.client.increment(key)

    async def get(self, key):
        return text(await self.client.get(key))

    async def cancel(self, key):
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self.client.get(key), CANCEL_SECONDS)
            return "done"
        return "cancelled"

    async def burst(self, key):
        results = await asyncio.gather(*(self.incr(f"{key}{number}") for number in BURST), return_exceptions=True)
        return " ".join(sorted(str(each) if isinstance(each, int) else kind(each) for each in results))

    async def watch(self, key):
        async with self.client.watch(key) as watch:
            while True:
                with contextlib.suppress(TimeoutError):
                    if isinstance(event := await asyncio.wait_for(anext(watch), CANCEL_SECONDS), kvstore.Change):
                        return event.key


if __name__ == "__main__":
    name, seconds, address = sys.argv[1:]
    driver = {"blocking": Blocking, "asyncio": Asyncio}[name](address, timeout=float(seconds), ca=os.environ["KV_CA"])
    for line in sys.stdin:
        try:
            print(driver.run(*line.split()), flush=True)
        except kvstore.StoreError as error:
            print(f"{kind(error)}: {error}", flush=True)
    os._exit(0)  # A normal exit would wait for the busy executor.
