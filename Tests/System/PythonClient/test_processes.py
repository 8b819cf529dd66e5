"""The client under fork, multiprocessing and threads."""

import multiprocessing
import threading
import unittest

from kvstore import Client, Conflict, Reset
from scripted import NODE, Mock, problem, value
from test_streams import chunk, event, put, stream


class ProcessTests(unittest.TestCase):
    def run_in_child(self, work):
        child = multiprocessing.get_context("fork").Process(target=work)
        child.start()
        child.join(60)
        child.kill()
        self.assertEqual(child.exitcode, 0)

    def test_fork_during_a_probe_and_with_locks_held(self):
        asked, forked = threading.Event(), threading.Event()

        def stall(_):
            mock.greeting = NODE
            with client._router._lock, client._router.pool._lock:
                asked.set()
                forked.wait()

        with Mock(value(), greeting=stall) as mock, mock.client(60) as client:
            reader = threading.Thread(target=client.get, args=("k",))
            reader.start()
            asked.wait()
            try:
                self.run_in_child(lambda: self.assertEqual(client.get("k").value, b"value"))
            finally:
                forked.set()
                reader.join()

    def test_closing_an_inherited_watch_does_not_affect_the_parent(self):
        closed = threading.Event()

        def events(connection):
            stream(event("reset"), then=closed)(connection)
            chunk(connection, put("a", "1.1.1"))

        with Mock(events) as mock, mock.client() as client, client.watch() as watch:
            self.assertEqual(next(watch), Reset())
            self.run_in_child(watch.close)
            closed.set()
            self.assertEqual((next(watch).key, len(mock.requests)), ("a", 1))

    def test_clients_results_and_errors_cross_process_boundaries(self):
        conflict = problem(412, "condition_failed", "not_applied", ETag='"1.2.9"')
        for method in multiprocessing.get_all_start_methods():
            with (
                self.subTest(method),
                Mock(value(), conflict) as mock,
                multiprocessing.get_context(method).Pool(1) as pool,
            ):
                self.assertEqual(pool.apply_async(Client.get, (mock.client(), "k")).get(60).value, b"value")
                with self.assertRaises(Conflict) as caught:
                    pool.apply_async(Client.put, (mock.client(), "k", b"")).get(60)
                self.assertEqual(caught.exception.version, "1.2.9")
                # A forked worker inherits the handler for SIGTERM, and can miss the signal that would terminate it.
                pool.close()
                pool.join()
