"""Runs the rclone recipe of docs/backups.md against a local S3 server."""

import os
import re
import shutil
import subprocess

from fixture import BackupCase, entries, put
from harness.http import request
from harness.ports import free_address, host_port
from harness.processes import Server
from harness.program import ROOT
from harness.waiting import await_ready

PATH = os.pathsep.join((os.path.join(ROOT, ".build", "rclone", "bin"), os.environ["PATH"]))


class S3Tests(BackupCase):
    def serve(self):
        rclone = shutil.which("rclone", path=PATH)
        if not rclone or b"--auth-key" not in subprocess.run([rclone, "serve", "s3", "-h"], capture_output=True).stdout:
            self.skipTest("install rclone 1.65 or newer: .ci/install-dependencies s3")
        address, root = free_address(), os.path.join(self.folder, "s3")
        os.makedirs(os.path.join(root, "kv-backups"))
        command = [rclone, "serve", "s3", root, "--addr", host_port(address), "--auth-key", "ACCESS_KEY,SECRET_KEY"]
        server = Server("rclone", [*command, "--config", ""], os.path.join(self.folder, "rclone.log"))
        self.addCleanup(server.kill)
        server.start()
        await_ready([server], lambda: request(address, "GET", "/") and None, 120)
        return f"http://{host_port(address)}", os.path.join(root, "kv-backups")

    def test_the_documented_recipe(self):
        endpoint, bucket = self.serve()
        with open(os.path.join(ROOT, "docs", "backups.md")) as file:
            section = file.read().partition("## S3-compatible storage")[2].partition("\n## ")[0]
        settings, save, restore = re.findall(r"```\w+\n(.*?)```", section, re.DOTALL)
        settings, replaced = re.subn(r"endpoint = .*", f"endpoint = {endpoint}", settings)
        self.assertEqual(replaced, 1)
        variables = {"PATH": PATH, "RCLONE_CONFIG": os.path.join(self.folder, "rclone.conf")}
        with open(variables["RCLONE_CONFIG"], "w") as file:
            file.write(settings)
        source, target = self.cluster(), self.cluster()
        # rclone streams only what exceeds 100 KiB.
        value = "0123456789" * 30_000
        put(source, "key", value)
        self.shell(source.url(), save, **variables)
        (name,) = os.listdir(bucket)
        # A failed save must not replace the good backup.
        source.kill()
        self.shell(source.url(), save, status=1, **variables)
        self.shell(target.url(), re.sub(r"kv-[\d-]+\.kvsnap", name, restore), **variables)
        self.assertTrue(entries(target)["key"]["value"] == value)
