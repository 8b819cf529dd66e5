"""Long-running client commands on a control port while the controller moves, and joining under traffic."""

import pathlib
import subprocess

from case import KEYS, Case
from harness import processes, snapshots
from harness.embedded import Traffic
from harness.joining import join
from harness.ports import host_port
from harness.waiting import eventually


class Takeover(Case):
    def spawn(self, *arguments, **options):
        """Starts a command on a standby's control port. Returns the process and the active controller's server."""
        active = self.cluster.await_active()
        port = next(port for name, port in self.cluster.control.items() if name != active)
        environment = processes.inherited() | {"KV_URL": f"http://{host_port(port)}"}
        process = processes.spawn([self.cluster.executable, *arguments], env=environment, **options)
        self.addCleanup(processes.end, process)
        return process, self.cluster.servers[active]

    def put(self, key, value="x"):
        self.cluster.ask(f"/kv/{key}?timeout=25000", method="PUT", document={"value": value})

    def test_backup_and_restore(self):
        self.start(self.create())
        values = {f"large-{number}": f"{number:04}" * 20_000 for number in range(100)}
        for key, value in values.items():
            self.put(key, value)
        values |= {key: key for key in KEYS}
        path = pathlib.Path(self.folder, "a.kvsnap")
        save, active = self.spawn("snapshot", "save", "-", stdout=subprocess.PIPE, bufsize=0)
        # The full pipe holds the backup in its middle.
        start = b"".join(save.stdout.read(100) for _ in range(100))
        active.kill()
        path.write_bytes(start + save.communicate(timeout=120)[0])
        self.assertEqual(save.returncode, 0)
        self.assertTrue(snapshots.read(path) == {key: value.encode() for key, value in values.items()})
        self.cluster.kill()

        cluster = self.create()
        cluster.start()
        restore, active = self.spawn("snapshot", "restore", str(path))
        self.await_document("/keys?limit=1", lambda page: page["keys"])
        active.kill()
        self.assertEqual(restore.wait(120), 0)
        self.assertEqual([key for key, value in values.items() if cluster.ask(f"/kv/{key}")["value"] != value], [])

    def test_watch(self):
        cluster, path = self.start(self.create()), pathlib.Path(self.folder, "changes")
        with path.open("w") as file:
            _, active = self.spawn("watch", "w-", stdout=file)
        eventually(lambda: self.put("w-start") or "w-start" in path.read_text(), "the watch has begun")
        active.kill()
        cluster.await_active()
        keys = [f"w-{number:02}" for number in range(20)]
        for key in keys:
            self.put(key)
        eventually(lambda: all(key in path.read_text() for key in keys), path.read_text)

    def test_joining_under_traffic(self):
        cluster = self.start(self.create())
        standby = cluster.nodes[cluster.nodes.index(cluster.await_active()) - 1]
        with Traffic(cluster) as traffic:
            eventually(lambda: traffic.keys, "the first write")
            for name in ("fourth", "fifth"):
                join(cluster, name, f"http://{host_port(cluster.control[standby])}")
                self.await_document(f"/nodes/{name}", lambda node: node["leading"])
            self.await_document("/health", lambda health: len(health.get("controller_nodes", [])) == 5)
            cluster.await_settled()
        self.assertEqual((traffic.failures, traffic.lost()), ([], []))
