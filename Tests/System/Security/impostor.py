"""A process that holds a certificate, and claims as much as its messages allow."""

import contextlib
import dataclasses
import hashlib
import http.client
import json
import pathlib
import re
import socket
import ssl
import struct

SECRET = "impostor." + "7" * 64


@dataclasses.dataclass
class Impostor:
    name: str
    tls: ssl.SSLContext
    invitation: int = 1
    fence: int | None = None

    def send(self, address, method, target, document=None, timeout=60):
        """The status, and the body of a heartbeat's response. The status is None if TLS rejects the certificate."""
        with contextlib.closing(http.client.HTTPSConnection(*address, timeout=timeout, context=self.tls)) as connection:
            try:
                body = None if document is None else json.dumps(document)
                connection.request(method, target, body, {"Content-Type": "application/json"} if body else {})
                response = connection.getresponse()
                return response.status, response.read() if target == "/internal/heartbeat" else b""
            except (ssl.SSLError, ConnectionError):
                return None, b""

    def heartbeat(self, address, cluster, control, revoked, name=None):
        """Claims a newer map, the controller, the only replica of partition 0, an admin token, and revocations."""
        token = {"name": "impostor", "rights": "admin", "prefix": "", "revision": 0}
        token["sha256"] = hashlib.sha256(SECRET.encode()).hexdigest()
        alone = {"epoch": 1000, "members": [99], "joined": [{"node": 99, "epoch": 1}]}
        document = dict.fromkeys(("incarnation", "boot", "durable", "keys", "bytes_on_disk"), 1) | {
            **dict.fromkeys(("address", "peer_address", "control_address"), control),
            "name": name or self.name,
            "node": 99,
            "cluster": cluster,
            "map_epoch": 1000,
            "level": 11,
            "zone": "",
            "backend": "lmdb",
            "version": "0.6.0",
            "leading": [],
            "health": {"ok": True, "reasons": []},
            "ticket": {"cluster": cluster, "invitation": self.invitation},
            "system": {
                "partition": 65535,
                "ballot": {"counter": 9, "node": 99},
                "epoch": 1,
                "synced": True,
                "lagging": [],
            },
            "tokens": {"digest": "0", "saved": True, "ledger": {"tokens": [token], "revoked": revoked}},
        }
        if self.fence is not None:
            held = [{"partition": 0, "configuration": alone, "ballot": 1, "hasRecords": True}]
            document["holdings"] = {"fence": self.fence, "partitions": held}
        status, body = self.send(address, "POST", "/internal/heartbeat", document)
        if status == 200:
            self.fence = json.loads(body).get("fence")
        return status

    def is_welcomed(self, address, hello, messages):
        """Greets a peer port, and sends the messages without waiting for its response."""
        frames = b"".join(frame(5, message) for message in messages)
        try:
            with self.tls.wrap_socket(socket.create_connection(address, 60), server_hostname=address[0]) as connection:
                connection.sendall(frame(1, hello) + frames)
                return connection.recv(5)[4:] == b"\2"
        except (ssl.SSLError, ConnectionError):
            return False


def frame(kind, content):
    return struct.pack("<IB", len(content) + 1, kind) + content


def greeting(cluster, sender, receiver):
    """The hello of the next process of `sender`. Both nodes are as `stored_node` returns them."""
    name = sender["name"].encode()
    numbers = (cluster, sender["id"], sender["incarnation"], sender["boot"] + 1, receiver["id"], 1 << 40, len(name))
    return b"KVPL" + struct.pack("<HQIQQIQH", 11, *numbers) + name


def stored_node(directory, name):
    """A node's latest intact entry in the maps in a data directory, or None. No route reveals its incarnation."""
    content = b"".join(path.read_bytes() for path in pathlib.Path(directory).glob("*.mdb"))
    fields = rb"(?:[^{}]|\{[^{}]*\})*"
    entries = re.findall(rb'\{"address":[^{}]*"draining"%s"name":"%s"[^{}]*\}' % (fields, name.encode()), content)
    nodes = []
    for entry in entries:
        # LMDB reuses pages, also while the file is read, so a match can be a fragment of an earlier map.
        with contextlib.suppress(ValueError):
            nodes.append(json.loads(entry))
    return max(nodes, key=lambda node: node["boot"], default=None)
