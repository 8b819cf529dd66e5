"""What a client sees while the database has no leader."""

from harness.resp import Connection, Error
from harness.waiting import eventually, problem_of
from support import Case, SharedCase, metrics, new_cluster


class QuorumTests(Case):
    def test_errors_state_the_outcome_and_leave_the_connection_open(self):
        cluster = self.start(3, listener={"timeout_ms": 500})
        survivor = cluster.followers()[0]
        redis = self.connect(cluster.redis(survivor))
        eventually(lambda: redis.call("SET", "before", 1) == "OK", "a write succeeds")
        for name in set(cluster.nodes) - {survivor}:
            cluster.servers[name].kill()
        codes = []

        def is_rejected():
            codes.append(redis.call("INCR", len(codes)).code)
            return codes[-1] == "LOADING"

        # A write that was sent before the node noticed the failures has an unknown outcome.
        eventually(is_rejected, "a write is rejected")
        self.assertLessEqual(set(codes), {"LOADING", "UNCERTAIN"})
        self.assert_error(redis.call("GET", "before"), "LOADING")
        self.assertGreaterEqual(metrics(cluster, survivor)["kv_redis_not_applied_total"], 2)
        cluster.start()

        def read():
            reply = redis.call("MGET", "before", len(codes) - 1)
            return None if isinstance(reply, Error) else reply

        self.assertEqual(eventually(read, "a read succeeds"), [b"1", None])

    def test_a_node_that_never_joined_fails_its_probes(self):
        cluster = new_cluster()
        self.addCleanup(cluster.kill)
        cluster.servers["worker1"].start()
        eventually(lambda: problem_of(lambda: Connection(cluster.redis()).close()) is None, "the listener starts")
        redis = self.connect(cluster.redis())
        eventually(lambda: isinstance(redis.call("PING"), Error), "PING fails")
        self.assertEqual(redis.call("ROLE")[0], b"slave")
        cluster.start()
        eventually(lambda: redis.call("PING") == "PONG", "PING succeeds")


class ScanTests(SharedCase):
    def test_scans_miss_nothing_across_a_failover(self):
        names = [b"name-%d" % number for number in range(500)]
        self.redis.pipeline([["MSET", *(name for name in names for _ in range(2))], ["SADD", "set", *names]])
        scans = (["SCAN"], ["SSCAN", "set"])
        starts = [self.redis.call(*scan, 0, "COUNT", 100) for scan in scans]
        with self.killed(self.cluster.leader()):
            for scan, (cursor, found) in zip(scans, starts, strict=True):
                self.assertNotEqual(cursor, b"0")
                while cursor != b"0":
                    cursor, more = self.redis.call(*scan, cursor, "COUNT", 100)
                    found.extend(more)
                self.assertEqual(set(found) - {b"set"}, set(names))
