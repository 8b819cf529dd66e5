"""kvstore and etcd with mutual TLS between the nodes, and with TLS and an administrator's token for clients."""

import contextlib
import os
import pathlib
import secrets
import ssl
import subprocess
from collections.abc import Iterator
from typing import Any

from etcd import Etcd
from harness import cluster
from harness.http import SECURITY, get_json, request
from harness.ports import LOOPBACK, free_address, host_port
from machine import BenchError
from servers import Cluster, Credentials, Store, key_name, kv_binary

SEPARATE_HTTP = "listen-client-http-urls"
TOKEN_SECONDS = 7 * 24 * 3_600


@contextlib.contextmanager
def access(credentials: Credentials | None) -> Iterator[None]:
    """Scopes the harness's process-wide HTTP settings, because each cluster has its own CA and token."""
    previous = SECURITY.context, SECURITY.headers
    if credentials:
        SECURITY.context = ssl.create_default_context(cafile=credentials.authority)
        SECURITY.headers = {"Authorization": credentials.authorization} if credentials.authorization else {}
    try:
        yield
    finally:
        SECURITY.context, SECURITY.headers = previous


def check_requires_token(servers: Cluster) -> None:
    """A cluster that ignored tokens would have an unfair advantage."""
    with access(servers.credentials._replace(authorization="")):
        status, _, body = request((LOOPBACK, servers.ports[0]), *servers.get_request(key_name(0)))
    # etcd reports a missing token as an invalid argument.
    if status != 401 and b"user name is empty" not in body:
        raise BenchError(f"{servers.name} responded to a request without a token with status {status}")


class SecuredStore(Store):
    def __init__(self, folder: str, backend: str, **options: Any) -> None:
        security = f"{folder}/security"
        super().__init__(folder, backend, settings={"security_folder": security}, **options)
        self.cluster.command("security", "init")
        token = pathlib.Path(security, "admin.token").read_text().strip()
        self.credentials = Credentials(f"{security}/ca.crt", f"Bearer {token}")

    def start(self, patience: float = 90) -> None:
        with access(self.credentials):
            super().start(patience)


class SecuredEtcd(Etcd):
    """Uses simple tokens, which cost a lookup per request like kvstore's. A JWT would cost a signature check."""

    def __init__(self, executable: str, folder: str) -> None:
        super().__init__(executable, folder)
        # kv issues the certificates, so that both systems have the same kind of keys.
        security = f"{folder}/issuer/security"
        issuer = cluster.Cluster(kv_binary(), os.path.dirname(security), settings={"security_folder": security})
        issuer.command("security", "init")
        self.credentials = Credentials(f"{security}/ca.crt", "")
        for server, name in zip(self.servers, issuer.nodes, strict=True):
            server.command = [word.replace("=http://", "=https://") for word in server.command]
            files = {"cert-file": f"{security}/{name}.crt", "key-file": f"{security}/{name}.key"}
            peer = files | {"trusted-ca-file": self.credentials.authority, "client-cert-auth": "true"}
            options = files | {f"peer-{option}": value for option, value in peer.items()}
            self.configure(server, options | {"auth-token": "simple", "auth-token-ttl": TOKEN_SECONDS})
        usage = subprocess.run([executable, "--help"], capture_output=True, text=True)
        if SEPARATE_HTTP in usage.stdout + usage.stderr:
            self.separate_http()
        else:
            print(f"This etcd lacks --{SEPARATE_HTTP}, which slows its gRPC over TLS. Pass a newer one with --etcd.")

    def separate_http(self) -> None:
        """On a TLS port that also serves JSON, etcd runs gRPC through Go's slower general HTTP/2 server."""
        for server in self.servers:
            self.http[server.name] = free_address()
            self.configure(server, {SEPARATE_HTTP: f"https://{host_port(self.http[server.name])}"})
        self.ports = [port for _, port in self.http.values()]

    def start(self, patience: float = 90) -> None:
        with access(self.credentials):
            super().start(patience)
            address, user = self.http[self.cluster.leader()], {"name": "root", "password": secrets.token_hex()}
            for path, document in (
                ("user/add", user),
                ("role/add", {"name": "root"}),
                ("user/grant", {"user": "root", "role": "root"}),
                ("enable", {}),
                ("authenticate", user),
            ):
                response = get_json(address, f"/v3/auth/{path}", patience, "POST", document)
        self.credentials = self.credentials._replace(authorization=response["token"])
