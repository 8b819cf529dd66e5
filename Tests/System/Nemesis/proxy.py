"""Relays between peers that spoil their links: a process of its own, told what to do line by line.

    python3 proxy.py '{"listen": "10.77.0.2", "targets": {"worker1": ["10.77.0.11", 9001, 9101]}, "sources": {...}}'

Standard input takes `{"from": A, "to": B, "fault": F, "value": X}`; from and to are names. Faults of a direction:
delay (seconds at most; each connection draws its own share, so that connections overtake each other), hole (bytes wait
until it is mended), reset (the next bytes are cut in their middle and the connection is reset), none."""

import asyncio
import contextlib
import json
import os
import random
import socket
import struct
import sys
import time

sys.path.append(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

from harness.relay import Relay, call, cancel, race, receive, send

WAITING_CHUNKS = 64


class Directions:
    """What is wrong with each direction now."""

    def __init__(self):
        self.faults = {}
        self.changed = asyncio.Condition()

    def get(self, direction, fault):
        return self.faults.get((direction, fault), 0)

    async def set(self, direction, fault, value):
        async with self.changed:
            self.faults[direction, fault] = value
            self.changed.notify_all()

    async def passable(self, direction):
        async with self.changed:
            await self.changed.wait_for(lambda: not self.get(direction, "hole"))


class Links(Relay):
    """The links to one node. `sources` has the names of its peers by address."""

    def __init__(self, directions, sources, name, target, address):
        self.directions, self.sources, self.name = directions, sources, name
        super().__init__(target, address)

    def direction_from(self, client):
        return self.sources.get(client.getpeername()[0], "?"), self.name

    async def serve(self, client):
        await self.directions.passable(self.direction_from(client))
        await super().serve(client)

    async def forward(self, client, server):
        direction = self.direction_from(client)
        await race(self.spoil(direction, client, server), self.spoil(direction[::-1], server, client))

    async def spoil(self, direction, source, sink):
        """Bytes leave in order, each chunk when its delay is over."""
        share, queue = random.random(), asyncio.Queue(WAITING_CHUNKS)

        async def take():
            # Even the end of a connection must not pass a hole.
            with contextlib.suppress(OSError):
                while data := await receive(source):
                    await queue.put((time.monotonic() + self.directions.get(direction, "delay") * share, data))
            await queue.put((0, b""))

        taking = asyncio.create_task(take())
        try:
            while True:
                due, data = await queue.get()
                await asyncio.sleep(due - time.monotonic())
                await self.directions.passable(direction)
                if not data:
                    return
                if self.directions.get(direction, "reset"):
                    await self.directions.set(direction, "reset", 0)
                    await send(sink, data[: random.randrange(len(data))])
                    for end in (source, sink):
                        end.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                    return
                await send(sink, data)
        finally:
            await cancel(taking)


def main():
    settings, directions = json.loads(sys.argv[1]), Directions()
    for name, (host, port, listen) in settings["targets"].items():
        Links(directions, settings["sources"], name, (host, port), (settings["listen"], listen))
    print("ready", flush=True)
    for command in map(json.loads, sys.stdin):
        call(directions.set((command["from"], command["to"]), command["fault"], command["value"]))


if __name__ == "__main__":
    main()
