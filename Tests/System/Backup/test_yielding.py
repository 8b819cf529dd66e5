"""Bulk work yields to a node's other clients."""

import json
import pathlib
import threading
import time

from fixture import BackupCase, put
from harness.http import request
from harness.interceptor import Interceptor
from harness.waiting import await_ready

FULL_CONCURRENCY = 8
BATCHES = 64


class YieldingTests(BackupCase):
    def setUp(self):
        super().setUp()
        self.target = self.cluster(partitions=1)

    def import_through(self, on_batch):
        lines = (json.dumps({"key": f"key{number}", "value": "x"}) + "\n" for number in range(BATCHES * 64))
        pathlib.Path(self.folder, "keys.jsonl").write_text("".join(lines))
        with Interceptor(self.target.http["worker1"]) as proxy:
            proxy.on_write = lambda body, send: on_batch(send) if b'"if_absent"' in body else send()
            self.shell(proxy.url, "kv import keys.jsonl")
        self.assertEqual(self.target.ask("/count?prefix=key")["count"], BATCHES * 64)

    def test_an_import_into_an_idle_node_sends_its_batches_concurrently(self):
        barrier = threading.Barrier(FULL_CONCURRENCY, timeout=60)

        def wait_for_the_others(send):
            barrier.wait()
            return send()

        self.import_through(wait_for_the_others)
        self.assertFalse(barrier.broken)

    def test_an_import_into_a_busy_node_sends_one_batch_at_a_time(self):
        started, finished, overlaps = [], [], []

        def report_busy(send):
            started.append(send)
            overlaps.append(len(started) - len(finished))
            # This gives a concurrent batch the time to arrive.
            time.sleep(0.02)
            response = send()
            response.headers["KV-Busy"] = "true"
            finished.append(send)
            return response

        self.import_through(report_busy)
        self.assertEqual(overlaps[FULL_CONCURRENCY:], [1] * (BATCHES - FULL_CONCURRENCY))

    def test_batches_and_backup_pages_report_other_clients_until_those_stop(self):
        put(self.target, "key")
        batch = ("POST", "/batch", {"Content-Type": "application/json"}, b'{"operations": []}')
        page = ("GET", "/backup/page?partition=0&id=1")

        def expect(header, gets):
            def find_problem():
                for _ in range(gets):
                    request(self.target.http["worker1"], "GET", "/kv/key")
                responses = [request(address, *call) for address in self.target.http.values() for call in (batch, page)]
                found = [(status, headers.get("kv-busy")) for status, headers, _ in responses]
                return None if found == [(200, header)] * 4 else f"the responses are {found}"

            await_ready(self.target.servers.values(), find_problem, 60)

        expect("true", gets=200)
        expect(None, gets=0)
