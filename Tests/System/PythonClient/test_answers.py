"""What the client makes of answers, those of this store and others."""

import contextlib
import decimal
import json
import pickle
import random
import threading
import unittest

import kvstore
from kvstore import Conflict, Delete, Get, Invalid, NotApplied, NotThisStore, OutcomeUnknown, Put, Refused, Unavailable
from scripted import HANG_UP, Mock, answer, close_and_wait_for_the_peer, problem, value, written

LOGIN = answer(200, b"<html>Who are you?</html>", "text/html")
GATEWAY = answer(502, b"<html>Bad gateway</html>", "text/html")


def truncated(connection):
    connection.sendall(value(b"a value of some length")[:-9])


class ProxyTests(unittest.TestCase):
    """Something stands before the store, or in its place."""

    def test_login_page_in_place_of_the_store_gets_no_write(self):
        with Mock(LOGIN, greeting=LOGIN) as mock, mock.client() as client:
            with self.assertRaises(NotThisStore) as caught:
                client.put("k", b"secret")
            self.assertEqual(caught.exception.outcome, "not_applied")
            self.assertEqual(mock.requests, [])

    def test_login_page_that_comes_later(self):
        redirect = answer(302, Location="/login")
        for page in (LOGIN, redirect, answer(403, b"{}", "application/json"), answer(204)):
            with self.subTest(page=page[:20]), Mock(page) as mock, mock.client() as client:
                for act in (lambda client=client: client.put("k", b""), lambda client=client: client.delete("k")):
                    with self.assertRaises(NotThisStore) as caught:
                        act()
                    self.assertEqual(caught.exception.outcome, "unknown")
                with self.assertRaises(NotThisStore):
                    client.get("k")
                self.assertEqual(len(mock.requests), 3)

    def test_bad_gateway_leaves_a_write_unknown_and_repeats_a_read(self):
        with Mock(GATEWAY) as mock, mock.client() as client:
            for act in (lambda: client.put("k", b""), lambda: client.delete("k"), lambda: client.increment("k")):
                with self.assertRaises(OutcomeUnknown):
                    act()
            self.assertEqual(len(mock.requests), 3)
        with Mock(GATEWAY, value()) as mock, mock.client() as client:
            self.assertEqual(client.get("k").value, b"value")

    def test_answers_that_were_changed_on_their_way(self):
        changed = [
            value(ETag='W/"1.2.3"'),
            value(ETag='"5f3a-9c"'),
            value(Content_Encoding="gzip"),
            value(kind="text/plain"),
            lambda connection: connection.sendall(value().replace(b"Content-Length: 5\r\n", b"")),
        ]
        for reply in changed:
            with (
                self.subTest(reply=reply),
                Mock(reply) as mock,
                mock.client() as client,
                self.assertRaises(NotThisStore),
            ):
                client.get("k")


class OutcomeTests(unittest.TestCase):
    """Only what was certainly not applied is repeated."""

    def test_cut_off_answers(self):
        for cut in (truncated, HANG_UP):
            with Mock(cut) as mock, mock.client() as client:
                with self.assertRaises(OutcomeUnknown):
                    client.put("k", b"")
                self.assertEqual(len(mock.requests), 1)
            with Mock(cut, value()) as mock, mock.client() as client:
                self.assertEqual(client.get("k").value, b"value")
                self.assertEqual(len(mock.requests), 2)

    def test_what_was_not_applied_is_repeated(self):
        refusals = [problem(503, "electing", "not_applied"), problem(507, "disk_full", "not_applied")]
        with Mock(*refusals, written()) as mock, mock.client() as client:
            self.assertEqual(client.put("k", b"1"), "1.2.3")
            self.assertEqual([body for _, body in mock.requests], [b"1"] * 3)
        with Mock(refusals[0]) as mock, mock.client(0.3) as client:
            with self.assertRaises(NotApplied) as caught:
                client.put("k", b"")
            self.assertEqual((caught.exception.code, caught.exception.outcome), ("electing", "not_applied"))
            self.assertGreater(len(mock.requests), 1)

    def test_errors_without_an_outcome_are_unknown(self):
        for status, code, outcome in ((504, "outcome_unknown", "unknown"), (500, "internal", None), (503, "new", None)):
            with Mock(problem(status, code, outcome)) as mock, mock.client() as client:
                with self.assertRaises(OutcomeUnknown):
                    client.increment("k")
                self.assertEqual(len(mock.requests), 1)

    def test_final_refusals(self):
        cases = [
            (problem(401, "unauthorized", "not_applied"), Refused),
            (problem(403, "forbidden", "not_applied"), Refused),
            (problem(429, "too_many_attempts", "not_applied"), Refused),
            (problem(413, "value_too_large", "not_applied"), Invalid),
            (problem(412, "condition_failed", "not_applied", ETag='"1.2.9"'), Conflict),
        ]
        for reply, error in cases:
            with Mock(reply) as mock, mock.client() as client:
                with self.assertRaises(error) as caught:
                    client.put("k", b"", if_version="1.2.3")
                self.assertEqual((caught.exception.outcome, len(mock.requests)), ("not_applied", 1))
        self.assertEqual(caught.exception.version, "1.2.9")

    def test_refusals_before_anything_is_written(self):
        for status, code in ((401, "unauthorized"), (400, "encryption_required")):
            with Mock(written(), greeting=problem(status, code, "not_applied")) as mock, mock.client() as client:
                with self.assertRaises(Refused) as caught:
                    client.put("k", b"")
                self.assertEqual((caught.exception.code, mock.requests), (code, []))

    def test_connection_that_was_closed_at_rest_is_not_written_to(self):
        closed = threading.Semaphore(0)

        def once(connection):
            connection.sendall(written())
            close_and_wait_for_the_peer(connection)
            closed.release()

        with Mock(once) as mock, mock.client() as client:
            for _ in range(20):
                client.put("k", b"")
                self.assertTrue(closed.acquire(timeout=60), "the server closed its end")
            self.assertEqual(len(mock.requests), 20)

    def test_nobody_there(self):
        with Mock(HANG_UP) as mock:
            port = mock.port
        with kvstore.Client(f"127.0.0.1:{port}", timeout=0.3) as client:
            with self.assertRaises(NotApplied):
                client.put("k", b"")
            with self.assertRaises(Unavailable):
                client.get("k")


class BatchTests(unittest.TestCase):
    @staticmethod
    def results(*results):
        documents = []
        for operation, key, status, more in results:
            document = {"op": operation, "key": key, "status": status}
            if status >= 400:
                document |= {"type": f"urn:kv:problem:{more}", "title": "", "detail": "", "code": more}
                if operation != "get":
                    document["outcome"] = "unknown" if status == 504 else "not_applied"
            elif operation == "get":
                document |= {"value": more, "version": "1.1.1"}
            else:
                document["version"] = "1.1.1"
            documents.append(document)
        return answer(200, json.dumps({"results": documents}).encode(), "application/json")

    def test_only_what_keeps_its_order_is_repeated(self):
        first = self.results(
            ("put", "a", 503, "electing"),
            ("put", "b", 503, "electing"),
            ("put", "a", 200, None),
            ("put", "c", 504, "outcome_unknown"),
            ("get", "d", 413, "batch_answer_full"),
        )
        second = self.results(("put", "b", 200, None), ("get", "d", 200, "4"))
        with Mock(first, second) as mock, mock.client() as client:
            with self.assertRaisesRegex(kvstore.BatchError, "2 of 5 operations .* index 0") as caught:
                client.batch([Put("a", b"1"), Put("b", b"2"), Put("a", b"3"), Put("c", b""), Get("d")])
            results = caught.exception.results
            errors = [type(result.error) for result in results]
            self.assertEqual(errors, [NotApplied, type(None), type(None), OutcomeUnknown, type(None)])
            self.assertEqual(results[4].entry.value, b"4")
            self.assertEqual(len(mock.requests), 2)

    def test_lost_answer_leaves_writes_unknown(self):
        with Mock(HANG_UP, self.results(("get", "b", 200, "2"))) as mock, mock.client() as client:
            with self.assertRaises(kvstore.BatchError) as caught:
                client.batch([Delete("a"), Get("b")])
            results = caught.exception.results
            self.assertIsInstance(results[0].error, OutcomeUnknown)
            self.assertEqual(results[1].entry.value, b"2")

    def test_a_failed_batch_is_not_applied_only_if_no_write_may_be(self):
        rejected = ("put", "a", 409, "not_a_number")
        for other, operation, outcome in (
            (("get", "b", 200, "2"), Get("b"), "not_applied"),
            (("put", "b", 200, None), Put("b", b""), "unknown"),
            (("put", "b", 504, "outcome_unknown"), Put("b", b""), "unknown"),
        ):
            with self.subTest(other), Mock(self.results(rejected, other)) as mock, mock.client() as client:
                with self.assertRaises(kvstore.BatchError) as caught:
                    client.batch([Put("a", b""), operation])
                error = pickle.loads(pickle.dumps(caught.exception))
                self.assertEqual((error.outcome, error.code, len(error.results)), (outcome, "not_a_number", 2))


class HostileTests(unittest.TestCase):
    """Whatever comes, callers see the client's own exceptions."""

    def assert_handled(self, reply):
        with Mock(reply) as mock, mock.client(0.2) as client:
            for act in (
                lambda: client.get("k"),
                lambda: client.put("k", b""),
                lambda: client.increment("k"),
                lambda: client.delete("k"),
                lambda: list(client.entries()),
                lambda: client.batch([Get("k")]),
            ):
                with contextlib.suppress(kvstore.StoreError):
                    act()

    def test_answers_without_end(self):
        def endless(start, more):
            def reply(connection):
                connection.sendall(start)
                while True:
                    connection.sendall(more * 1_000)

            return reply

        chunked = b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n"
        for reply in (
            endless(b"", b"HTTP/1.1 100 Continue\r\n\r\n"),
            endless(b"HTTP/1.1 200 OK\r\n", b"A: b\r\n"),
            endless(b"HTTP/1.1 200 OK\r\nA: ", b"b"),
            endless(b"", b"x"),
            endless(chunked, b"5\r\n     \r\n"),
            endless(chunked + b"0\r\n", b"A: b\r\n"),
        ):
            self.assert_handled(reply)

    def test_lengths_that_lie(self):
        for length in (b"99999999999999", b"-1", b"5, 5", b"1e3", "²".encode("latin-1")):
            self.assert_handled(value().replace(b"Content-Length: 5", b"Content-Length: " + length))
        chunked = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
        for size in (b"-1", b"ffffffffffff", b"", b"0x5", b"5 5"):
            self.assert_handled(chunked + size + b"\r\nvalue\r\n0\r\n\r\n")

    def test_long_values(self):
        with Mock(value(bytes(3 << 20))) as mock, mock.client() as client:
            self.assertEqual(client.get("k").value, bytes(3 << 20))

    def test_documents_that_are_none(self):
        texts = [
            b"[" * 60_000,
            b"null",
            b"\xff",
            b"9" * 5_000,
            b'{"key":"\\ud800","version":"1.2.3"}',
            b'{"keys":[],"prefixes":[],"next_cursor":"again","incomplete":[]}',
            b'{"keys":5,"prefixes":{},"next_cursor":null,"incomplete":null}',
            b'{"keys":[{"key":"\\udc00","value":"","version":"1.1.1"}],"prefixes":[],"next_cursor":null,"incomplete":[]}',
        ]
        for text in texts:
            self.assert_handled(answer(200, text, "application/json", ETag='"1.2.3"'))
            self.assert_handled(answer(503, text, "application/problem+json"))

    def test_damaged_answers(self):
        """The seed makes them the same each time."""
        chance = random.Random(7)
        good = [written(), value(), problem(503, "electing", "not_applied")]
        for _ in range(60):
            reply = bytearray(chance.choice(good))
            for _ in range(chance.randrange(1, 4)):
                reply[chance.randrange(len(reply))] = chance.randrange(256)
            self.assert_handled(bytes(reply))

    def test_maps_that_are_none(self):
        node = {"name": "worker1", "address": "a..b:80"}
        maps = [
            {"nodes": [node], "partitions": [{"leader": "worker1"}]},
            {"nodes": [node | {"address": "127.0.0.1:99999"}], "partitions": [{"leader": "worker1"}]},
            {"nodes": [], "partitions": []},
            {"nodes": [], "partitions": [{"leader": 5}] * 3},
        ]
        for document in maps:
            greeting = answer(200, json.dumps(document | {"cluster_id": "7"}).encode(), "application/json")
            with self.subTest(document=document), Mock(value(), greeting=greeting) as mock, mock.client(0.3) as client:
                try:
                    self.assertEqual(client.get("k").value, b"value")
                except kvstore.StoreError:
                    self.assertEqual(mock.requests, [])


class ArgumentTests(unittest.TestCase):
    def test_token_without_tls_is_rejected(self):
        with self.assertRaisesRegex(Invalid, "use https://"):
            kvstore.Client("http://127.example.invalid:1", token="a").close()

    """What callers give is looked at before anything is sent."""

    def test_arguments(self):
        with Mock(written()) as mock, mock.client() as client:
            for act in (
                lambda: client.put("", b""),
                lambda: client.put("k" * 481, b""),
                lambda: client.put("é" * 241, b""),
                lambda: client.put(b"\xff", b""),
                lambda: client.put("\ud800", b""),
                lambda: client.put("a\0b", b""),
                lambda: client.put("k", "text"),
                lambda: client.put("k", bytes(kvstore.LONGEST_VALUE + 1)),
                lambda: client.put("k", b"", ttl=0),
                lambda: client.put("k", b"", ttl=float("nan")),
                lambda: client.put("k", b"", if_version='1.1.1"\r\nA: b'),
                lambda: client.put("k", b"", if_version="1.1.1", if_absent=True),
                lambda: client.increment("k", 1 << 63),
                lambda: client.increment("k", 19.99 * 100),
                lambda: client.increment("k", decimal.Decimal("NaN")),
                lambda: client.batch([kvstore.Increment("k", decimal.Decimal("9.99"))]),
                lambda: client.watch(after="a\r\nb"),
                lambda: mock.client(token="a\r\nb"),
                lambda: mock.client(0),
                lambda: kvstore.Client([]),
                lambda: kvstore.Client("127.0.0.1"),
                lambda: kvstore.Client("http://127.0.0.1:8000/store?a=b"),
                lambda: kvstore.Client("127.0.0.1:70000"),
            ):
                with self.assertRaises(Invalid):
                    act()
            self.assertEqual(mock.requests, [])


if __name__ == "__main__":
    unittest.main()
