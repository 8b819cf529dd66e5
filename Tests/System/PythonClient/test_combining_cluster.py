"""Combined calls on a real node, compared with plain ones."""

import os
import unittest
from functools import partial
from unittest import mock

from concurrent_calls import Gate, begin, outcome
from harness.waiting import eventually
from kvstore import Client, Entry, Invalid, Refused
from kvstore._router import _Router
from store import Store


class CombinedCallTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.store = Store(nodes=1, is_secure=True, limits={"max_value_bytes": 4_096})
        cls.addClassCleanup(cls.store.stop)
        cls.store.command("security", "init")
        cls.token = cls.store.command("security", "add", "app", "--permissions", "write", "--prefix", "app/").strip()
        cls.store.start(wait=False)

    def setUp(self):
        self.gate = Gate(self)

    def connect(self, address):
        ca = os.path.join(self.store.folder, "security", "ca.crt")
        client = self.enterContext(Client(address, ca=ca, token=self.token, timeout=600, discover=False))
        eventually(lambda: client.put("app/text", b"text"), "the cluster accepts writes")
        return client

    def combined(self, *works):
        """Fails if any call is sent as a plain request."""
        with mock.patch.object(_Router, "_exchange", side_effect=AssertionError("a call was sent alone")):
            return self.gate.outcomes(*works)

    def test_results_through_a_node_and_through_the_controller(self):
        values = {'app/"é\n': bytes(range(256)), "app/empty": b"", "app/🙂": "é\n\0".encode()}
        for address in (self.store.addresses[0], self.store.front):
            with self.subTest(address):
                client = self.connect(address)
                client.delete("app/number")
                client.put("app/old", b"")
                *versions, number, old, absent, text = self.combined(
                    *(partial(client.put, key, value, ttl=600) for key, value in values.items()),
                    partial(client.increment, "app/number", -5, ttl=600),
                    partial(client.delete, "app/old"),
                    partial(client.delete, "app/absent"),
                    partial(client.increment, "app/text"),
                )
                self.assertEqual((number, old, absent), (-5, None, None))
                self.assertEqual(text, outcome(begin(partial(client.increment, "app/text"))))
                keys = [*values, "app/number", "app/old", "app/text"]
                entries = self.combined(*(partial(client.get, key) for key in keys))
                self.assertEqual(entries, [client.get(key) for key in keys])
                for entry, (key, value), version in zip(entries, values.items(), versions, strict=False):
                    self.assertEqual(entry, Entry(key, value, version, entry.expires_at))
                self.assertTrue(all(entry.expires_at for entry in entries[:4]))
                self.assertIsNone(entries[4])

    def test_a_rejected_operation_affects_no_other_call(self):
        client = self.connect(self.store.addresses[0])
        cases = [
            (partial(client.put, "other", b""), (Refused, "forbidden", "not_applied")),
            (partial(client.put, "app/large", bytes(5_000)), (Invalid, "body_too_large", "not_applied")),
        ]
        for count, (work, error) in enumerate(cases, start=1):
            self.assertEqual(outcome(begin(work)), error)
            self.assertEqual(self.gate.outcomes(partial(client.increment, "app/count"), work), [count, error])
