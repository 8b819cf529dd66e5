"""The combining of concurrent calls, against scripted servers."""

import functools
import gc
import itertools
import json
import multiprocessing
import pickle
import queue
import threading
import time
import unittest
import weakref
from unittest import mock

from concurrent_calls import PATIENCE, Gate, begin, outcome
from kvstore import Entry, Invalid, NotApplied, NotThisStore, OutcomeUnknown, Refused, Unavailable, _lane
from kvstore._queued_call import _QueuedCall
from kvstore._routing import _Address, _Attempts
from kvstore._runtime import _run
from kvstore._selector import _Health, _Search, _Selector
from kvstore._topology import _Topology
from scripted import HANG_UP, NO_RESULTS, Mock, answer, problem, value, written

NDJSON = "application/x-ndjson"
CHUNKED = f"HTTP/1.1 200 OK\r\nContent-Type: {NDJSON}\r\nTransfer-Encoding: chunked\r\n\r\n".encode()
VERSION = "1.2.3"
ENTRY = Entry("k", b"value", VERSION)
UNKNOWN, FOREIGN = (OutcomeUnknown, "", "unknown"), (NotThisStore, "", "unknown")
NAMES = ("get", "put", "delete", "increment")
ERRORS = [
    (400, "bad_key", None),
    (403, "forbidden", "not_applied"),
    (409, "not_a_number", "not_applied"),
    (413, "value_too_large", "not_applied"),
    (500, "internal", None),
    (503, "no_quorum", "not_applied"),
    (503, "overloaded", "not_applied"),
    (504, "outcome_unknown", "unknown"),
    (507, "disk_full", "not_applied"),
]


def result(index, op="put", **fields):
    return {"index": index, "op": op, "key": "k", "status": 200, "version": VERSION, "value": "value"} | fields


def failure(index, op, status, code, effect=None):
    fields = {"type": f"urn:kv:problem:{code}", "status": status, "detail": f"said {code}", "code": code}
    return {"index": index, "op": op, "key": "k"} | fields | ({"outcome": effect} if effect else {})


def line(*results):
    return json.dumps({"results": results}).encode() + b"\n"


def batch(*results):
    return answer(200, line(*results), NDJSON, KV_Served_By="worker1")


def chunk(connection, data):
    connection.sendall(b"%x\r\n%b\r\n" % (len(data), data))


def closing(reply):
    """A held connection reads no further request, so the client must not reuse it."""
    return reply.replace(b"\r\n", b"\r\nConnection: close\r\n", 1)


def call(client, name):
    return functools.partial(getattr(client, name), "k", *([b"v"] if name == "put" else []))


def kinds(server):
    """The method of each plain request, and the number of operations in each batch."""
    return [
        len(json.loads(body)["operations"]) if head.startswith("POST /batch?stream=true&timeout=") else head.split()[0]
        for head, body in server.requests
    ]


class Held:
    """A reply that the test writes after the request has arrived."""

    def __init__(self, test):
        self._arrived, self._done = queue.SimpleQueue(), threading.Event()
        test.addCleanup(self._done.set)

    def __call__(self, connection):
        self._arrived.put(connection)
        self._done.wait()

    def next(self):
        return self._arrived.get(timeout=PATIENCE)


class CombiningCase(unittest.TestCase):
    def setUp(self):
        self.gate = Gate(self)

    def serve(self, *script, timeout=600, **options):
        server = self.enterContext(Mock(*script))
        return server, self.enterContext(server.client(timeout, **options))

    def pair(self, client, name):
        return self.gate.outcomes(call(client, name), call(client, name))

    def assert_goes_alone(self, work, expected):
        self.gate.close()
        self.assertEqual(outcome(begin(work)), expected)
        self.gate.open()

    def advance_clock(self, seconds):
        now = time.monotonic
        self.enterContext(mock.patch("time.monotonic", lambda: now() + seconds))


class PolicyTests(CombiningCase):
    def fill_lane(self, client, held):
        """Returns the connections of as many puts as may be in flight."""
        return [(begin(call(client, "put")), held.next())[1] for _ in range(_lane._WRITES_IN_FLIGHT)]

    def test_lone_calls_are_plain_and_need_no_thread(self):
        self.enterContext(mock.patch.object(_lane, "_STALL_SECONDS", 600))
        server, client = self.serve(written())
        with mock.patch.object(_lane._Lane, "enqueue", side_effect=AssertionError):
            for _ in range(20):
                client.put("k", b"")
        self.assertEqual(kinds(server), ["PUT"] * 20)

    def test_the_queue_leaves_when_a_request_finishes_and_reads_do_not_wait_for_writes(self):
        self.enterContext(mock.patch.object(_lane, "_STALL_SECONDS", 600))
        held = Held(self)
        server, client = self.serve(*[held] * _lane._WRITES_IN_FLIGHT, value(), batch(result(0), result(1)))
        connections = self.fill_lane(client, held)
        futures = self.gate.queue(call(client, "put"), call(client, "put"))
        self.assertEqual(client.get("k"), ENTRY)
        connections[0].sendall(closing(written()))
        self.assertEqual([outcome(future) for future in futures], [VERSION] * 2)
        self.assertEqual(kinds(server)[-2:], ["GET", 2])

    def test_every_call_of_a_batch_counts_as_in_flight(self):
        self.enterContext(mock.patch.object(_lane, "_STALL_SECONDS", 600))
        held, count = Held(self), _lane._WRITES_IN_FLIGHT
        server, client = self.serve(held, batch(result(0), result(1)))
        futures = self.gate.together(*[call(client, "put")] * count)
        connection = held.next()
        futures += self.gate.queue(call(client, "put"), call(client, "put"))
        connection.sendall(closing(batch(*map(result, range(count)))))
        self.assertEqual(([outcome(each) for each in futures], kinds(server)), ([VERSION] * (count + 2), [count, 2]))

    def test_stalled_requests_do_not_hold_back_the_queue(self):
        held = Held(self)
        _, client = self.serve(*[held] * _lane._WRITES_IN_FLIGHT, batch(result(0), result(1)))
        self.fill_lane(client, held)
        self.assertEqual(self.pair(client, "put"), [VERSION] * 2)

    def test_a_queue_of_one_is_plain(self):
        server, client = self.serve(written())
        self.assertEqual((self.gate.outcomes(call(client, "put")), kinds(server)), ([VERSION], ["PUT"]))

    def test_conditions_and_large_values_are_not_combined(self):
        _, client = self.serve(written(), written(), written(), answer(204, KV_Served_By="worker1"))
        self.assert_goes_alone(lambda: client.put("k", b"", if_absent=True), VERSION)
        self.assert_goes_alone(lambda: client.put("k", b"", if_version=VERSION), VERSION)
        self.assert_goes_alone(lambda: client.put("k", bytes(16_385)), VERSION)
        self.assert_goes_alone(lambda: client.delete("k", if_version=VERSION), None)

    def test_combining_can_be_turned_off_also_for_pickled_clients(self):
        _, client = self.serve(written(), combine=False)
        for each in (client, self.enterContext(pickle.loads(pickle.dumps(client)))):
            self.assert_goes_alone(call(each, "put"), VERSION)

    def test_a_full_queue_leaves_immediately(self):
        for size, count in ((1, 64), (9_000, 4), (15_000, 3), (16_384, 2)):
            with self.subTest(size):
                server, client = self.serve(batch(*map(result, range(count))))
                self.gate.close()
                futures = self.gate.queue(*[functools.partial(client.put, "k", bytes(size))] * count)
                self.assertEqual(([outcome(each) for each in futures], kinds(server)), ([VERSION] * count, [count]))
                self.assertLessEqual(len(server.requests[0][1]), 64 << 10)

    def overfill(self, client):
        """Queues 66 puts before the sender notices that the queue is full."""
        self.gate.close()
        with mock.patch.object(_lane, "_BATCH_CALLS", 100):
            return self.gate.queue(*[call(client, "put")] * 66)

    def test_calls_beyond_a_full_batch_do_not_wait_for_its_response(self):
        held = Held(self)
        server, client = self.serve(held)
        futures = self.overfill(client)
        self.gate.open()
        held.next(), held.next()
        self.assertCountEqual(kinds(server), [64, 2])
        self.assertFalse(any(future.done() for future in futures))

    def test_calls_beyond_a_full_batch_go_alone_if_no_thread_can_start(self):
        held = Held(self)
        server, client = self.serve(held)
        futures = self.overfill(client)
        with mock.patch.object(_lane._Lane, "_alert_sender", return_value=False):
            self.gate.open()
            held.next(), held.next(), held.next()
        self.assertCountEqual(kinds(server), [64, "PUT", "PUT"])
        self.assertFalse(any(future.done() for future in futures))

    def test_a_call_goes_alone_if_no_thread_can_start(self):
        _, client = self.serve(written())
        client.put("k", b"")
        with mock.patch.object(_lane, "threading") as threads:
            threads.Thread().start.side_effect = RuntimeError
            self.assert_goes_alone(call(client, "put"), VERSION)

    def test_an_impatient_call_does_not_shorten_the_timeout_of_a_batch(self):
        held = Held(self)
        server, client = self.serve(held)
        impatient = functools.partial(call(client, "put"), timeout=30)
        self.gate.together(call(client, "put"), impatient, call(client, "put"))
        held.next(), held.next()
        self.assertCountEqual(kinds(server), [2, "PUT"])
        self.assertIn("timeout=60000 ", server.requests[kinds(server).index(2)][0])

    def test_a_discarded_client_is_freed_without_garbage_collection(self):
        gc.disable()
        self.addCleanup(gc.enable)
        with (
            Mock(written()) as server,
            mock.patch("kvstore._router._Router._start", lambda own, probe: _run(own._probe(probe))),
        ):
            with server.client() as client:
                client.put("k", b"")
            router = weakref.ref(client._router)
            del client
            self.assertIsNone(router())


class ProbeTests(CombiningCase):
    def test_a_failed_probe_affects_no_call_and_pauses_combining(self):
        cases = {
            "proxy": (answer(403, b"no", "text/html"), 60),
            "old server": (problem(400, "unknown_parameter"), 60),
            "forbidden": (problem(403, "forbidden"), 60),
            "not HTTP": (b"hello\r\n", 60),
            "another type": (answer(200, line(), "application/json"), 60),
            "partial line": (answer(200, line()[:-1], NDJSON), 60),
            "a result": (batch(result(0)), 60),
            "no response": (HANG_UP, 1),
            "proxy's 502": (answer(502, b"no", "text/html"), 1),
            "overloaded": (problem(503, "overloaded"), 1),
        }
        failed = self.enterContext(mock.patch.object(_Selector, "failed"))
        for name, (reply, seconds) in cases.items():
            now = time.monotonic()
            with self.subTest(name), mock.patch("time.monotonic", return_value=now) as clock:
                server, client = self.serve(written(), written(), batch(result(0), result(1)))
                server.probe_reply = reply
                self.assert_goes_alone(call(client, "put"), VERSION)
                server.probe_reply, clock.return_value = NO_RESULTS, now + seconds - 0.1
                self.assert_goes_alone(call(client, "put"), VERSION)
                self.assertEqual(len(server.probes), 1)
                clock.return_value = now + seconds
                self.assertEqual((self.pair(client, "put"), kinds(server)), ([VERSION] * 2, ["PUT", "PUT", 2]))
                self.assertEqual(len(server.probes), 2)
        failed.assert_not_called()

    def test_lone_calls_cause_no_probe_and_reads_and_writes_share_one(self):
        server, client = self.serve(written(), batch(result(0), result(1)), batch(result(0, "get"), result(1, "get")))
        client.put("k", b"")
        self.assertEqual(server.probes, [])
        self.assertEqual(self.pair(client, "put") + self.pair(client, "get"), [VERSION] * 2 + [ENTRY] * 2)
        self.assertEqual(len(server.probes), 1)

    def test_calls_that_were_queued_before_a_pause_go_alone(self):
        held = Held(self)
        server, client = self.serve(held, written())
        rejected = self.gate.together(call(client, "put"), call(client, "put"))
        connection = held.next()
        self.gate.close()
        queued = self.gate.queue(call(client, "put"), call(client, "put"))
        connection.sendall(closing(problem(400, "bad_parameter")))
        self.assertEqual([outcome(future) for future in rejected], [VERSION] * 2)
        self.gate.open()
        self.assertEqual(([outcome(future) for future in queued], kinds(server)), ([VERSION] * 2, [2, *["PUT"] * 4]))


class BackgroundProbeTests(CombiningCase):
    def setUp(self):
        self.gate = Gate(self, awaits_probes=False)

    def hold_probe(self, *script):
        """Returns the server, the futures of two queued puts, and the connection of their probe."""
        held = Held(self)
        self.enterContext(mock.patch("kvstore._batch_support._PROBE_SECONDS", 600))
        server, client = self.serve(*script)
        server.probe_reply = held
        return server, self.gate.together(call(client, "put"), call(client, "put")), held.next()

    def test_calls_wait_for_the_probe_and_go_alone_only_if_it_fails(self):
        self.enterContext(mock.patch("kvstore._batch_support._WAIT_SECONDS", 600))
        for reply, response, expected in (
            (NO_RESULTS, batch(result(0), result(1)), [2]),
            (problem(400, "unknown_parameter"), written(), ["PUT"] * 2),
        ):
            server, futures, connection = self.hold_probe(response)
            connection.sendall(closing(reply))
            self.assertEqual(([outcome(each) for each in futures], kinds(server)), ([VERSION] * 2, expected))
            self.assertEqual(len(server.probes), 1)

    def test_calls_go_alone_if_the_probe_hangs(self):
        self.enterContext(mock.patch("kvstore._batch_support._WAIT_SECONDS", 0.01))
        server, futures, _ = self.hold_probe(written())
        self.assertEqual(([outcome(each) for each in futures], kinds(server)), ([VERSION] * 2, ["PUT"] * 2))

    def test_a_call_goes_alone_if_the_probe_cannot_start(self):
        _, client = self.serve(written())
        client.put("k", b"")
        with mock.patch("kvstore._blocking_runtime.threading") as threads:
            threads.Thread().start.side_effect = RuntimeError
            self.assert_goes_alone(call(client, "put"), VERSION)


class OutcomeTests(CombiningCase):
    def test_errors_equal_those_of_plain_requests(self):
        self.enterContext(mock.patch.object(_Attempts, "pause", return_value=False))
        cases = [(name, error) for name in NAMES for error in ERRORS] + [("get", (404, "not_found", None))]
        for name, error in cases:
            each = batch(failure(0, name, *error), failure(1, name, *error))
            with self.subTest(name=name, error=error), Mock(problem(*error)) as server, server.client() as client:
                plain = outcome(begin(call(client, name)))
                for reply in (each, problem(*error)) if error[0] >= 500 else (each,):
                    with Mock(reply) as other, other.client(600) as combining:
                        self.assertEqual((self.pair(combining, name), kinds(other)), ([plain] * 2, [2]))

    def test_each_call_gets_its_own_result_and_only_one_that_was_not_applied_is_retried(self):
        results = [result(2, "increment", value="7"), failure(0, "put", 503, "electing", "not_applied")]
        results += [failure(3, "put", 504, "outcome_unknown", "unknown"), result(1, "delete", status=204)]
        held = Held(self)
        server, client = self.serve(held, written(version="9.9.9"))
        futures = self.gate.together(*(call(client, name) for name in ("put", "delete", "increment", "put")))
        connection = held.next()
        connection.sendall(closing(batch(*results)))
        expected = ["9.9.9", None, 7, (OutcomeUnknown, "outcome_unknown", "unknown")]
        self.assertEqual(([outcome(future) for future in futures], kinds(server)), (expected, [4, "PUT"]))

    def retry_pair(self, name, retries, *script):
        """Returns the outcomes and the requests of two calls whose first `retries` retries find a busy lane."""
        held = Held(self)
        server, client = self.serve(*[held] * retries, *script[retries:])
        futures = self.gate.together(call(client, name), call(client, name))
        for reply in script[:retries]:
            connection = held.next()
            self.gate.close()
            connection.sendall(closing(reply))
            self.gate.await_offer(), self.gate.await_offer()
            self.gate.open()
        return [outcome(future) for future in futures], kinds(server)

    def test_retries_are_combined(self):
        electing = batch(*(failure(index, "put", 503, "electing", "not_applied") for index in range(2)))
        script = [electing, *[problem(503, "overloaded", "not_applied")] * 2, batch(result(0), result(1))]
        self.assertEqual(self.retry_pair("put", 3, *script), ([VERSION] * 2, [2] * 4))

    def test_reads_go_alone_after_a_proxy_has_failed_two_batches(self):
        def fail_again(connection):
            self.gate.close()
            connection.sendall(closing(bad_gateway))

        bad_gateway = answer(502, b"no", "text/html")
        self.assertEqual(
            self.retry_pair("get", 1, bad_gateway, fail_again, value()), ([ENTRY] * 2, [2, 2, "GET", "GET"])
        )

    def test_a_stalled_operation_delays_no_other_call_and_close_strands_none(self):
        held = Held(self)
        _, client = self.serve(held)
        first, second = self.gate.together(call(client, "put"), call(client, "put"))
        connection = held.next()
        connection.sendall(CHUNKED)
        chunk(connection, line(result(0)) + line(result(1))[:20])
        self.assertEqual((outcome(first), second.done()), (VERSION, False))
        client.close()
        chunk(connection, line(result(1))[20:])
        self.assertEqual(outcome(second), VERSION)

    def test_writes_with_unknown_outcomes_are_not_resent(self):
        first = line(result(0))
        cases = {
            "no response": (HANG_UP, [UNKNOWN] * 2),
            "cut off": (lambda to: (to.sendall(CHUNKED), chunk(to, first)), [VERSION, UNKNOWN]),
            "missing result": (batch(result(0)), [VERSION, UNKNOWN]),
            "partial line": (answer(200, first + line(result(1))[:-1], NDJSON), [VERSION, UNKNOWN]),
            "repeated index": (answer(200, first * 2, NDJSON), [VERSION, FOREIGN]),
            "negative index": (batch(result(0), result(-1)), [FOREIGN] * 2),
            "another key": (batch(result(0, key="other"), result(1)), [FOREIGN] * 2),
            "not found": (batch(failure(0, "put", 404, "not_found"), result(1)), [FOREIGN] * 2),
            "another type": (answer(200, line(result(0), result(1)), "text/html"), [FOREIGN] * 2),
            "proxy's 403": (answer(403, b"no", "text/html"), [FOREIGN] * 2),
            "proxy's 502": (answer(502, b"no", "text/html"), [UNKNOWN] * 2),
            "not HTTP": (b"hello\r\n", [FOREIGN] * 2),
            "too long": (answer(200, b" " * 2_000 + first, NDJSON), [FOREIGN] * 2),
            "unknown 4xx": (problem(400, "new", "unknown"), [(OutcomeUnknown, "new", "unknown")] * 2),
        }
        self.enterContext(mock.patch("kvstore._batch_sender._RESPONSE_BYTES", 2_000))
        for name, (reply, expected) in cases.items():
            with self.subTest(name):
                server, client = self.serve(reply, written())
                self.assertEqual((self.pair(client, "put"), kinds(server)), (expected, [2]))

    def test_reads_are_repeated_after_a_lost_connection(self):
        server, client = self.serve(HANG_UP, value())
        self.assertEqual((self.pair(client, "get"), kinds(server)), ([ENTRY] * 2, [2, "GET", "GET"]))

    def test_a_failed_connection_applies_nothing(self):
        server, client = self.serve(written())
        self.enterContext(mock.patch.object(_Attempts, "pause", return_value=False))
        self.gate.close()
        futures = self.gate.queue(call(client, "put"), call(client, "put"))
        with mock.patch.object(client._router.pool, "take", side_effect=ConnectionRefusedError):
            self.gate.open()
            self.assertEqual([outcome(future) for future in futures], [(NotApplied, "", "not_applied")] * 2)
        self.assertEqual(kinds(server), [])

    def test_after_a_rejection_each_call_goes_alone_and_combining_continues(self):
        for rejection, kind in (((403, "forbidden"), Refused), ((400, "malformed_json"), Invalid)):
            with self.subTest(rejection):
                server, client = self.serve(*[problem(*rejection)] * 2, written(), batch(result(0), result(1)))
                self.assertCountEqual(self.pair(client, "put"), [VERSION, (kind, rejection[1], "not_applied")])
                self.assertEqual((self.pair(client, "put"), kinds(server)), ([VERSION] * 2, [2, "PUT", "PUT", 2]))

    def test_combining_pauses(self):
        large = result(1, "get", value="v" * 40_000)
        cases = {
            "old server": (problem(400, "bad_parameter"), 3, 60),
            "older server": (problem(400, "unknown_parameter"), 3, 60),
            "low body limit": (problem(413, "body_too_large"), 3, 60),
            "proxy": (answer(404, b"no", "text/html"), 3, 60),
            "full": (batch(result(0, "get"), failure(1, "get", 413, "batch_answer_full")), 2, 5),
            "large": (batch(result(0, "get"), large), 1, 5),
            "too long": (answer(200, b" " * 60_000, NDJSON), 3, 5),
        }
        self.enterContext(mock.patch("kvstore._batch_sender._RESPONSE_BYTES", 50_000))
        for name, (reply, plain, seconds) in cases.items():
            with self.subTest(name), mock.patch("kvstore._combiner.time") as clock:
                clock.monotonic.return_value = time.monotonic()
                server, client = self.serve(
                    reply, *[value()] * plain, batch(result(0, "get"), result(1, "get")), timeout=86_400
                )
                self.assertEqual([entry.key for entry in self.pair(client, "get")], ["k"] * 2)
                self.assert_goes_alone(call(client, "get"), ENTRY)
                clock.monotonic.return_value = time.monotonic() + seconds
                self.assertEqual((self.pair(client, "get"), kinds(server)), ([ENTRY] * 2, [2, *["GET"] * plain, 2]))
                self.assertEqual(len(server.probes), 2 if seconds == 60 else 1)

    def test_leaders_and_health_are_updated(self):
        unknown = [failure(index, "put", 504, "outcome_unknown", "unknown") for index in range(2)]
        _, client = self.serve(batch(result(0, leader="worker2"), result(1)), batch(*unknown))
        heard, worked, failed = (
            self.enterContext(mock.patch.object(_Selector, name)) for name in ("heard", "worked", "failed")
        )
        self.pair(client, "put")
        self.assertEqual(heard.call_args_list, [mock.call("k", "worker2"), mock.call("k", "worker1")])
        self.assertEqual((worked.call_count, failed.call_count), (1, 0))
        self.pair(client, "put")
        self.assertEqual((heard.call_count, worked.call_count, failed.call_count), (2, 1, 2))


class AbandonmentTests(CombiningCase):
    def abandon_queued_delete(self, client, **wait):
        """Queues a delete whose wait ends as specified, and then sends the queue with two puts."""
        self.gate.close()
        with mock.patch.object(_QueuedCall, "wait", **wait):
            (abandoned,) = self.gate.queue(call(client, "delete"))
            error = abandoned.exception(PATIENCE)
        futures = self.gate.queue(call(client, "put"), call(client, "put"))
        self.gate.open()
        self.assertEqual([outcome(future) for future in futures], [VERSION] * 2)
        return error

    def test_an_interrupted_write_is_not_sent(self):
        server, client = self.serve(batch(result(0), result(1)))
        self.assertIsInstance(self.abandon_queued_delete(client, side_effect=KeyboardInterrupt), KeyboardInterrupt)
        self.assertEqual(kinds(server), [2])

    def test_a_write_that_expires_in_the_queue_is_not_sent(self):
        server, client = self.serve(batch(result(0), result(1)))
        failed = self.enterContext(mock.patch.object(_Selector, "failed"))
        error = self.abandon_queued_delete(client, side_effect=lambda: self.advance_clock(600))
        self.assertEqual((type(error), error.outcome, kinds(server)), (NotApplied, "not_applied", [2]))
        failed.assert_not_called()

    def test_writes_that_expire_while_connecting_are_not_sent(self):
        server, client = self.serve(batch(result(0), result(1)))
        self.gate.close()
        failed = self.enterContext(mock.patch.object(_Selector, "failed"))
        futures, take = self.gate.queue(call(client, "put"), call(client, "put")), client._router.pool.take

        async def take_slowly(*given):
            connection = await take(*given)
            self.advance_clock(600)
            return connection

        with mock.patch.object(client._router.pool, "take", take_slowly):
            self.gate.open()
            self.assertEqual([outcome(future) for future in futures], [(NotApplied, "", "not_applied")] * 2)
        self.assertEqual(kinds(server), [])
        failed.assert_not_called()

    def test_a_call_that_times_out_after_sending_does_not_affect_the_other(self):
        self.enterContext(mock.patch.object(_Attempts, "pause", return_value=False))
        for name, expired, served in (("put", UNKNOWN, VERSION), ("get", (Unavailable, "", "not_applied"), ENTRY)):
            with self.subTest(name):
                held, sent, waiting = Held(self), threading.Event(), threading.Event()
                _, client = self.serve(held)
                self.gate.close()
                with mock.patch.object(_QueuedCall, "wait", lambda _, a=waiting, b=sent: a.set() or not b.wait()):
                    (first,) = self.gate.queue(call(client, name))
                    waiting.wait(PATIENCE)
                (second,) = self.gate.queue(call(client, name))
                self.gate.open()
                connection = held.next()
                sent.set()
                self.assertEqual(outcome(first), expired)
                connection.sendall(batch(result(0, name), result(1, name)))
                self.assertEqual(outcome(second), served)

    def test_an_interrupt_while_the_main_thread_resumes_strands_no_other_call(self):
        _, client = self.serve(batch(result(0), result(1)))
        leave = _QueuedCall.leave

        def interrupted(queued):
            if threading.current_thread() is threading.main_thread():
                raise KeyboardInterrupt
            return leave(queued)

        def follow():
            self.gate.await_offer()
            (future,) = self.gate.queue(call(client, "put"))
            self.gate.open()
            return outcome(future)

        self.gate.close()
        with mock.patch.object(_QueuedCall, "leave", interrupted):
            follower = begin(follow)
            self.assertRaises(KeyboardInterrupt, call(client, "put"))
            self.assertEqual(outcome(follower), VERSION)

    def test_a_forked_child_does_not_send_or_wait_for_the_queue_of_its_parent(self):
        server, client = self.serve(written(), batch(result(0), result(1)))
        self.gate.close()
        futures = self.gate.queue(call(client, "put"), call(client, "put"))

        def work():
            self.gate._is_closed = False
            client.put("k", b"")

        child = multiprocessing.get_context("fork").Process(target=work)
        ((lane, _),) = client._router._combiner._lanes.values()
        with lane._lock:
            child.start()
        child.join(PATIENCE)
        child.kill()
        self.gate.open()
        self.assertEqual([outcome(future) for future in futures], [VERSION] * 2)
        self.assertEqual((child.exitcode, kinds(server)), (0, ["PUT", 2]))


class ShortcutTests(unittest.TestCase):
    def test_the_shortcut_to_a_leader_agrees_with_the_full_search(self):
        addresses = [_Address(False, "127.0.0.1", port) for port in (1, 2)]
        both, taken = (False, True), 0
        for responded_at, probing_since, is_stale, is_cautious in itertools.product(
            (None, 5, 9.5), (None, 9.9), both, both
        ):
            topology = _Topology(addresses, False, True)
            partitions = [{"leader": "worker1"}, {"leader": "worker2"}]
            nodes = [{"name": f"worker{address.port}", "address": address.authority} for address in addresses]
            topology.take_map({"partitions": partitions, "nodes": nodes, "cluster_id": "1"}, addresses[0])
            for key in ("a", "b"):
                selector = _Selector(topology)
                selector._is_map_stale = is_stale
                selector._health.update(
                    {each: _Health(responded_at, probing_since=probing_since) for each in addresses}
                )
                if leader := selector.healthy_leader(key, is_cautious, 10):
                    taken += 1
                    self.assertEqual(selector.step(_Search(key, is_cautious, 10, 0.1, 0, False), 10), (leader, []))
        self.assertEqual(taken, 6)
