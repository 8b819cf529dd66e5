"""Watches whose connection breaks, and streams that are none."""

import threading
import time
import unittest
from unittest.mock import patch

from kvstore import Change, NotThisStore, Refused, Reset, Unavailable
from kvstore._events import _EventParser
from scripted import Mock, answer, problem

HEAD = b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n"


def event(name, data="{}", identity=None):
    return (f"id: {identity}\n" if identity else "") + f"event: {name}\ndata: {data}\n\n"


def put(key, version):
    return event("put", f'{{"key":"{key}","value":"AP8=","encoding":"base64","version":"{version}"}}')


def chunk(connection, text):
    connection.sendall(f"{len(text):x}\r\n{text}\r\n".encode())


def stream(*events, then=None):
    """Sends each event in two chunks and ends the connection, or waits for `then`."""

    def reply(connection):
        connection.sendall(HEAD)
        for text in events:
            chunk(connection, text[:9])
            chunk(connection, text[9:])
        if then is not None:
            then.wait()

    return reply


class WatchTests(unittest.TestCase):
    def test_an_interrupt_while_parsing_loses_no_change(self):
        with (
            Mock(stream(put("a", "1.1.1"), put("b", "1.1.2"))) as mock,
            mock.client() as client,
            client.watch(after="A1") as watch,
        ):
            with patch.object(_EventParser, "feed", side_effect=KeyboardInterrupt):
                self.assertRaises(KeyboardInterrupt, next, watch)
            self.assertEqual(next(watch).key, "a")

    def test_goes_on_after_the_last_id(self):
        first = stream(
            event("reset", identity="A1"), put("a", "1.1.1"), event("heartbeat", identity="B2"), put("b", "1.1.2")
        )
        second = stream(put("b", "1.1.2"), put("c", "1.1.3"))
        with Mock(first, second) as mock, mock.client() as client, client.watch("p q") as watch:
            told = [next(watch) for _ in range(5)]
            self.assertEqual(told[0], Reset())
            self.assertEqual(told[1], Change("put", "a", b"\x00\xff", "1.1.1"))
            self.assertEqual([change.key for change in told[1:]], ["a", "b", "b", "c"])
            self.assertEqual(watch.position, "B2")
            self.assertIn("GET /watch?prefix=p%20q ", mock.requests[0][0])
            self.assertNotIn("Last-Event-ID", mock.requests[0][0])
            self.assertIn("\r\nLast-Event-ID: B2\r\n", mock.requests[1][0])

    def test_position_counts_what_was_dealt_with(self):
        ending = threading.Event()
        with Mock(stream(event("reset", identity="A1"), put("a", "1.1.1"), then=ending)) as mock:
            with mock.client() as client, client.watch() as watch:
                next(watch)
                self.assertIsNone(watch.position)
                next(watch)
                self.assertEqual(watch.position, "A1")
            ending.set()

    def test_position_that_nobody_knows_begins_again(self):
        script = [problem(400, "bad_event_id"), stream(event("reset", identity="A1"))]
        with Mock(*script) as mock, mock.client() as client, client.watch(after="old") as watch:
            self.assertEqual(next(watch), Reset())
            self.assertIn("\r\nLast-Event-ID: old\r\n", mock.requests[0][0])
            self.assertNotIn("Last-Event-ID", mock.requests[1][0])

    def test_connection_outlives_the_timeout(self):
        def patient(connection):
            stream(event("reset"))(connection)
            end = time.monotonic() + 1
            while time.monotonic() < end:
                chunk(connection, event("heartbeat"))
                time.sleep(0.05)
            chunk(connection, put("a", "1.1.1"))

        with Mock(patient) as mock, mock.client(0.3) as client, client.watch() as watch:
            self.assertEqual([next(watch), next(watch).key], [Reset(), "a"])
            self.assertEqual(len(mock.requests), 1)

    def test_close_ends_a_wait(self):
        ending = threading.Event()
        with Mock(stream(event("reset"), then=ending)) as mock, mock.client() as client:
            watch = client.watch()
            next(watch)
            waiting = threading.Thread(target=lambda: self.assertEqual(list(watch), []))
            waiting.start()
            watch.close()
            waiting.join()
            ending.set()

    def test_streams_that_are_none(self):
        page = answer(200, b"<html>", "text/html")
        garbled = [stream(event("put", data)) for data in ("", "[]", '{"key":"a"}', "[" * 50_000)]
        for script, error in (
            (page, NotThisStore),
            (problem(403, "forbidden", "not_applied"), Refused),
            (problem(503, "too_many_streams", "not_applied"), Unavailable),
            *((reply, NotThisStore) for reply in garbled),
        ):
            with Mock(script) as mock, mock.client(0.3) as client, client.watch() as watch, self.assertRaises(error):
                next(watch)


if __name__ == "__main__":
    unittest.main()
