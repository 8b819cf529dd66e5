"""The status reports certificates that do not work, and its advice repairs them."""

import json
import pathlib
import shutil
import signal
import subprocess

from harness import configuration, processes
from harness.case import Case
from harness.configuration import CONTROLLER
from harness.http import request


class Certificates(Case):
    def notes(self):
        return [note for note in self.cluster.ask("/health")["notes"] if "certificate" in note]

    def await_notes(self, *starts):
        def match(notes):
            return len(notes) == len(starts) and all(map(str.startswith, notes, starts))

        self.until(lambda: match(self.notes()), f"the notes {starts}")

    def test_files_of_another_ca_are_not_loaded(self):
        cluster = self.start(nodes=1, secure=True)
        self.await_notes()
        other = json.loads(pathlib.Path(cluster.path).read_text())
        other["cluster"]["security_folder"] = str(self.folder / "other")
        configuration.write(self.folder / "other.json", other)
        self.kv("security", "init", "--config", "other.json")
        for name in (f"{process}.{kind}" for process in cluster.servers for kind in ("crt", "key")):
            shutil.copy(self.folder / "other" / name, self.security)
        self.until(lambda: sum("is not signed" in note for note in self.notes()) == 2, "the reason")
        self.await_notes("The controller has not loaded", "worker1 has not loaded")
        self.kv("put", "key", "value")
        cluster.command("security", "init", "--renew")
        self.await_notes()
        self.assertEqual(self.kv("get", "key"), "value")

    def test_a_missing_address_is_reported_until_the_certificate_is_renewed(self):
        cluster = self.start(nodes=1, secure=True)
        content, moved = json.loads(pathlib.Path(cluster.path).read_text()), ("127.0.0.2", cluster.http["worker1"][1])
        content["nodes"][0]["listen"] = f"{moved[0]}:{moved[1]}"
        cluster.servers["worker1"].stop()
        configuration.write(cluster.path, content)
        self.assertIn("worker1.crt is not valid for 127.0.0.2", self.init_output())
        cluster.servers["worker1"].start()
        self.await_notes("worker1 has a certificate that is not valid for 127.0.0.2")
        self.assertIn("kv security init --renew", self.notes()[0])
        self.assertRaisesRegex(OSError, "mismatch", request, moved, "GET", "/livez")
        cluster.command("security", "init", "--renew")
        self.await_notes()
        self.assertEqual(request(moved, "GET", "/livez")[0], 200)
        self.assertNotIn("warning", self.init_output())

    def init_output(self):
        command = [self.cluster.executable, "security", "init", "--config", self.cluster.path]
        return subprocess.run(command, capture_output=True, text=True, env=processes.inherited(), check=True).stderr

    def test_sighup_reloads_unchanged_files(self):
        cluster = self.start(nodes=1, secure=True)
        for name in (CONTROLLER, "worker1"):
            log = pathlib.Path(cluster.servers[name].log)
            self.assertNotIn("reloaded", log.read_text())
            cluster.servers[name].process.send_signal(signal.SIGHUP)
            for line in ("certificate reloaded", "tokens reloaded"):
                self.until(lambda log=log, line=line: line in log.read_text(), line)
        self.kv("put", "key", "value")
