"""A three-member etcd cluster on the loopback interface, for comparisons."""

import os

from .http import get_json
from .ports import free_address, host_port
from .processes import Server

QUOTA_BYTES = 8 << 30
"""etcd's suggested maximum. Long runs then need no compaction, which would compete with the load."""


class EtcdCluster:
    """Uses etcd's default durability and timing. `http` has the client addresses, which serve gRPC and JSON."""

    def __init__(self, executable, folder):
        os.makedirs(folder, exist_ok=True)
        self.http = {f"member{number}": free_address() for number in range(1, 4)}
        peers = {name: f"http://{host_port(free_address())}" for name in self.http}
        self.servers = {}
        for name, address in self.http.items():
            options = {
                "name": name,
                "data-dir": os.path.join(folder, name),
                "listen-client-urls": f"http://{host_port(address)}",
                "advertise-client-urls": f"http://{host_port(address)}",
                "listen-peer-urls": peers[name],
                "initial-advertise-peer-urls": peers[name],
                "initial-cluster": ",".join(f"{member}={url}" for member, url in peers.items()),
                "quota-backend-bytes": QUOTA_BYTES,
                "logger": "zap",
                "log-level": "error",
            }
            command = [executable, *(f"--{option}={value}" for option, value in options.items())]
            self.servers[name] = Server(name, command, os.path.join(folder, f"{name}.log"))

    def status(self, name):
        return get_json(self.http[name], "/v3/maintenance/status", 5, "POST", {})

    def find_problem(self):
        statuses = [self.status(name) for name in self.http]
        if not all(int(status.get("leader", 0)) for status in statuses):
            return "etcd has no leader"
        indices = [int(status.get(index, 0)) for status in statuses for index in ("raftIndex", "raftAppliedIndex")]
        return None if max(indices) - min(indices) < 10 else "an etcd member is lagging"

    def leader(self):
        for name in self.http:
            status = self.status(name)
            if status.get("leader") == status["header"]["member_id"]:
                return name
        raise OSError("etcd has no leader")
