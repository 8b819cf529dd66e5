"""Stands in for the kubelets of three machines, a volume provisioner and the cluster's DNS."""

import re
import shutil
import signal
import subprocess
import threading
import traceback

from control_plane import NAMESPACE
from pod import Pod

MACHINES = ["machine-a", "machine-b", "machine-c"]


class Kubelet:
    def __init__(self, api, network, directory, executable):
        self.api, self.network, self.directory, self.executable = api, network, directory, executable
        self.pods, self.threads, self.problems, self.stopping = {}, [], [], threading.Event()
        # A debug build needs the toolchain's libraries.
        linked = subprocess.check_output(["ldd", executable], text=True)
        self.libraries = set(re.findall(r"=> (?!/usr/|/lib)(/\S+)/", linked))
        # Pods with these names do not start. Those in `wiped` lose their volumes before their next start.
        self.held, self.wiped = set(), set()

    def start(self):
        for name in MACHINES:
            status = {
                "allocatable": {"cpu": "16", "memory": "64Gi", "pods": "100"},
                "conditions": [{"type": "Ready", "status": "True"}],
            }
            metadata = {"name": name, "labels": {"kubernetes.io/hostname": name}}
            self.api.call("POST", "/api/v1/nodes", {"metadata": metadata, "status": status})
        self._spawn(self._watch)

    def stop(self):
        self.stopping.set()
        self.threads[0].join()
        for pod in self.pods.values():
            pod.signal(signal.SIGKILL)
            pod.deleted.set()
        for thread in self.threads:
            thread.join()

    def pod(self, name):
        """The newest pod with this name."""
        return [pod for pod in list(self.pods.values()) if pod.name == name][-1]

    def image(self, name):
        """The binary of an image. Every tag has the same one, except `missing`."""
        if name.endswith(":missing"):
            raise LookupError(f"cannot pull {name}")
        return self.executable

    def volume(self, claim):
        path = self.directory / "volumes" / claim
        (path / "lost+found").mkdir(parents=True, exist_ok=True)
        return path

    def admit(self, pod):
        """Raises LookupError while the pod cannot start."""
        name = pod["metadata"]["name"]
        if name in self.held:
            raise LookupError(f"{name} is held back")
        self.image(pod["spec"]["containers"][0]["image"])
        if name in self.wiped:
            self.wiped.remove(name)
            shutil.rmtree(self.volume(f"data-{name}"))

    def _spawn(self, target):
        def run():
            try:
                target()
            except Exception:
                self.problems.append(traceback.format_exc())

        self.threads.append(threading.Thread(target=run, daemon=True))
        self.threads[-1].start()

    def _watch(self):
        while not self.stopping.wait(0.3):
            self._provision()
            self._publish_names()
            current = {pod["metadata"]["uid"]: pod for pod in self.api.items("pods") if pod["spec"].get("nodeName")}
            for uid, pod in current.items():
                if uid not in self.pods:
                    self.pods[uid] = Pod(self, pod)
                    self._spawn(self.pods[uid].live)
            for uid, pod in self.pods.items():
                if uid not in current or current[uid]["metadata"].get("deletionTimestamp"):
                    pod.deleted.set()

    def _provision(self):
        for claim in self.api.items("persistentvolumeclaims"):
            name, uid = claim["metadata"]["name"], claim["metadata"]["uid"]
            if claim["status"]["phase"] == "Pending" and not self.api.call("GET", f"/api/v1/persistentvolumes/{uid}"):
                spec = {
                    "accessModes": claim["spec"]["accessModes"],
                    "capacity": claim["spec"]["resources"]["requests"],
                    "claimRef": {"namespace": NAMESPACE, "name": name, "uid": uid},
                    "hostPath": {"path": str(self.volume(name))},
                }
                self.api.call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": uid}, "spec": spec})
                # The binder would otherwise notice the volume only at its next periodic pass.
                self.api.call("PATCH", f"persistentvolumeclaims/{name}", {"metadata": {"annotations": {"volume": uid}}})

    def _publish_names(self):
        """Without kube-proxy, the name of a Service resolves to one of its ready pods."""
        names = {}
        for part in self.api.items(f"/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices"):
            service = f"{part['metadata']['labels']['kubernetes.io/service-name']}.{NAMESPACE}.svc.cluster.local"
            for endpoint in part.get("endpoints") or []:
                if endpoint["conditions"]["ready"]:
                    names[service] = endpoint["addresses"][0]
                    if "hostname" in endpoint:
                        names[f"{endpoint['hostname']}.{service}"] = endpoint["addresses"][0]
        self.network.publish(names)
