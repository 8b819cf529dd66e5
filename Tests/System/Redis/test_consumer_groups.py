"""A consumer group loses no job while the workers' nodes and the leader are killed."""

import contextlib
import itertools
import threading
from concurrent.futures import ThreadPoolExecutor

from harness.resp import Connection, Error
from harness.waiting import eventually
from support import Case

JOBS = 10_000
BATCH = 25
ROUNDS = 2
CLAIM_MILLISECONDS = 1_000


class Queue:
    """The clients of one stream. They move to the next node after any failure."""

    def __init__(self, addresses):
        self.addresses, self.stop = addresses, threading.Event()
        self.finished, self.abandoned, self.delivered = set(), set(), []

    def persist(self, first, work):
        """Repeats `work(call)` until it returns True."""
        for address in itertools.islice(itertools.cycle(self.addresses), first, None):
            if self.stop.is_set():
                return
            with contextlib.suppress(OSError), Connection(address) as connection:
                while not self.stop.is_set():
                    if work(lambda *commands, connection=connection: self.call(connection, commands)):
                        return
            self.stop.wait(0.05)

    @staticmethod
    def call(connection, commands):
        reply = connection.pipeline(commands)[-1]
        if isinstance(reply, Error):
            assert reply.code in ("LOADING", "UNCERTAIN", "ABORTED", "BUSY"), reply.text
            raise OSError(reply.text)
        return reply

    def produce(self, jobs):
        for start in range(0, len(jobs), 250):
            additions = [("XADD", "jobs", "*", "job", job) for job in jobs[start : start + 250]]
            self.persist(0, lambda call, additions=additions: call(("MULTI",), *additions, ("EXEC",)))

    def work(self, number):
        name = f"worker{number}"

        def step(call):
            claim = ("XAUTOCLAIM", "jobs", "g", name, CLAIM_MILLISECONDS, "-", "COUNT", BATCH)
            entries = call(claim)[1]
            if not entries:
                reply = call(("XREADGROUP", "GROUP", "g", name, "COUNT", BATCH, "BLOCK", 200, "STREAMS", "jobs", ">"))
                entries = reply[0][1] if isinstance(reply, list) else []
                self.delivered += [entry[0] for entry in entries]
            jobs = {int(entry[1][1]) for entry in entries}
            # Some workers die with their jobs even if no kill falls between a read and its acknowledgement.
            if doomed := {job for job in jobs if job % 1_000 == 0} - self.abandoned:
                self.abandoned |= doomed
                raise OSError("the worker died")
            if entries:
                self.finished |= jobs
                call(("XACK", "jobs", "g", *(entry[0] for entry in entries)))

        self.persist(number, step)


class ConsumerGroupTests(Case):
    def test_no_job_is_lost_when_nodes_are_killed(self):
        cluster = self.start(3)
        cluster.await_settled()
        self.assertEqual(self.connect(cluster.redis()).call("XGROUP", "CREATE", "jobs", "g", 0, "MKSTREAM"), "OK")
        queue, share = Queue([cluster.redis(name) for name in cluster.nodes]), JOBS // ROUNDS

        def await_jobs(count):
            eventually(lambda: len(queue.finished) >= count or any(each.done() for each in workers), f"{count} jobs")

        def is_drained():
            with Connection(cluster.redis()) as connection:
                group = connection.call("XINFO", "GROUPS", "jobs")
            return isinstance(group, list) and (group[0][5], group[0][11]) == (0, 0)

        with ThreadPoolExecutor(7) as pool:
            workers = [pool.submit(queue.work, number) for number in range(6)]
            try:
                for turn in range(ROUNDS):
                    victim = cluster.leader() if turn % 2 else cluster.followers()[0]
                    producer = pool.submit(queue.produce, range(turn * share, (turn + 1) * share))
                    await_jobs(turn * share + share // 4)
                    cluster.servers[victim].kill()
                    await_jobs(turn * share + share // 2)
                    cluster.start()
                    cluster.await_settled()
                    producer.result()
                eventually(is_drained, "every job is acknowledged")
            finally:
                queue.stop.set()
        for worker in workers:
            worker.result()
        self.assertEqual(set(range(JOBS)) - queue.finished, set())
        self.assertEqual(len(queue.abandoned), JOBS // 1_000)
        self.assertEqual(len(queue.delivered), len(set(queue.delivered)), "an entry was new twice")
