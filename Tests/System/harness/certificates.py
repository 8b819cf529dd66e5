"""Requests that authenticate with a process's certificate instead of a token."""

import contextlib
import http.client
import os
import ssl


def context(folder, name, authority=None):
    result = ssl.create_default_context(cafile=authority or os.path.join(folder, "ca.crt"))
    result.load_cert_chain(os.path.join(folder, f"{name}.crt"), os.path.join(folder, f"{name}.key"))
    return result


def connect(address, tls):
    return contextlib.closing(http.client.HTTPSConnection(*address, timeout=30, context=tls))


def ask(connection, path, method="GET", headers=None):
    """The status and the body."""
    connection.request(method, path, headers=headers or {})
    response = connection.getresponse()
    return response.status, response.read().decode()


def status(address, tls, path):
    """None if the handshake or the connection fails."""
    try:
        with connect(address, tls) as connection:
            return ask(connection, path)[0]
    except OSError:
        return None


def await_close(connection):
    """Raises TimeoutError if the server keeps the connection open."""
    with contextlib.suppress(ConnectionError, ssl.SSLError):
        while connection.sock.recv(65_536):
            pass
