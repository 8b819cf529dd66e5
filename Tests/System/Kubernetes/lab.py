"""A Kubernetes cluster in which the chart can be installed."""

import contextlib
import pathlib
import tempfile

from control_plane import ControlPlane
from harness.program import executable
from kubelet import Kubelet
from network import Network


@contextlib.contextmanager
def running_cluster():
    """Yields the `Kubelet`, whose `directory` has all logs and whose `api` is the control plane."""
    directory = pathlib.Path(tempfile.mkdtemp(prefix="kv-kubernetes-"))
    network, api = Network(directory), ControlPlane(directory)
    with contextlib.ExitStack() as stack:
        stack.callback(api.stop)
        api.start()
        kubelet = Kubelet(api, network, directory, executable(build=False))
        kubelet.start()
        stack.callback(kubelet.stop)
        yield kubelet
