"""The life of one pod: its containers, probes, hooks and status."""

import http.client
import json
import os
import signal
import ssl
import subprocess
import threading
import time

from sandbox import Sandbox

# Like a kubelet, probes do not verify certificates.
PROBE_TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
PROBE_TLS.check_hostname, PROBE_TLS.verify_mode = False, ssl.CERT_NONE


class Probe:
    """`result` is None until the first success, or until the failure threshold is reached."""

    def __init__(self, container, kind, address):
        self.settings, self.address = container.get(kind), address
        self.ports = {port["name"]: port["containerPort"] for port in container.get("ports", [])}
        self.result, self.failures, self.due = None if self.settings else True, 0, 0

    def poll(self):
        if self.settings and time.monotonic() >= self.due:
            self.due = time.monotonic() + self.settings["periodSeconds"]
            self.failures = 0 if self._passes() else self.failures + 1
            if self.failures == 0 or self.failures >= self.settings["failureThreshold"]:
                self.result = self.failures == 0
        return self.result

    def _passes(self):
        get = self.settings["httpGet"]
        target = (self.address, self.ports[get["port"]])
        if get["scheme"] == "HTTPS":
            connection = http.client.HTTPSConnection(
                *target, timeout=self.settings["timeoutSeconds"], context=PROBE_TLS
            )
        else:
            connection = http.client.HTTPConnection(*target, timeout=self.settings["timeoutSeconds"])
        try:
            connection.request("GET", get["path"])
            return 200 <= connection.getresponse().status < 400
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()


class Pod:
    """Supports any number of init containers, and one other container."""

    def __init__(self, kubelet, pod):
        self.kubelet, self.pod, self.name, self.uid = kubelet, pod, pod["metadata"]["name"], pod["metadata"]["uid"]
        (self.container,) = pod["spec"]["containers"]
        self.log = kubelet.directory / f"{self.name}.log"
        self.deleted, self.restarts, self.reported = threading.Event(), 0, None
        self.address = self.sandbox = self.pid = None

    def live(self):
        directory = self.kubelet.directory / self.uid
        directory.mkdir()
        with self.kubelet.network.namespace() as (namespace, self.address):
            while not self.sandbox and not self.deleted.wait(0.2):
                try:
                    self.kubelet.admit(self.pod)
                    self.sandbox = Sandbox(self.kubelet, self.pod, directory, namespace)
                except LookupError:
                    continue
            code = self._run_containers() if self.sandbox else 1
        self._report("Succeeded" if code == 0 else "Failed")
        self.deleted.wait()
        if not self.kubelet.stopping.is_set():
            options = {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}}
            self._change("DELETE", f"pods/{self.name}", options)

    def execute(self, *arguments):
        """Like `kubectl exec`."""
        return subprocess.run(self.sandbox.command(self.container, arguments), capture_output=True, text=True)

    def signal(self, number):
        try:
            if self.pid:
                os.kill(self.pid, number)
        except ProcessLookupError:
            self.pid = None

    def _run_containers(self):
        policy = self.pod["spec"]["restartPolicy"]
        for container in self.pod["spec"].get("initContainers", []):
            if code := self._run(container):
                return code
        while True:
            code = self._run(self.container)
            if policy == "Never" or (policy == "OnFailure" and code == 0):
                return code
            self._report("Running")
            if self.deleted.wait(1):
                return code
            self.restarts += 1

    def _run(self, container):
        reader, writer = os.pipe()
        with self.log.open("ab") as log:
            command = self.sandbox.command(container, options=["--info-fd", str(writer)])
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, pass_fds=[writer])
        os.close(writer)
        with open(reader) as information:
            self.pid = json.load(information)["child-pid"]
        startup, liveness, readiness = (
            Probe(container, f"{kind}Probe", self.address) for kind in ("startup", "liveness", "readiness")
        )
        while process.poll() is None and not self.deleted.wait(0.1):
            has_started = startup.result or startup.poll()
            if has_started is False or (has_started and liveness.poll() is False):
                break
            if container is self.container:
                self._report("Running", is_ready=bool(has_started and readiness.poll()))
        if process.poll() is None:
            self._terminate(container, process)
        self.pid = None
        return process.returncode

    def _terminate(self, container, process):
        deadline = time.monotonic() + self.pod["spec"]["terminationGracePeriodSeconds"]
        if hook := container.get("lifecycle", {}).get("preStop"):
            self.execute(*hook["exec"]["command"]).check_returncode()
        # Process 1 ignores a signal that it does not handle, so a client would otherwise use its whole grace period.
        self.signal(signal.SIGTERM if hook else signal.SIGKILL)
        try:
            process.wait(max(0, deadline - time.monotonic()))
        except subprocess.TimeoutExpired:
            self.kubelet.problems.append(f"{self.name} did not stop within its grace period")
            self.signal(signal.SIGKILL)
            process.wait()

    def _report(self, phase, is_ready=False):
        if self.reported == (phase, is_ready) or self.kubelet.stopping.is_set():
            return
        self.reported = (phase, is_ready)
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        conditions = [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}]
        status = {"phase": phase, "podIP": self.address, "podIPs": [{"ip": self.address}], "conditions": conditions}
        self._change("PATCH", f"pods/{self.name}/status", {"metadata": {"uid": self.uid}, "status": status})

    def _change(self, method, path, document):
        try:
            self.kubelet.api.call(method, path, document)
        except OSError:
            # The API server removes a finished pod without waiting for its kubelet, and the name is then reused.
            current = self.kubelet.api.call("GET", f"pods/{self.name}")
            if current and current["metadata"]["uid"] == self.uid:
                raise
