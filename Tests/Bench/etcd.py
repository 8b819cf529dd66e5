"""etcd as a contestant: three members on the loopback."""

import base64
import json

from harness.etcd import EtcdCluster
from harness.http import JSON
from machine import BenchError
from servers import Cluster, random_value


class Etcd(Cluster):
    """Load is generated over gRPC. Only preloading and checks use the JSON gateway."""

    name = "etcd"
    batch = 100

    def __init__(self, executable, folder):
        super().__init__(folder)
        self.cluster = EtcdCluster(executable, folder)
        self.servers = self.members = list(self.cluster.servers.values())
        self.http = self.cluster.http
        self.ports = self.grpc_ports = [port for _, port in self.http.values()]

    @staticmethod
    def options(server):
        return dict(word.removeprefix("--").split("=", 1) for word in server.command[1:])

    def configure(self, server, options):
        """Adds or replaces options of a member that has not started."""
        server.command[1:] = [f"--{name}={value}" for name, value in (self.options(server) | options).items()]

    def find_problem(self):
        return self.cluster.find_problem()

    def leader_port(self):
        """The leader's port for gRPC."""
        return self.grpc_ports[list(self.http).index(self.cluster.leader())]

    def put_batch(self, client, keys, value_bytes):
        operations = [
            {"requestPut": {"key": encoded(key), "value": encoded(random_value(value_bytes))}} for key in keys
        ]
        answer = client.json("POST", "/v3/kv/txn", {"success": operations})
        if not answer.get("succeeded") or len(answer["responses"]) != len(keys):
            raise BenchError(f"transaction not accepted: {str(answer)[:300]}")

    def leader_of(self, key):
        return self.cluster.leader()

    def get_request(self, key):
        return "POST", "/v3/kv/range", JSON, json.dumps({"key": encoded(key)}).encode()


def encoded(text):
    return base64.b64encode(text.encode()).decode()
