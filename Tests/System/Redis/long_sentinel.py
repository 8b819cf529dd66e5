"""Debian's go-redis, unmodified, while the master that it was given is killed."""

import pathlib
import subprocess
import tempfile

from harness.ports import host_port
from harness.waiting import eventually
from support import SharedCase
from test_sentinel import await_agreement

SOURCE = pathlib.Path(__file__).parent / "clients" / "sentinel.go"


class GoRedisTests(SharedCase):
    def test_it_follows_each_failover(self):
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="kv-go-"))
        settings = ("GO111MODULE=off", "CGO_ENABLED=0", "GOPATH=/usr/share/gocode", f"GOCACHE={folder}/cache")
        self.output("env", *settings, "go", "build", "-o", f"{folder}/client", SOURCE)
        command = [f"{folder}/client", *(host_port(self.cluster.redis(name)) for name in self.cluster.nodes)]
        client = self.enterContext(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        self.addCleanup(client.kill)

        def increment():
            print(file=client.stdin, flush=True)
            reply = client.stdout.readline().strip()
            return int(reply) if reply.isdigit() else None

        counts = []
        for _ in range(3):
            leader = await_agreement(self.cluster)
            counts.append(eventually(increment, "an increment succeeds"))
            with self.killed(leader):
                counts.append(eventually(increment, "the client has found another listener"))
        self.assertEqual(counts, [1, 2, 3, 4, 5, 6])
