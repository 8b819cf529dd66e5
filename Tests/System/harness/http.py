"""A small HTTP client that never retries, and that distinguishes unsent requests from unknown outcomes."""

import json
import os
import socket
import ssl
from contextlib import closing

JSON = {"Content-Type": "application/json"}


class NotSent(OSError):
    """The request certainly never reached anybody."""


class Lost(OSError):
    """The request may have arrived; there is no answer."""


class Rejected(OSError):
    """The response's status is not 2xx."""

    def __init__(self, path, status, body):
        super().__init__(f"{path}: status {status}: {body[:300].decode(errors='replace')}")
        self.status = status


def has_status(error, status):
    return isinstance(error, Rejected) and error.status == status


class Security:
    """What connections to the cluster need when it is encrypted."""

    def __init__(self):
        self.context, self.headers = None, {}

    def use(self, folder):
        """`folder` is what `kv security init` made."""
        self.context = ssl.create_default_context(cafile=os.path.join(folder, "ca.crt"))
        with open(os.path.join(folder, "admin.token")) as file:
            self.headers = {"Authorization": f"Bearer {file.read().strip()}"}


SECURITY = Security()


class Connection:
    """To one server, opened when needed and again after an error. For one thread."""

    def __init__(self, address, timeout=30):
        self.address, self.timeout = address, timeout
        self.socket, self.buffer = None, b""

    def close(self):
        if self.socket is not None:
            self.socket.close()
            self.socket = None

    def _open(self):
        self.socket = socket.create_connection(self.address, min(self.timeout, 2))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if SECURITY.context:
            self.socket = SECURITY.context.wrap_socket(self.socket, server_hostname=self.address[0])
        self.socket.settimeout(self.timeout)

    def ask(self, method, path, headers=None, body=None):
        """(status, headers with lower-case names, body). Raises NotSent or Lost."""
        lines = [f"{method} {path} HTTP/1.1", f"Host: {self.address[0]}:{self.address[1]}"]
        lines += [f"{name}: {value}" for name, value in (SECURITY.headers | (headers or {})).items()]
        if body is not None or method in ("PUT", "POST"):
            lines.append(f"Content-Length: {len(body or b'')}")
        request = "\r\n".join(lines).encode() + b"\r\n\r\n" + (body or b"")
        if self.socket is None:
            try:
                self._open()
            except OSError as error:
                self.close()
                raise NotSent(str(error)) from None
            self.buffer = b""
        try:
            self.socket.sendall(request)
            return self._answer(method)
        except (OSError, ValueError, IndexError) as error:
            self.close()
            raise Lost(str(error)) from error

    def json(self, method, path, document=None):
        """Sends `document` as JSON and returns the JSON response, if any. Raises OSError unless the status is 2xx."""
        content = () if document is None else (JSON, json.dumps(document).encode())
        try:
            status, _, body = self.ask(method, path, *content)
        except (NotSent, Lost) as error:
            raise type(error)(f"{path}: {error}") from None
        if not 200 <= status < 300:
            raise Rejected(path, status, body)
        return json.loads(body) if body else None

    def _answer(self, method):
        head = self._until(b"\r\n\r\n").decode("latin-1").split("\r\n")
        status = int(head[0].split(" ")[1])
        headers = {}
        for line in head[1:]:
            name, _, value = line.partition(":")
            headers[name.lower()] = value.strip()
        if method == "HEAD" or status in (204, 304):
            body = b""
        elif "content-length" in headers:
            body = self._exactly(int(headers["content-length"]))
        else:
            body = self._chunks()
        if headers.get("connection", "").lower() == "close":
            self.close()
        return status, headers, body

    def _chunks(self):
        body = b""
        while True:
            length = int(self._until(b"\r\n").split(b";")[0], 16)
            body += self._exactly(length)
            self._until(b"\r\n")
            if length == 0:
                return body

    def _until(self, mark):
        while mark not in self.buffer:
            self._more()
        found, _, self.buffer = self.buffer.partition(mark)
        return found

    def _exactly(self, count):
        while len(self.buffer) < count:
            self._more()
        found, self.buffer = self.buffer[:count], self.buffer[count:]
        return found

    def _more(self):
        data = self.socket.recv(65_536)
        if not data:
            raise OSError("the connection was closed")
        self.buffer += data


def request(address, method, path, headers=None, body=None, timeout=30):
    """`Connection.ask` on a new connection."""
    with closing(Connection(address, timeout)) as connection:
        return connection.ask(method, path, headers, body)


def get_json(address, path, timeout=3, method="GET", document=None):
    """`Connection.json` on a new connection."""
    with closing(Connection(address, timeout)) as connection:
        return connection.json(method, path, document)
