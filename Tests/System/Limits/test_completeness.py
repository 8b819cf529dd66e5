"""Every Redis command and HTTP operation needs a case in the limits test."""

import tempfile
import unittest

import redis_cases
from completeness import find_mismatches
from harness.program import executable
from harness.redis_servers import RedisCluster


class CompletenessTests(unittest.TestCase):
    def test_every_command_and_operation_has_a_case(self):
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="kv-limits-"))
        cluster = self.enterContext(RedisCluster(executable(build=False), folder, 1, settings={"partitions": 1}))
        self.assertEqual(find_mismatches(cluster), [])

    def test_every_redis_case_starts_with_a_legal_use_of_its_command(self):
        for name, requests in redis_cases.CASES.items():
            with self.subTest(name):
                self.assertNotIn(requests[0][0], "!?")
                self.assertIn(name.upper(), requests[0].replace(";", " ").split())
