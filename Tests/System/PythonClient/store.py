"""A test cluster in a temporary directory, with its addresses in the form that the client takes."""

import tempfile

from harness.cluster import Cluster
from harness.configuration import CONTROLLER, FAST_DETECTION
from harness.ports import host_port
from harness.program import executable


class Store(Cluster):
    def __init__(self, nodes=3, is_secure=False, limits=None):
        self.temporary = tempfile.TemporaryDirectory(prefix="kv-python-")
        # Killed nodes are restarted, so their partitions must not be re-replicated.
        settings = FAST_DETECTION | {"name": "python", "replace_after_ms": 600_000}
        if is_secure:
            settings["security_folder"] = "security"
        extra = {} if limits is None else {"limits": limits}
        super().__init__(
            executable(build=False),
            self.temporary.name,
            nodes,
            settings=settings,
            extra=lambda name: {} if name == CONTROLLER else extra,
        )
        self.addresses = [host_port(self.http[name]) for name in self.nodes]
        self.front = host_port(self.http[CONTROLLER])

    def stop(self):
        self.kill()
        self.temporary.cleanup()
