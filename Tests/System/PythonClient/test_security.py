"""An encrypted cluster that wants tokens."""

import os
import ssl
import threading
import unittest
from unittest import mock

from async_case import AsyncCase
from harness.waiting import eventually
from kvstore import Client, NotThisStore, Refused, Reset
from store import Store


class SecurityTests(AsyncCase):
    @classmethod
    def setUpClass(cls):
        cls.store = Store(nodes=1, is_secure=True)
        cls.addClassCleanup(cls.store.stop)
        cls.store.command("security", "init")
        cls.store.start(wait=False)
        cls.ca = os.path.join(cls.store.folder, "security", "ca.crt")
        with open(os.path.join(cls.store.folder, "security", "admin.token")) as file:
            cls.token = file.read().strip()
        # A client that fetched the map before the node had registered would still be using only the controller.
        with Client(f"https://{cls.store.addresses[0]}", ca=cls.ca, token=cls.token, timeout=60) as client:
            client.put("ready", b"")

    def test_encrypted_calls(self):
        for address in (self.store.front, f"https://{self.store.addresses[0]}"):
            with Client(address, ca=self.ca, token=self.token, timeout=60) as client:
                for number in range(20):
                    client.put("k", os.urandom(100_000))
                    self.assertEqual(client.increment("n", 0), 0, number)
                watch = client.watch()
                next(watch)
                waiting = threading.Thread(target=lambda watch=watch: self.assertEqual(list(watch), []))
                waiting.start()
                watch.close()
                waiting.join()
                self.assertEqual(len(client._router.pool._connections), 1 if address.startswith("https") else 2)

    def test_strict_rules_for_certificates(self):
        """Python 3.13 has them by default."""
        make = ssl.create_default_context

        def strict(**options):
            context = make(**options)
            context.verify_flags |= ssl.VERIFY_X509_STRICT
            return context

        with mock.patch("ssl.create_default_context", strict):
            client = Client(self.store.front, ca=self.ca, token=self.token, timeout=60)
        with client:
            client.put("strict", b"")

    def test_wrong_or_missing_tokens(self):
        for token in (None, "app.0123456789abcdef"):
            with Client(self.store.front, ca=self.ca, token=token, timeout=60) as client:
                for act in (lambda client=client: client.put("k", b""), lambda client=client: next(client.watch())):
                    with self.assertRaises(Refused):
                        act()

    def test_token_for_some_keys(self):
        token = self.store.command("security", "add", "app", "--permissions", "write", "--prefix", "jobs/").strip()
        with Client(self.store.front, ca=self.ca, token=token, timeout=60) as client:

            def is_known():
                try:
                    return client.put("jobs/1", b"")
                except Refused:
                    return None  # The cluster takes new tokens within seconds.

            eventually(is_known, "the new token is known")
            for act in (lambda: client.get("other"), lambda: list(client.keys()), lambda: next(client.watch())):
                with self.assertRaises(Refused) as caught:
                    act()
                self.assertEqual(caught.exception.code, "forbidden")

    def test_plain_text_and_unknown_authorities(self):
        with Client(self.store.front, ca=self.ca, token=self.token, timeout=60) as client:
            client.put("k", b"")  # Everybody is up.
        for scheme, error in (("http", Refused), ("https", NotThisStore)):
            with Client(f"{scheme}://{self.store.front}", timeout=60) as client:
                with self.assertRaises(error) as caught:
                    client.put("k", b"")
                self.assertEqual(caught.exception.outcome, "not_applied")
                if error is Refused:
                    self.assertEqual(caught.exception.code, "encryption_required")
                else:
                    self.assertIn("trusted", str(caught.exception))

    async def test_async_calls_watches_and_locks(self):
        for address in (self.store.front, f"https://{self.store.addresses[0]}"):
            client, large = self.connect(address, ca=self.ca, token=self.token), os.urandom(1 << 20)
            async with client.watch_key("async") as watch, client.lock("async-lock", ttl=600):
                await client.put("async", large)
                values = (change.value async for change in watch if change != Reset())
                self.assertEqual((await anext(values), (await client.get("async")).value), (large, large))
                await values.aclose()

    async def test_async_errors(self):
        for scheme, options, error, text in (
            ("https", {"ca": self.ca, "token": "app.0123456789abcdef"}, Refused, "token"),
            ("https", {}, NotThisStore, "trusted"),
            ("http", {}, Refused, "TLS|https"),
        ):
            with self.subTest(scheme, text=text), self.assertRaisesRegex(error, text):
                await self.connect(f"{scheme}://{self.store.addresses[0]}", **options).put("k", b"")


if __name__ == "__main__":
    unittest.main()
