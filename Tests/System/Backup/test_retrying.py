"""Restores that meet lost responses, delayed requests, other writers and corrupt keys."""

import pathlib

from fixture import BackupCase, entries, put, version
from harness.http import request
from harness.interceptor import Interceptor
from harness.waiting import await_ready

OVERWRITE = "kv snapshot restore --overwrite a.kvsnap"
WRITTEN = "1 written, 0 already present\n"


class RetryTests(BackupCase):
    def setUp(self):
        super().setUp()
        self.target = self.cluster(partitions=1)
        put(self.target, "key", "saved-value")
        self.shell(self.target.url(), "kv snapshot save a.kvsnap")

    def restore(self, on_first_put, script=OVERWRITE, status=0):
        """Restores through a proxy that hands the first put to `on_first_put(send)`."""
        hooks = [on_first_put]
        with Interceptor(self.target.http["worker1"]) as proxy:
            proxy.on_write = lambda body, send: hooks.pop()(send) if hooks and body == b"saved-value" else send()
            output = self.shell(proxy.url, script, status)
        self.assertEqual(hooks, [])
        return output

    def values(self):
        return {key: entry["value"] for key, entry in entries(self.target).items()}

    def delete(self):
        self.target.ask("/kv/key", method="DELETE")

    def corrupt(self):
        self.target.stop()
        path = pathlib.Path(self.target.data("worker1"), "data.mdb")
        path.write_bytes(path.read_bytes().replace(b"saved-value", b"wrong-value"))
        self.target.start(wait=False)

        def find_problem():
            body = request(self.target.http["worker1"], "GET", "/kv/key")[2]
            return None if b"storage_failed" in body else f"the key is not unreadable: {body}"

        await_ready(self.target.servers.values(), find_problem, 120)

    def test_a_retry_keeps_a_value_that_followed_the_lost_response(self):
        def lose_response(send):
            send().read()
            put(self.target, "key", "newer")

        for prepare in (lambda: put(self.target, "key", "old"), self.delete):
            prepare()
            output = self.restore(lose_response, f"{OVERWRITE} || echo status $?")
            self.assertEqual(self.values(), {"key": "newer"})
            self.assertIn("key; another client changed", output)
            self.assertIn("status 4", output)

    def test_a_retry_keeps_a_deletion_that_followed_the_lost_response(self):
        def lose_response(send):
            send().read()
            self.delete()

        self.restore(lose_response, status=4)
        self.assertEqual(self.values(), {})

    def test_a_write_whose_response_is_lost_is_counted(self):
        def lose_response(send):
            send().read()

        put(self.target, "key", "old")
        self.assertEqual(self.restore(lose_response), WRITTEN)
        self.assertEqual(self.values(), {"key": "saved-value"})

    def test_a_delayed_write_is_retried_and_cannot_replace_a_newer_value(self):
        delayed = []
        put(self.target, "key", "old")
        self.assertEqual(self.restore(delayed.append), WRITTEN)
        self.assertEqual(self.values(), {"key": "saved-value"})
        put(self.target, "key", "newer")
        delayed[0]().read()
        self.assertEqual(self.values(), {"key": "newer"})

    def test_a_new_version_of_the_old_value_is_still_overwritten(self):
        def lose_request(_):
            put(self.target, "key", "old")

        put(self.target, "key", "old")
        self.assertEqual(self.restore(lose_request), WRITTEN)
        self.assertEqual(self.values(), {"key": "saved-value"})

    def test_a_value_that_precedes_the_write_is_overwritten(self):
        def write_first(send):
            put(self.target, "key", "concurrent")
            return send()

        self.assertEqual(self.restore(write_first), WRITTEN)
        self.assertEqual(self.values(), {"key": "saved-value"})

    def test_a_key_that_is_deleted_before_the_comparison_is_created(self):
        def delete_after_conflict(send):
            response = send()
            self.delete()
            return response

        self.assertEqual(self.restore(delete_after_conflict, "kv snapshot restore a.kvsnap"), WRITTEN)
        self.assertEqual(self.values(), {"key": "saved-value"})

    def test_an_equal_value_gets_a_new_version_and_the_saved_expiry(self):
        before = put(self.target, "key", "saved-value", ttl=36_000)
        self.assertEqual(self.shell(self.target.url(), OVERWRITE), WRITTEN)
        self.assertNotIn("expires_at", entries(self.target)["key"])
        self.assertEqual(self.shell(self.target.url(), OVERWRITE), WRITTEN)
        self.assertGreater(version(entries(self.target)["key"]["version"]), before)

    def test_a_corrupt_key_is_replaced_by_a_write_that_is_never_retried(self):
        self.corrupt()
        self.assertIn("may still take effect", self.restore(lambda send: None, status=6))
        self.assertEqual(self.shell(self.target.url("worker1"), OVERWRITE), WRITTEN)
        self.assertEqual(self.target.ask("/kv/key")["value"], "saved-value")
