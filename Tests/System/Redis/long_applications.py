"""Unmodified applications that have grown, while the database's leader is killed. They connect to a follower.

Symfony Messenger and taskiq are in `queues`."""

import asyncio
import collections
import contextlib
import pathlib
import sqlite3
import subprocess
import sys
import tempfile
import time

from channels_redis.core import RedisChannelLayer
from channels_redis.pubsub import RedisPubSubChannelLayer
from harness import processes
from harness.ports import host_port
from harness.waiting import eventually
from support import Case
from test_large import has_parts

APPLICATIONS = pathlib.Path(__file__).resolve().parent / "applications"


class ApplicationCase(Case):
    """The application's processes run `program`, share a log, and append their results to a file, one on each line."""

    program = ()

    def setUp(self):
        self.url = f"redis://{host_port(self.start_database())}/0"
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kv-application-")))
        self.runs_file, self.log = self.directory / "runs", self.directory / "log"
        self.runs_file.touch()

    def start_database(self):
        self.cluster = self.start(3, extra=lambda name: {})
        self.cluster.await_settled()
        self.node = self.cluster.followers()[0]
        self.redis = self.connect(self.cluster.redis(self.node))
        return self.cluster.redis(self.node)

    def leader(self):
        """Restarts a killed node first. That is the preferred leader, so the leadership returns to it."""
        self.cluster.start()
        self.cluster.await_settled()
        return eventually(lambda: (name := self.cluster.leader()) != self.node and name, f"{self.node} is a follower")

    def kill(self, name):
        self.cluster.servers[name].kill()

    def kill_during_large_request(self, name, has_finished):
        eventually(lambda: has_parts(self.cluster, self.node) or has_finished(), "a large request is being stored")
        self.kill(name)

    def spawn(self, *arguments):
        environment = processes.inherited() | {"REDIS_URL": self.url, "RUNS_FILE": str(self.runs_file)}
        with open(self.log, "ab") as log:
            command = list(map(str, [*self.program, *arguments]))
            process = processes.spawn(command, env=environment, cwd=self.directory, stdout=subprocess.PIPE, stderr=log)
        self.addCleanup(process.stdout.close)
        self.addCleanup(processes.end, process)
        return process

    def finish(self, process):
        """Waits for a successful exit, and returns the output."""
        output = process.communicate(timeout=600)[0].decode()
        self.assertEqual(process.returncode, 0, output + self.log_end())
        return output

    def run_program(self, *arguments):
        return self.finish(self.spawn(*arguments))

    def log_end(self):
        return self.log.read_text()[-2_000:]

    def runs(self):
        return self.runs_file.read_text().split()

    def await_runs(self, count):
        """Times out only if the results stop arriving."""
        while (done := len(self.runs())) < count:
            eventually(lambda: len(self.runs()) > done, lambda: f"more than {done} results arrive:\n{self.log_end()}")
            time.sleep(0.1)


class LaravelTests(ApplicationCase):
    program = ("/usr/bin/php", APPLICATIONS / "laravel.php")
    jobs = 50_000

    def test_each_due_job_runs_once(self):
        self.run_program("schedule", self.jobs)
        self.assertEqual(int(self.run_program("size")), self.jobs)
        leader = self.leader()
        # The first pop moves all due jobs to the ready list with one script.
        workers = [self.spawn("work")]
        self.kill_during_large_request(leader, self.runs)
        self.await_runs(1)

        leader = self.leader()
        workers += [self.spawn("work") for _ in range(23)]
        self.await_runs(self.jobs // 2)
        self.kill(leader)
        self.await_runs(self.jobs)
        for worker in workers:
            worker.terminate()
        for worker in workers:
            self.finish(worker)
        runs = collections.Counter(map(int, self.runs()))
        self.assertEqual({job: runs[job] for job in range(self.jobs) if runs[job] != 1}, {}, self.log_end())
        self.assertEqual(int(self.run_program("size")), 0, self.log_end())


class CacheopsTests(ApplicationCase):
    program = (sys.executable, "-B", APPLICATIONS / "cached_shop.py")
    queries = 50_000

    def cached_queries(self):
        return len(self.redis.call("KEYS", "q:*"))

    def sample(self):
        """The names that 500 of the queries return."""
        self.runs_file.write_text("")
        self.run_program("query", self.queries, self.queries // 500)
        return set(self.runs())

    def test_saving_a_row_invalidates_every_query(self):
        self.run_program("create")
        leader = self.leader()
        visitors = self.spawn("query", self.queries, 1)
        self.await_runs(self.queries // 4)
        self.kill(leader)
        self.finish(visitors)
        self.assertEqual(self.cached_queries(), self.queries)

        # Django does not see this change, so only results from the cache still have the old name.
        with contextlib.closing(sqlite3.connect(self.directory / "shop.sqlite", isolation_level=None)) as database:
            database.execute("UPDATE shop_product SET name = 'uncached'")
        self.assertEqual(self.sample(), {"old"})

        leader = self.leader()
        save = self.spawn("rename", "new")
        self.kill_during_large_request(leader, lambda: save.poll() is not None)
        if save.wait(600) != 0:
            # A listener does not send a command to the next leader if it may have crashed the last one.
            self.assertIn("BUSY", self.log_end())
            self.assertEqual(self.cached_queries(), self.queries)
            self.run_program("rename", "new")
        self.assertEqual(self.cached_queries(), 0)
        self.assertEqual(self.sample(), {"new"})


class ChannelsTests(ApplicationCase):
    messages = 600

    def run_with_layer(self, layer_type, scenario, **options):
        async def run():
            layer = layer_type(hosts=[{"address": self.url, "socket_timeout": 120}], **options)
            try:
                await asyncio.wait_for(scenario(layer), 300)
            finally:
                await layer.flush()

        asyncio.run(run())

    async def join(self, layer, group):
        channel = await layer.new_channel()
        await layer.group_add(group, channel)
        return channel

    async def send(self, layer, group, numbers):
        for number in numbers:
            await layer.group_send(group, {"type": "chat", "number": number})

    async def receive(self, layer, channel, last):
        numbers = []
        while last not in numbers[-1:]:
            numbers.append((await layer.receive(channel))["number"])
        return numbers

    async def chat_during_failover(self, layer, leader, after_failover):
        """Returns the numbers that each of three members has received."""
        channels = [await self.join(layer, "room") for _ in range(3)]
        members = asyncio.gather(*(self.receive(layer, channel, self.messages - 1) for channel in channels))
        third = self.messages // 3
        await self.send(layer, "room", range(third))
        # The kill happens as soon as the next message is in flight.
        asyncio.get_running_loop().call_later(0.001, self.kill, leader)
        await self.send(layer, "room", range(third, 2 * third))
        await after_failover()
        await self.send(layer, "room", range(2 * third, self.messages))
        return await members

    def test_the_default_layer_delivers_each_message_once_and_in_order(self):
        leader = self.leader()

        async def scenario(layer):
            for numbers in await self.chat_during_failover(layer, leader, lambda: asyncio.sleep(0)):
                self.assertEqual(numbers, list(range(self.messages)))

        self.run_with_layer(RedisChannelLayer, scenario, capacity=self.messages, expiry=600)

    def test_the_pubsub_layer_loses_messages_only_during_the_failover(self):
        leader, third = self.leader(), self.messages // 3

        async def greet_new_groups(layer, prefix):
            """The layer publishes without waiting for the confirmation of its subscription."""
            missed = 0
            for group in (f"{prefix}{number}" for number in range(100)):
                channel = await self.join(layer, group)
                await self.send(layer, group, range(3))
                missed += await self.receive(layer, channel, 2) != [0, 1, 2]
            # It uses two connections for that, so with Redis, too, a message occasionally arrives first.
            self.assertLessEqual(missed, 5)

        async def scenario(layer):
            await greet_new_groups(layer, "before")
            for numbers in await self.chat_during_failover(layer, leader, lambda: greet_new_groups(layer, "after")):
                self.assertEqual(numbers, sorted(set(numbers)))
                self.assertLessEqual({*range(self.messages)} - {*numbers}, {0, *range(third - 1, 2 * third)})

        self.run_with_layer(RedisPubSubChannelLayer, scenario)
