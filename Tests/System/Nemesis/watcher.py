"""One who watches all keys while everything fails, and must have heard of the last change of each in the end."""

import json
import time

from follower import Follower


class Watcher(Follower):
    def __init__(self, targets, prefix, seed):
        super().__init__(targets, prefix, seed)
        self.last, self.values, self.problems = {}, {}, []
        """The last version that was told of each key, and the value of each version (None: deleted)."""
        self.told = 0

    def take(self, event):
        if event["event"] == "reset":
            self.last = {}
        if event["event"] not in ("put", "delete", "expire"):
            return
        change = json.loads(event["data"])
        key, version, value = change["key"], change["version"], change.get("value")
        self.told += 1
        if self.values.setdefault((key, version), value) != value:
            self.problems.append(f"{key} @{version} was told with two values: {self.values[key, version]} and {value}")
        self.last[key] = version

    def await_final(self, operations, seconds):
        """Sentences about keys whose last change was not told, `operations` being what was read at the end; and about
        values that were told otherwise than they were read."""
        final = {line.key: line.version for line in operations if line.op == "get" and line.outcome in ("ok", "absent")}
        deadline = time.monotonic() + seconds
        while True:
            with self.lock:
                missed = [
                    f"the watcher heard last of {key} @{self.last[key]}, which is @{version or 'nothing'} now"
                    for key, version in sorted(final.items())
                    if key in self.last and not self._fits(key, version)
                ]
                if not missed or time.monotonic() > deadline:
                    return missed + self.problems
            time.sleep(0.05)

    def _fits(self, key, version):
        told = self.last[key]
        return self.values[key, told] is None if version is None else told == version

    def compare(self, operations):
        """Sentences about values that were told otherwise than clients were told."""
        return [
            f"{line.key} @{line.version} was told as {self.values[line.key, line.version]}, and is {line.value}"
            for line in operations
            if line.outcome == "ok"
            and line.version is not None
            and line.op != "delete"
            and self.values.get((line.key, line.version), line.value) != line.value
        ]
