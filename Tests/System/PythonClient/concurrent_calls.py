"""Runs calls in threads, and controls when the client's queues leave, so that tests do not depend on timing."""

import concurrent.futures
import queue
import threading
from unittest import mock

from kvstore import StoreError
from kvstore._batch_support import _BatchSupport
from kvstore._lane import _Lane
from kvstore._runtime import _run

PATIENCE = 60
"""Seconds after which a wait is considered hung."""
_begun = []


def begin(work):
    """Runs `work` in a new thread and returns its future."""
    future = concurrent.futures.Future()

    def run():
        try:
            future.set_result(work())
        except BaseException as error:
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    _begun.append(future)
    return future


def await_begun_calls():
    """Patches apply to whole classes, so a call that outlived its test would be counted by the next one."""
    running = concurrent.futures.wait(_begun, PATIENCE).not_done
    _begun.clear()
    if running:
        raise AssertionError(f"{len(running)} calls outlived their test")


def outcome(future):
    """The return value, or the type, code and outcome of the error."""
    error = future.exception(PATIENCE)
    return (type(error), error.code, error.outcome) if isinstance(error, StoreError) else future.result()


class Gate:
    """Patches every lane for the duration of a test. While the gate is closed, only a full batch may start.

    With `awaits_probes`, the caller runs the batch probe, so that the first calls of a test can be combined."""

    def __init__(self, test, awaits_probes=True):
        test.addCleanup(await_begun_calls)
        if awaits_probes:
            test.enterContext(
                mock.patch.object(_BatchSupport, "_start_probe", lambda own, fields: _run(own._probe(fields)))
            )
        self._is_closed, self._offered, self._lanes = False, queue.SimpleQueue(), set()
        delay, enqueue = _Lane._delay, _Lane.enqueue

        def record(lane, call):
            self._lanes.add(lane)
            is_queued = enqueue(lane, call)
            self._offered.put(is_queued)
            return is_queued

        test.enterContext(mock.patch.object(_Lane, "enqueue", record))
        test.enterContext(mock.patch.object(_Lane, "_delay", lambda *given: self._is_closed or delay(*given)))

    def close(self):
        self._is_closed, self._offered = True, queue.SimpleQueue()

    def open(self):
        self._is_closed = False
        for lane in list(self._lanes):
            with lane._lock:
                lane._changed.notify_all()

    def await_offer(self):
        """Waits until one more call has reached its queue."""
        self._offered.get(timeout=PATIENCE)

    def queue(self, *works):
        """Starts each call after the previous one has reached its queue, and returns their futures."""
        futures = []
        for work in works:
            futures.append(begin(work))
            self.await_offer()
        return futures

    def together(self, *works):
        """Lets the calls leave together, and returns their futures."""
        self.close()
        futures = self.queue(*works)
        self.open()
        return futures

    def outcomes(self, *works):
        return [outcome(future) for future in self.together(*works)]
