"""Each call on a real cluster: through the controller, and through nodes."""

import contextlib
import io
import os
import re
import threading
import unittest

import kvstore
from harness.program import ROOT
from harness.waiting import eventually
from kvstore import (
    Change,
    Client,
    Comparison,
    Conflict,
    Delete,
    Entry,
    Get,
    Increment,
    Invalid,
    Put,
    Reset,
    Result,
    Transacted,
)
from store import Store

KEYS = [
    "a",
    "a/b",
    "a/c/1",
    "a/c/2",
    ".",
    "..",
    "a/../b",
    "/",
    "//x/",
    "%2e",
    "a b?c#d&e=f",
    "{tag}x",
    "é\n",
    "🙂",
    "x" * 480,
]


def setUpModule():
    global store
    store = Store()
    store.start()


def tearDownModule():
    store.stop()


class CallTests(unittest.TestCase):
    addresses = property(lambda self: store.addresses)

    def setUp(self):
        self.client = Client(self.addresses)
        self.addCleanup(self.client.close)
        for result in self.client.batch(Delete(key) for key in list(self.client.keys())):
            self.assertIsNone(result.error)

    def test_values_come_back_as_they_were(self):
        for value in (b"", b"text", bytes(range(256)), b"\r\n\r\n", os.urandom(1 << 20)):
            version = self.client.put("k", value)
            self.assertEqual(self.client.get(b"k"), Entry("k", value, version))

    def test_keys_of_all_kinds(self):
        for key in KEYS:
            version = self.client.put(key, key.encode())
            self.assertEqual(self.client.get(key.encode()), Entry(key, key.encode(), version))
        self.assertEqual(list(self.client.keys()), sorted(KEYS, key=str.encode))
        for key in KEYS:
            self.client.delete(key)
            self.assertIsNone(self.client.get(key))

    def test_conditions(self):
        first = self.client.put("k", b"1", if_absent=True)
        second = self.client.put("k", b"2", if_version=first)
        for act in (
            lambda: self.client.put("k", b"3", if_version=first),
            lambda: self.client.put("k", b"3", if_absent=True),
            lambda: self.client.delete("k", if_version=first),
        ):
            with self.assertRaises(Conflict) as caught:
                act()
            self.assertEqual(caught.exception.version, second)
        self.client.delete("k", if_version=second)
        with self.assertRaises(Conflict) as caught:
            self.client.put("k", b"3", if_version=second)
        self.assertIsNone(caught.exception.version)

    def test_time_to_live(self):
        self.client.put("long", b"", ttl=kvstore.LONGEST_TTL)
        self.assertGreater(self.client.get("long").expires_at, 4_000_000_000_000)
        self.client.put("short", b"", ttl=0.000_01)
        eventually(lambda: self.client.get("short") is None, "the value is gone")

    def test_only_the_first_increment_sets_the_expiry(self):
        self.client.increment("rate/single", ttl=600)
        self.client.batch([Increment("rate/batch", ttl=600)])
        self.client.transaction([], then=[Increment("rate/txn", ttl=600)])
        for key in ("rate/single", "rate/batch", "rate/txn"):
            expiry = self.client.get(key).expires_at
            self.assertIsNotNone(expiry)
            self.assertEqual(self.client.increment(key, ttl=6000), 2)
            self.assertEqual(self.client.get(key).expires_at, expiry)

    def test_numbers(self):
        self.assertEqual([self.client.increment("n"), self.client.increment("n", -7)], [1, -6])
        self.assertEqual(self.client.get("n").value, b"-6")
        self.client.put("n", b"9223372036854775807")
        for key in ("n", "k"):
            self.client.put("k", b"no number")
            with self.assertRaises(Invalid) as caught:
                self.client.increment(key)
            self.assertEqual(caught.exception.code, "not_a_number")

    def test_value_that_is_too_large(self):
        with self.assertRaises(Invalid) as caught:
            self.client.put("k", bytes((1 << 20) + 1))
        self.assertIn(caught.exception.code, ("value_too_large", "body_too_large"))
        self.assertIsNone(self.client.get("k"))

    def test_listing_over_many_pages(self):
        names = [f"list/{number:04}" for number in range(2_345)]
        self.assertEqual({result.error for result in self.client.batch(Put(name, b"v") for name in names)}, {None})
        self.assertEqual(list(self.client.keys("list/")), names)
        self.assertEqual([entry.key for entry in self.client.entries(b"list/") if entry.value == b"v"], names)
        groups = ["list/10", "list/110", "list/1110", "list/1111"]
        self.assertEqual(list(self.client.keys("list/1", delimiter="0"))[:4], groups)
        self.assertEqual(list(self.client.keys("none")), [])

    def test_batch(self):
        results = self.client.batch([Put("a", b"\xff", ttl=60), Get("a"), Get("b"), Delete("a"), Get("a"), Delete("b")])
        self.assertEqual([result.error for result in results], [None] * 6)
        self.assertEqual([result.number for result in self.client.batch([Increment("n"), Increment("n", -3)])], [1, -2])
        self.assertEqual((results[1].entry.value, results[1].entry.version), (b"\xff", results[0].version))
        self.assertEqual([results[number].entry for number in (2, 4)], [None, None])
        self.assertEqual(self.client.batch([]), [])

    def test_transaction(self):
        state, items = "{cart8}state", "{cart8}items"
        free = [Comparison(state, exists=False)]
        done = self.client.transaction(free, then=[Put(state, b"\xff"), Increment(items, 3)], otherwise=[Get(state)])
        self.assertTrue(done.committed)
        self.assertEqual([result.number for result in done.results], [None, 3])
        again = self.client.transaction(free, then=[Delete(state)], otherwise=[Get(state), Get("{cart8}none")])
        self.assertFalse(again.committed)
        self.assertEqual([result.entry and result.entry.value for result in again.results], [b"\xff", None])
        same = [Comparison(state, version=done.results[0].version), Comparison(items, value=b"3")]
        self.assertEqual(self.client.transaction(same, then=[Delete(state)]).results, [Result()])
        self.assertIsNone(self.client.get(state))
        self.assertEqual(self.client.transaction(), Transacted(True, []))

    def test_transaction_that_no_store_takes(self):
        for comparison in (Comparison("k"), Comparison("k", value=b"", exists=True), Comparison("k", version="1")):
            with self.assertRaises(Invalid):
                self.client.transaction([comparison])
        with self.assertRaises(Invalid) as caught:
            self.client.transaction(then=[Put("a", b""), Put("b", b"")])
        self.assertEqual(caught.exception.code, "different_slots")

    def test_batch_whose_answers_are_full(self):
        """An answer holds 4 MiB of values."""
        values = {f"large/{number}": os.urandom(1 << 20) for number in range(9)}
        self.assertEqual({result.error for result in self.client.batch(Put(*pair) for pair in values.items())}, {None})
        found = self.client.batch(Get(key) for key in values)
        self.assertEqual({result.entry.key: result.entry.value for result in found}, values)

    def test_watch(self):
        with self.client.watch("w/") as watch:
            self.assertEqual(next(watch), Reset())
            version = self.client.put("w/1", b"\xff")
            self.client.put("other", b"")
            self.client.delete("w/1")
            self.assertEqual(next(watch), Change("put", "w/1", b"\xff", version))
            change = next(watch)
            self.assertEqual((change.kind, change.key, change.value), ("delete", "w/1", None))
            self.client.put("w/2", b"", ttl=0.000_01)
            self.assertEqual([next(watch).kind, next(watch).kind], ["put", "expire"])
            position = watch.position
        version = self.client.put("w/3", b"later")
        with self.client.watch("w/", after=position, values=False) as watch:
            change = next(change for change in watch if change.key == "w/3")
            self.assertEqual(change, Change("put", "w/3", None, version))

    def test_threads_share_a_client(self):
        def work():
            for _ in range(50):
                self.client.increment("shared")

        threads = [threading.Thread(target=work) for _ in range(8)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual(self.client.get("shared").value, b"400")

    def test_leaders_are_asked_directly(self):
        def is_direct(key):
            request = kvstore._protocol._Request("GET", kvstore._key_target._target(key), key=key)
            answer = kvstore._runtime._run(self.client._call(request, lambda answer: answer))
            return answer.address.port == store.http[answer.fields["kv-leader"]][1]

        for key in KEYS:
            self.client.put(key, b"")
        eventually(lambda: all(is_direct(key) for key in KEYS * 3), "every request goes to its leader")

    def test_forked_process_has_connections_of_its_own(self):
        self.client.put("k", b"")
        if (child := os.fork()) == 0:
            status = 1
            try:
                status = 0 if all(self.client.get("k").value == b"" for _ in range(50)) else 1
            finally:
                os._exit(status)
        self.assertTrue(all(self.client.get("k").value == b"" for _ in range(50)))
        self.assertEqual(os.waitpid(child, 0)[1], 0)


class ControllerTests(CallTests):
    """The same with the controller's address only."""

    addresses = property(lambda self: store.front)


class ExampleTests(unittest.TestCase):
    def test_examples_of_the_readme(self):
        with open(os.path.join(ROOT, "Sources", "Clients", "Python", "README.md")) as file:
            examples = re.findall(r"```python\n(.*?)```", file.read(), re.DOTALL)
        self.assertGreater(len(examples), 3)
        for example in examples:
            for port, address in zip((8001, 8002, 8003), store.addresses, strict=True):
                example = example.replace(f"127.0.0.1:{port}", address)
            with self.subTest(example=example), contextlib.redirect_stdout(io.StringIO()):
                exec(compile(example, "README.md", "exec"), {})


if __name__ == "__main__":
    unittest.main()
