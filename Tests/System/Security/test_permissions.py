"""Permissions on a node's client port, on the active controller, and through a node that forwards to it."""

from harness.case import Case
from harness.configuration import CONTROLLER
from harness.embedded import EmbeddedCluster
from harness.http import request

# Each request, and the tokens other than the admin's that may send it.
KEYS = [
    ("GET /count?prefix=jobs/", "reader writer jobs"),
    ("GET /count?prefix=job", "reader writer"),
    ("GET /top", "reader writer jobs"),
    ("GET /ttl/other", "reader writer"),
    ("DELETE /ttl/other", "writer"),
    ("DELETE /ttl/jobs/1", "writer jobs"),
    ("HEAD /watch?key=other", "reader writer"),
    ("DELETE /keys?prefix=jobs/none", "writer jobs"),
    ("DELETE /keys?all=true&dry_run=true", "writer"),
    ("GET /backup", "reader writer jobs"),
    ("GET /backup/page?partition=0&id=1&prefix=jobs/", "reader writer jobs"),
    ("GET /backup/page?partition=0&id=1", "reader writer"),
    *(
        row
        for route in ("POST /backup/cut", "GET /backup/scans", "DELETE /backup/scans")
        for row in ((f"{route}?id=1&prefix=jobs/", "reader writer jobs"), (f"{route}?id=1", "reader writer"))
    ),
    ("POST /backup/report?action=save&outcome=ok", "reader writer jobs"),
    ("POST /backup/report?action=restore&outcome=ok&mode=keep", "writer jobs"),
    ("POST /restore/floor?partition=0&counter=1", "writer"),
    (f"POST /restore/floor?partition=0&counter={2**53}", ""),
]
CONTROL = [
    ("GET /join?name=new", "reader writer jobs"),
    ("POST /join?name=new", ""),
    ("GET /tokens", ""),
    ("POST /tokens?name=new", ""),
    ("DELETE /tokens?name=reader", ""),
    ("POST /internal/tokens", ""),
    ("POST /controller/retire", ""),
    ("POST /bootstrap", ""),
]


class Permissions(Case):
    def test_each_port_checks_the_senders_token(self):
        cluster = self.start(EmbeddedCluster, nodes=2, secure=True)
        options = {"reader": ["read"], "writer": ["write"], "jobs": ["write", "--prefix", "jobs/"]}
        tokens = {name: self.kv("security", "add", name, "--permissions", *rest) for name, rest in options.items()}
        self.await_token(tokens["jobs"], True)
        for key in ("other", "jobs/1"):
            self.kv("put", key, "value")
        ports = [(cluster.http["worker1"], KEYS)] + [(port, KEYS + CONTROL) for port in cluster.control.values()]
        for address, calls in ports:
            for call, allowed in calls:
                for name, token in tokens.items():
                    with self.subTest(call, token=name, address=address):
                        status = request(address, *call.split(), {"Authorization": f"Bearer {token}"})[0]
                        self.assertIn(status, (200, 204, 503, 504) if name in allowed.split() else (403,))
        self.assertIn(b"to the controller", request(cluster.http["worker1"], "GET", "/tokens")[2])

    def test_a_probe_blames_a_token_that_may_not_write_and_not_the_nodes(self):
        cluster = self.start(nodes=1, secure=True)
        self.environment["KV_URL"] = self.url(cluster.http[CONTROLLER])
        self.kv("status", "--probe")
        reader = self.kv("security", "add", "reader", "--permissions", "read")
        self.await_token(reader, True)
        self.use(reader)
        self.assertNotIn("failed", self.kv("status", "--probe", fails="use one that may write every key"))
