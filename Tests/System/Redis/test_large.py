"""Commands that need more than one transaction, with failovers, backups and exports."""

import os
import urllib.parse
from concurrent.futures import ThreadPoolExecutor

from harness.http import request
from harness.resp import Connection
from harness.waiting import eventually
from support import Case, SharedCase, count_records

INCREMENT = "for i = 1, ARGV[1] do redis.call('incr', 'n' .. i) end return redis.call('rpush', 'runs', 1)"
MOVE_DUE_JOBS = """
    local jobs = redis.call('zrangebyscore', 'delayed', '-inf', 1)
    redis.call('zremrangebyrank', 'delayed', 0, #jobs - 1)
    for i = 1, #jobs, 100 do redis.call('rpush', 'ready', unpack(jobs, i, math.min(i + 99, #jobs))) end
    return jobs
"""


def counters(connection, count):
    """The distinct values of the counters, and the number of runs."""
    transaction = [["MULTI"], ["MGET", *(f"n{number}" for number in range(1, count + 1))], ["LLEN", "runs"], ["EXEC"]]
    values, runs = connection.pipeline(transaction)[-1]
    return {int(value or 0) for value in values}, runs


def has_parts(cluster, node):
    """The listing may fail during a failover."""
    prefix = urllib.parse.quote(f"{{{cluster.database}}}!w/")
    return b'"key"' in request(cluster.http[node], "GET", f"/keys?limit=1&prefix={prefix}")[2]


class FailoverTests(SharedCase):
    keys = 20_000
    jobs = 6_000

    def test_a_script_runs_once_although_its_leader_is_killed(self):
        leader = self.cluster.leader()
        with ThreadPoolExecutor() as pool:
            script = pool.submit(self.redis.call, "EVAL", INCREMENT, 0, self.keys)
            while not script.done() and not has_parts(self.cluster, self.node):
                pass
            with self.killed(leader):
                # A listener gives up on a long script if it has not yet seen it commit, or if the election is slow.
                reply = script.result()
                state = eventually(self.read, "the database serves")
        self.assertIn(state, (({0}, 0), ({1}, 1)))
        if reply == 1 or reply.code != "UNCERTAIN":
            self.assertEqual(state[1], int(reply == 1), reply)
        eventually(lambda: count_records(self.cluster, "!w/") == 0, "the parts are deleted")

    def read(self):
        connection = self.connect()
        return connection.call("EXISTS", "runs") in (0, 1) and counters(connection, self.keys)

    def test_all_due_jobs_move_and_are_returned(self):
        jobs = [b"%06d" % number + b"x" * 600 for number in range(self.jobs)]
        for first in range(0, len(jobs), 1_000):
            self.redis.call("ZADD", "delayed", *(word for job in jobs[first : first + 1_000] for word in (1, job)))
        moved = self.redis.call("EVAL", MOVE_DUE_JOBS, 0)
        self.assertTrue(moved == jobs, str(moved)[:300])
        self.assertTrue(self.redis.pipeline([["EXISTS", "delayed"], ["LRANGE", "ready", 0, -1]]) == [0, jobs])


class CopyTests(Case):
    keys = 6_000

    def test_a_snapshot_or_export_has_all_of_a_script_or_nothing(self):
        source, target = self.start(), self.start()
        snapshot, export = (os.path.join(source.folder, name) for name in ("backup.kvsnap", "export.jsonl"))

        def kv(cluster, *arguments):
            return self.output(cluster.executable, *arguments, "--url", cluster.url())

        def copy_during_scripts(copy, scripts):
            with ThreadPoolExecutor() as pool, Connection(source.redis()) as connection:
                connection.call("EVAL", INCREMENT, 0, self.keys)
                connection.send(*[["EVAL", INCREMENT, 0, self.keys]] * scripts)
                copying = pool.submit(kv, source, *copy)
                self.assertTrue(all(isinstance(connection.read(), int) for _ in range(scripts)))
                copying.result()

        def assert_consistent():
            values, runs = counters(self.connect(target.redis()), self.keys)
            self.assertEqual(values, {runs})
            self.assertGreater(runs, 0)

        copy_during_scripts(("snapshot", "save", snapshot), 6)
        kv(target, "snapshot", "restore", snapshot)
        assert_consistent()
        kv(target, "del", "--prefix", "{redis}", "--timeout", "60s")
        copy_during_scripts(("export", export), 3)
        kv(target, "import", export)
        assert_consistent()
