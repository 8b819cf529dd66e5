"""One interface for all clients.

`run(operation, key)` returns the result as text, `failed: ...` if there was no effect, or `unknown: ...`.
The operations are `incr`, `get`, `ls`, and `watch`, which returns the key of the first change."""

import os
import subprocess
import threading

import kvstore
from harness.drivers import Driver
from harness.processes import end, inherited, spawn
from harness.program import executable


def background(work, *arguments):
    thread = threading.Thread(target=work, args=arguments, daemon=True)
    thread.start()
    return thread


class Python:
    def __init__(self, urls, timeout, discover, environment):
        access = {"token": environment.get("KV_TOKEN"), "ca": environment.get("KV_CA")}
        self.client = kvstore.Client(urls, timeout=timeout, discover=discover, **access)

    def run(self, operation, key):
        try:
            if operation == "incr":
                return str(self.client.increment(key))
            if operation == "get":
                return entry.value.decode() if (entry := self.client.get(key)) else "absent"
            if operation == "ls":
                return " ".join(self.client.keys(key))
            with self.client.watch(key) as watch:
                return next(event.key for event in watch if isinstance(event, kvstore.Change))
        except kvstore.StoreError as error:
            return f"{'unknown' if error.outcome == 'unknown' else 'failed'}: {error}"

    def close(self):
        self.client.close()


class Swift:
    def __init__(self, urls, timeout, discover, environment):
        driver = os.path.join(os.path.dirname(executable(build=False)), "kv-client-driver")
        command = [driver, str(timeout), "discover" if discover else "given", *urls]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        self.process = spawn(command, env=inherited() | environment, text=True, **pipes)

    def run(self, operation, key):
        print(operation, key, file=self.process.stdin, flush=True)
        return self.process.stdout.readline().strip()

    def close(self):
        with self.process:
            end(self.process)


class JavaScript(Driver):
    """It only uses the given addresses."""

    def __init__(self, urls, timeout, _, environment):
        super().__init__("javascript", timeout, urls, environment)


class CLI:
    def __init__(self, urls, timeout, _, environment):
        self.timeout, self.environment = timeout, inherited() | environment | {"KV_URL": ",".join(urls)}

    def run(self, operation, key):
        command = [executable(build=False), operation, key, "--timeout", f"{int(self.timeout * 1000)}ms"]
        command += ["--count", "1"] if operation == "watch" else []
        process = spawn(command, env=self.environment, text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        output, errors = process.communicate(timeout=120)
        if process.returncode == 0:
            return output.splitlines()[-1].split()[1] if operation == "watch" else " ".join(output.split())
        return {3: "absent", 6: f"unknown: {errors}"}.get(process.returncode, f"failed: {errors}")

    def close(self):
        pass


STREAMING = (Swift, Python, CLI)
"""The clients that watch with an event stream."""
DRIVERS = (*STREAMING, JavaScript)
