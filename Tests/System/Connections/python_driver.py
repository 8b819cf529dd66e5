"""Runs a Python client with the commands of kv-client-driver: python_driver.py blocking|asyncio SECONDS ADDRESS"""

import asyncio
import contextlib
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import kvstore

BURST = [number % 50 for number in range(200)]
CANCEL_SECONDS = 0.1


def kind(error):
    return "unknown" if error.outcome == "unknown" else "failed"


def text(entry):
    return entry.value.decode() if entry else "absent"


class Blocking:
    def __init__(self, address, **options):
        self.client = kvstore.Client(address, **options)

    def run(self, operation, key):
        return getattr(self, operation)(key)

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


class Asyncio:
    """The application's only executor thread is busy throughout."""

    def __init__(self, address, **options):
        self.client, self.loop = kvstore.AsyncClient(address, **options), asyncio.new_event_loop()
        self.loop.set_default_executor(ThreadPoolExecutor(1))
        self.loop.run_in_executor(None, threading.Event().wait)
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    def run(self, operation, key):
        return asyncio.run_coroutine_threadsafe(getattr(self, operation)(key), self.loop).result()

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
