"""Full and hung disks under the embedded controller. Small disks require root."""

import contextlib
import os
import pathlib
import struct

from case import Case
from harness.processes import output
from harness.program import ROOT
from harness.waiting import eventually, problem_of

LIMITS = {"max_value_bytes": 65_536, "journal_segment_bytes": 1 << 20, "disk_reserve_bytes": 4 << 20}


class Disks(Case):
    def start_on_small_disks(self):
        cluster = self.create()
        for name in cluster.nodes:
            os.makedirs(self.disk(name))
            try:
                output(["mount", "-t", "tmpfs", "-o", "size=64m", "none", self.disk(name)])
            except OSError as error:
                self.skipTest(str(error))
            self.addCleanup(output, ["umount", "--lazy", self.disk(name)])

        def relocate(content):
            for node in content["nodes"]:
                node["backend"]["path"], node["limits"] = f"{self.disk(node['name'])}/data", LIMITS

        cluster.edit(relocate)
        return self.start(cluster)

    def disk(self, name):
        return f"{self.folder}/{name}"

    def fill(self, *names):
        for name in names:
            with open(f"{self.disk(name)}/filler", "ab", buffering=0) as file, contextlib.suppress(OSError):
                while True:
                    file.write(bytes(65_536))
        self.await_degraded(*names)

    def await_degraded(self, *names):
        for name in names:
            self.await_document(f"/nodes/{name}", lambda node: node["state"] == "degraded")

    def change(self, method, path, document=None):
        """Repeats an idempotent request until it succeeds."""

        def attempt():
            self.cluster.ask(path, method=method, document=document)

        eventually(lambda: not problem_of(attempt), lambda: problem_of(attempt))

    def test_the_controllers_disk_is_full(self):
        active = self.start_on_small_disks().await_active()
        self.fill(active)
        self.change("PUT", "/policy", {"replicas": 3})
        self.change("PUT", "/kv/new", {"value": "x"})
        os.remove(f"{self.disk(active)}/filler")
        self.assert_intact()

    def test_all_disks_are_full(self):
        cluster = self.start_on_small_disks()
        for key in "abc":
            self.change("PUT", f"/kv/{key}", {"value": "x"})
        self.fill(*cluster.nodes)
        for key, end in zip("abc", (lambda: None, cluster.stop, cluster.kill), strict=True):
            end()
            cluster.start(wait=False)
            cluster.await_active()
            self.await_degraded(*cluster.nodes)
            self.change("DELETE", f"/kv/{key}")
            self.assertIn("controller: worker", cluster.kv("status").stdout)
        for name in cluster.nodes:
            os.remove(f"{self.disk(name)}/filler")
        self.assert_intact()

    def test_the_controllers_disk_hangs(self):
        cluster, shim = self.create(4), f"{self.folder}/disturb.so"
        output(["cc", "-shared", "-fPIC", "-o", shim, f"{ROOT}/Tests/System/Nemesis/disturb.c", "-ldl"])
        for name, server in cluster.servers.items():
            pathlib.Path(self.disk(name)).write_bytes(bytes(24))
            server.environment = {"LD_PRELOAD": shim, "NEMESIS_CONTROL": self.disk(name)}
        active = self.start(cluster).await_active()
        with open(self.disk(active), "r+b") as control:
            control.write(struct.pack("=qq", 0, 3_600_000))
        self.await_document(f"/nodes/{active}", lambda node: "disk_stalled" in node.get("reason_codes", []))
        self.change("PUT", "/kv/new", {"value": "x"})
        self.change("POST", f"/nodes/{active}/drain")
        self.await_moved_off(active)
        cluster.servers[active].kill()
        cluster.servers[active].environment = {}
        self.change("POST", f"/nodes/{active}/undrain")
        self.assert_intact()
