"""Restores that meet lost responses and corrupt keys. KVTransferTests has the other faults."""

import concurrent.futures
import pathlib

from fixture import BackupCase, entries, put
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

    def restore(self, on_first_put, status=0):
        """Restores through a proxy that hands the first put to `on_first_put(send)`."""
        hooks = [on_first_put]
        with Interceptor(self.target.http["worker1"]) as proxy:
            proxy.on_write = lambda body, send: hooks.pop()(send) if hooks and body == b"saved-value" else send()
            output = self.shell(proxy.url, OVERWRITE, status)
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

    def test_a_retry_keeps_a_deletion_that_followed_the_lost_response(self):
        def lose_response(send):
            send().read()
            self.delete()

        put(self.target, "key", "old")
        self.assertIn("another client changed 1 key", self.restore(lose_response, status=4))
        self.assertEqual(self.values(), {})

    def test_a_write_whose_response_is_lost_is_counted(self):
        def lose_response(send):
            send().read()

        put(self.target, "key", "old")
        self.assertEqual(self.restore(lose_response), WRITTEN)
        self.assertEqual(self.values(), {"key": "saved-value"})

    def test_a_corrupt_key_is_replaced_by_a_write_that_is_never_retried(self):
        self.corrupt()
        self.assertIn("may still take effect", self.restore(lambda send: None, status=6))
        self.assertEqual(self.shell(self.target.url("worker1"), OVERWRITE), WRITTEN)
        self.assertEqual(self.target.ask("/kv/key")["value"], "saved-value")


class QuorumTests(BackupCase):
    def test_without_a_quorum_every_mode_names_one_partition_and_fails(self):
        cluster = self.cluster(nodes=3, partitions=16)
        put(cluster, "a", "saved")
        url = cluster.url("worker1")
        self.shell(url, "kv snapshot save a.kvsnap")
        put(cluster, "a", "new")
        for name in ("worker2", "worker3"):
            cluster.servers[name].kill()

        def restore(mode):
            return self.shell(url, f"kv snapshot restore {mode} a.kvsnap", status=5)

        modes = ["", "--keep", "--overwrite", "--overwrite --key a", "--replace --yes"]
        with concurrent.futures.ThreadPoolExecutor(len(modes)) as pool:
            for output in pool.map(restore, modes):
                self.assertRegex(
                    output, r"(?m)^waiting for partition (\d+), to compare.*\nkv: cannot read .*(?s:.*)partition \1 "
                )
