"""Three nodes that each hold every partition, with a supervisor for the one whose backend is being corrupted."""

import contextlib
import glob
import os
import re
import shutil
import subprocess
import time
import urllib.parse

from cluster import NODES, Cluster
from harness import processes
from harness.http import get_json, request
from tools import Nothing

RESTART_SECONDS = 0.5


class Supervised(Cluster):
    def __init__(self, executable, folder, backend, net):
        self.victim, self.exits, self.restarted_at = None, 0, 0
        self.scrub = {"scrub_bytes_per_second": 64 << 20, "scrub_interval_ms": 1000}
        super().__init__(executable, folder, backend, net, Nothing(), False, [])
        self.away = set(NODES[3:])
        if self.rejects("scrub_interval_ms"):  # Releases before cluster level 8 do not have the setting.
            del self.scrub["scrub_interval_ms"]
            self.write_configuration()

    def configuration(self):
        configuration = super().configuration()
        configuration["cluster"] |= {"fail_after_ms": 3000, "replace_after_ms": 5000}
        del configuration["nodes"][3:]
        for node in configuration["nodes"]:
            node["limits"] |= self.scrub
        return configuration

    def rejects(self, setting):
        command = [self.executable, "config", "check", "--config", os.path.join(self.folder, "cluster.json")]
        result = subprocess.run(command, capture_output=True, text=True, env=processes.inherited())
        return result.returncode != 0 and setting in result.stdout + result.stderr

    def supervise(self):
        """Restarts the victim if it has exited. Raises OSError if any other process has."""
        for name, server in self.servers.items():
            status = server.ended_by_itself()
            if status is None:
                continue
            if name != self.victim:
                raise OSError(f"{name} exited with status {status}, but was not corrupted:\n{server.last_words()}")
            if time.monotonic() > self.restarted_at + RESTART_SECONDS:
                self.exits, self.restarted_at = self.exits + 1, time.monotonic()
                server.start()

    @contextlib.contextmanager
    def frozen(self):
        """Pauses the victim, so that the pages found live are still live when they are changed."""
        server = self.servers[self.victim]
        server.pause()
        if not server.is_paused:
            raise OSError(f"{self.victim} exited before it was corrupted:\n{server.last_words()}")
        try:
            os.waitid(os.P_PID, server.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
            yield self.data(self.victim)
        finally:
            server.resume()

    def remove_old_data(self):
        """Removes the data directories that the victim has abandoned, and returns their number."""
        found = glob.glob(os.path.join(glob.escape(self.data(self.victim)), ".kv-old-*"))
        for path in found:
            shutil.rmtree(path)
        return len(found)

    def metric(self, name, metric):
        """0 if the release does not have the metric."""
        status, _, body = request(self.http[name], "GET", "/metrics", timeout=10)
        if status != 200:
            raise OSError(f"{name}: /metrics: status {status}")
        return sum(int(value) for value in re.findall(rf"^{metric}(?:{{.*}})? (\d+)", body.decode(), re.MULTILINE))

    def local_records(self, name, prefix):
        records, query = set(), {"consistency": "local", "values": "true", "limit": 1000, "prefix": prefix}
        while True:
            page = get_json(self.http[name], f"/keys?{urllib.parse.urlencode(query)}")
            records |= {(entry["key"], entry["version"], entry.get("value")) for entry in page["keys"]}
            if page["next_cursor"] is None:
                return records
            query["cursor"] = page["next_cursor"]

    def unrepaired(self, prefix, keys):
        """Why the repair is not complete, or None. Compares a scan of the prefix and point reads of the keys."""
        try:
            for name in self.present:
                if count := self.metric(name, "kv_quarantined_partitions"):
                    return f"{name} has {count} quarantined partitions"
            if problem := self.find_problem() or self.replicas_problem(keys):
                return problem
            scans = [self.local_records(name, prefix) for name in self.present]
        except (OSError, UnicodeDecodeError) as error:
            return str(error)
        differing = sorted({key for key, _, _ in set.union(*scans) - set.intersection(*scans)})
        return f"local listings differ in {len(differing)} keys: {differing[:5]}" if differing else None
