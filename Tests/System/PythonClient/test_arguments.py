"""Durations, the timeouts of single calls, and the order of versions."""

import inspect
import json
import pickle
import re
import unittest
from datetime import timedelta
from decimal import Decimal

from kvstore import AsyncClient, BatchError, Client, Get, Increment, Invalid, Put, Refused, version_key
from scripted import Mock, problem, written

MINUTE = timedelta(minutes=1)
FORBIDDEN = problem(403, "forbidden", "not_applied")


class DurationTests(unittest.TestCase):
    def test_a_timedelta_is_sent_as_seconds(self):
        with Mock(FORBIDDEN) as server, server.client(MINUTE) as client:
            for call in (
                lambda: client.put("k", b"", ttl=MINUTE),
                lambda: client.increment("k", ttl=MINUTE),
                lambda: client.set_ttl("k", MINUTE),
                lambda: client.transaction(then=[Put("k", b"", MINUTE), Increment("n", ttl=MINUTE)]),
                lambda: client.lock("k", ttl=MINUTE, wait=MINUTE).__enter__(),
            ):
                self.assertRaises(Refused, call)
            put, *others = server.requests
            self.assertIn("ttl=60.0", put[0])
            documents = [json.loads(body) for _, body in others]
            self.assertEqual(
                [each["ttl"] for document in documents for each in document.get("then", [document])], [60] * 5
            )

    def test_other_numbers_are_still_accepted(self):
        with Mock(written()) as server, server.client() as client:
            client.put("k", b"", ttl=Decimal("1.5"))
            self.assertIn("ttl=1.5", server.requests[0][0])

    def test_bad_durations_are_rejected_before_sending(self):
        with Mock(written()) as server, server.client() as client:
            calls = [
                ("ttl", lambda bad: client.put("k", b"", ttl=bad)),
                ("ttl", lambda bad: client.lock("k", ttl=bad).__enter__()),
                ("timeout", lambda bad: client.get("k", timeout=bad)),
                ("timeout", server.client),
            ]
            for bad in ("60", b"60", [], 0, -MINUTE, timedelta.max, float("nan"), 10**400):
                for name, call in calls:
                    with self.subTest(name, bad=bad):
                        self.assertRaisesRegex(Invalid, name, call, bad)
            self.assertRaisesRegex(Invalid, "wait", client.lock("k", wait=-MINUTE).__enter__)
            self.assertEqual(server.requests, [])


class TimeoutTests(unittest.TestCase):
    def test_a_call_overrides_the_timeout_only_for_itself(self):
        with Mock(FORBIDDEN) as server, server.client(600) as client:
            for name, *arguments in (
                ("get", "k"),
                ("put", "k", b""),
                ("delete", "k"),
                ("increment", "k"),
                ("ttl", "k"),
                ("set_ttl", "k", 1),
                ("count",),
                ("delete_prefix", "k"),
                ("transaction", [], [Get("k")]),
            ):
                self.assertRaises(Refused, getattr(client, name), *arguments, timeout=MINUTE)
            self.assertRaises(BatchError, client.batch, [Get("k")], timeout=MINUTE)
            self.assertRaises(Refused, client.get, "k")
            # Requests report the time that they have left, up to a minute.
            is_shortened = [int(re.search(r"timeout=(\d+)", head)[1]) < 60_000 for head, _ in server.requests]
            self.assertEqual(is_shortened, [True] * 10 + [False])


class VersionTests(unittest.TestCase):
    def test_versions_are_ordered_numerically(self):
        versions = ["18.1.1", "2.10.1", "2.3.13", "2.3.9"]
        self.assertEqual(sorted(versions, key=version_key), versions[::-1])

    def test_other_values_are_rejected(self):
        for bad in ("", "1.2", "1.2.x", "1.2.-3", None, 7):
            self.assertRaisesRegex(Invalid, "invalid version", version_key, bad)


class ParityTests(unittest.TestCase):
    def test_both_clients_have_the_same_operations_and_parameters(self):
        def operations(kind):
            names = {name for name in dir(kind) if not name.startswith("_")} - {"close", "aclose"}
            return {name: inspect.signature(getattr(kind, name)).parameters for name in names}

        self.assertEqual(operations(AsyncClient), operations(Client))

    def test_an_async_client_cannot_be_pickled(self):
        self.assertRaisesRegex(TypeError, "in each process", pickle.dumps, AsyncClient("127.0.0.1:1"))
