"""A server that answers as a test wants, byte by byte."""

import json
import socket
import threading

from harness.waiting import eventually
from kvstore import Client

HANG_UP = b""
"""Closes the connection without a word."""


def answer(status, body=b"", kind=None, **fields):
    """Names of fields have underscores for hyphens."""
    lines = [f"HTTP/1.1 {status} Said So"]
    if kind is not None:
        lines.append(f"Content-Type: {kind}")
    if status != 204:
        lines.append(f"Content-Length: {len(body)}")
    lines += [f"{name.replace('_', '-')}: {value}" for name, value in fields.items()]
    return "\r\n".join(lines).encode() + b"\r\n\r\n" + body


def problem(status, code, outcome=None, **fields):
    document = {"type": f"urn:kv:problem:{code}", "title": "", "status": status, "detail": f"said {code}", "code": code}
    if outcome is not None:
        document["outcome"] = outcome
    return answer(status, json.dumps(document).encode(), "application/problem+json", KV_Served_By="worker1", **fields)


def written(key="k", version="1.2.3"):
    body = json.dumps({"key": key, "version": version, "acks": 2, "required": 2}).encode()
    return answer(200, body, "application/json", ETag=f'"{version}"', KV_Served_By="worker1")


def value(body=b"value", version="1.2.3", kind="application/octet-stream", **fields):
    return answer(200, body, kind, **({"ETag": f'"{version}"', "KV_Served_By": "worker1"} | fields))


NODE = problem(404, "unknown_path")
"""What a node says when it is asked for the map."""
NO_RESULTS = answer(200, b'{"results":[]}\n', "application/x-ndjson")
"""A node's response to an empty batch."""


def close_and_wait_for_the_peer(connection):
    """Returns when the client's kernel has acknowledged the FIN, so that the client can see the close."""
    fin_wait_1, last_ack, closing = 4, 9, 11
    connection.shutdown(socket.SHUT_WR)
    eventually(
        lambda: connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1)[0] not in (fin_wait_1, last_ack, closing),
        "the client acknowledged the close",
    )


class Mock:
    """`script` is what is answered to one request after the other, the last one for ever. Each may be a function, which
    gets the connection. Requests for the map and empty batches have their own responses and are not counted."""

    def __init__(self, *script, greeting=NODE):
        self.probe_reply, self.probes = NO_RESULTS, []
        self.script, self.greeting = list(script), greeting
        self.requests, self.lock = [], threading.Lock()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.connections = []
        self.accepting = threading.Thread(target=self._accept, daemon=True)
        self.accepting.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        # While a thread waits in accept, closing alone would let one more client in.
        self.listener.shutdown(socket.SHUT_RDWR)
        self.accepting.join()
        self.listener.close()
        for connection in self.connections:
            connection.close()

    def client(self, timeout=10.0, **options):
        return Client(f"127.0.0.1:{self.port}", timeout=timeout, **options)

    def _accept(self):
        while True:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return
            self.connections.append(connection)
            threading.Thread(target=self._serve, args=(connection,), daemon=True).start()

    def _serve(self, connection):
        with connection:
            try:
                while (request := self._read(connection)) and self._reply(connection, request):
                    pass
            except OSError:
                pass  # The client has gone, or the test is over.

    def _read(self, connection):
        data = b""
        while b"\r\n\r\n" not in data:
            if not (more := connection.recv(65_536)):
                return None
            data += more
        head, _, body = data.partition(b"\r\n\r\n")
        length = next((int(line[15:]) for line in head.split(b"\r\n") if line.startswith(b"Content-Length:")), 0)
        while len(body) < length:
            if not (more := connection.recv(65_536)):
                return None
            body += more
        return head.decode() + "\r\n\r\n", body

    def _reply(self, connection, request):
        """Whether the connection may go on."""
        if request[0].startswith("GET /map "):
            reply = self.greeting
        elif request[0].startswith("POST /batch?stream=true") and request[1] == b'{"operations":[]}':
            self.probes.append(request)
            reply = self.probe_reply
        else:
            with self.lock:
                self.requests.append(request)
                reply = self.script.pop(0) if len(self.script) > 1 else self.script[0]
        if callable(reply):
            reply(connection)
            return False
        connection.sendall(reply)
        return reply != HANG_UP
