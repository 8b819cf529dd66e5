"""One who listens to `GET /watch` while everything fails, and goes on wherever somebody answers."""

import http.client
import random
import threading
import time
import urllib.parse

from harness.http import SECURITY

SILENCE_SECONDS = 5
"""A node says something every second."""


class Follower:
    """`targets` maps names of nodes to addresses. Goes on behind the last id it was given; heirs judge the events."""

    def __init__(self, targets, prefix, seed):
        self.targets, self.prefix = targets, prefix
        self.rng = random.Random(f"{seed} watcher")
        self.lock = threading.Lock()
        """Held while an event is taken."""
        self.resets = self.connections = 0
        self.id, self.heard = None, "nothing yet"
        """`heard`: what was heard last, where and when, for people."""
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self._run, name=f"watcher of {prefix}", daemon=True)

    def resume(self):
        """A connection begins: what came after the last id may come again."""

    def take(self, event):
        """An event, as its fields. `self.id` has its id already."""
        raise NotImplementedError

    def start(self):
        self.thread.start()

    def stop(self):
        self.stopping.set()
        self.thread.join()

    def _run(self):
        while not self.stopping.is_set():
            node = self.rng.choice(sorted(self.targets))
            try:
                self._follow(node, self.targets[node])
            except (OSError, http.client.HTTPException, ValueError) as error:
                # Killed, cut off, or not ready: somebody else will do.
                self._note(node, repr(error))
                self.stopping.wait(0.1)

    def _note(self, node, what):
        self.heard = f"{what} from {node} at {time.monotonic_ns()}, behind the id {self.id}"

    def _follow(self, node, address):
        connection = (
            http.client.HTTPSConnection(*address, timeout=SILENCE_SECONDS, context=SECURITY.context)
            if SECURITY.context
            else http.client.HTTPConnection(*address, timeout=SILENCE_SECONDS)
        )
        try:
            connection.request(
                "GET",
                f"/watch?prefix={urllib.parse.quote(self.prefix)}",
                headers=SECURITY.headers | ({"Last-Event-ID": self.id} if self.id else {}),
            )
            answer = connection.getresponse()
            if answer.status != 200:
                self._note(node, f"status {answer.status}")
                self.stopping.wait(0.1)
                return
            self.connections += 1
            self.resume()
            event = {}
            while not self.stopping.is_set():
                line = answer.readline()
                if not line:
                    return
                name, _, value = line.decode().rstrip("\n").partition(": ")
                if name:
                    event[name] = value
                elif event:
                    self._note(node, event)
                    self._take(event)
                    event = {}
        finally:
            connection.close()

    def _take(self, event):
        with self.lock:
            self.id = event.get("id", self.id)
            self.resets += event["event"] == "reset"
            self.take(event)
