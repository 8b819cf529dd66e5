"""A Kubernetes cluster in private namespaces, in which the chart can be installed."""

import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

import images
import machines
import tools
from cgroups import Cgroups
from control_plane import ControlPlane
from harness.program import RELEASE, RELEASED_KV, executable, say
from harness.waiting import eventually

ZONES = ("a", "b", "c", "a")
VOLUMES = 40
PROGRAMS = ("buildah", "containerd", "coredns", "debootstrap", "helm", "iptables", "kubelet", "runc")
NAMESPACES = ("unshare", "--net", "--mount", "--pid", "--kill-child", "--mount-proc")


def enter(needs_release):
    """Runs this script again in new namespaces, and exits with its status. Returns only in that second process."""
    if "KV_LAB" in os.environ:
        return pathlib.Path(os.environ["KV_LAB"])
    if missing := [name for name in PROGRAMS if not tools.find(name)]:
        sys.exit(f"Cannot run kubelets without {', '.join(missing)}. Run `make test-long ONLY=kubernetes`.")
    if subprocess.run([*NAMESPACES, "true"]).returncode != 0:
        sys.exit("Cannot run kubelets without namespaces. Run this test as root, or in a privileged container.")
    say("building the images")
    released = {"released": RELEASED_KV} if needs_release else {}
    images.build({"new": executable(build=False)} | released)
    directory = pathlib.Path(tempfile.mkdtemp(prefix="kv-kubernetes-"))
    try:
        cgroups = Cgroups.own().child(directory.name)
    except OSError as error:
        sys.exit(f"Cannot run kubelets without writable cgroups: {error}")
    say(f"logs: {directory}")
    environment = os.environ | {"KV_LAB": str(directory), "KV_LAB_CGROUPS": os.pathsep.join(map(str, cgroups.paths))}
    process = subprocess.Popen([*NAMESPACES, sys.executable, *sys.argv], env=environment)
    try:
        status = process.wait()
    finally:
        process.kill()
        process.wait()
        cgroups.remove()
    if status == 0:
        shutil.rmtree(directory)
    sys.exit(status)


class Lab:
    """Its processes end with this one, which is the first of their PID namespace."""

    def __init__(self, directory):
        self.directory = directory
        machines.create_network(directory)
        self.api = ControlPlane(directory)
        self.api.start()
        cgroups = Cgroups([pathlib.Path(path) for path in os.environ["KV_LAB_CGROUPS"].split(os.pathsep)])
        self.machines = [
            machines.Machine(number, zone, directory, cgroups, self.api.environment)
            for number, zone in enumerate(ZONES, 1)
        ]
        for machine in self.machines:
            machine.start()
        self.machines[1].serve_services()
        self._create_volumes()
        self.await_machines()

    def await_machines(self):
        def are_ready():
            for machine in self.machines:
                machine.check()
            nodes = self.api.items("/api/v1/nodes")
            return len(nodes) == len(self.machines) and not any(node["spec"].get("taints") for node in nodes)

        eventually(are_ready, "the kubelets", 300)

    def _create_volumes(self):
        """Any machine can mount them, like network storage. None is used twice."""
        metadata = {"name": "standard", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
        storage = {"metadata": metadata, "provisioner": "kubernetes.io/no-provisioner"}
        self.api.call("POST", "/apis/storage.k8s.io/v1/storageclasses", storage)
        anywhere = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
        for name in (f"volume{number}" for number in range(VOLUMES)):
            (self.directory / name).mkdir()
            specification = {
                "capacity": {"storage": "8Gi"},
                "accessModes": ["ReadWriteOnce"],
                "storageClassName": "standard",
                "local": {"path": str(self.directory / name)},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [anywhere]}},
            }
            self.api.call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": name}, "spec": specification})

    def volume(self, claim):
        """The directory of a PersistentVolumeClaim."""
        path = f"persistentvolumeclaims/{claim}"
        return self.directory / eventually(lambda: self.api.call("GET", path)["spec"].get("volumeName"), claim)

    def released_chart(self):
        """The chart's links lead to configs/monitoring."""
        self.api.run(f"git archive {RELEASE} docker/helm configs/monitoring | tar -x -C {self.directory}")
        return self.directory / "docker/helm/kvstore"
