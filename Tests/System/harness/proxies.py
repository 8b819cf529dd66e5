"""Real reverse proxies in their ordinary configurations, each at the root and under a path."""

import contextlib
import os
import random
import shutil
import tempfile

from . import processes
from .http import request
from .ports import free_address, host_port
from .waiting import await_ready

NAMES = ("nginx", "caddy", "haproxy", "apache2")
PATHS = ("", "/store")
PARTS = (
    "/",
    "/",
    "//",
    ".",
    "..",
    "%",
    "%2F",
    "%2e",
    " ",
    "+",
    "?",
    "#",
    ";",
    "\\",
    "&",
    "=",
    "a",
    "db",
    "é",
    "😀",
    "{",
)
# These go in the path, which Apache decodes and encodes again.
PLAIN = ("app/db", "app/a+b/c&d=e", "é/😀/{a}", "a.b/.c/...", "a/[b]:@!$'()*,<>^`|~\"", "increment")
KNOWN = ("/app/db", "a//b", "a/../b", "./b", ".", "..", "../nodes/worker1", "a/", "a%2Fb", "a b+c", "n/increment")

# Because of its slash, this proxy_pass normalizes the path. nginx also replaces Host unless it is told otherwise.
NGINX = """user root; daemon off; master_process off; pid {folder}/pid; events {{}}
http {{
    access_log off; {temporary}
    server {{
        listen {listen};
        location / {{ proxy_pass http://{target}/; {host} }}
        location /store/ {{ proxy_pass http://{target}/; {host} }}
    }}
}}"""
CADDY = """{{
    admin off
}}
http://{listen} {{
    bind 127.0.0.1
    handle_path /store/* {{
        reverse_proxy {target}
    }}
    handle {{
        reverse_proxy {target}
    }}
}}
"""
HAPROXY = """global
    maxconn 200
defaults
    mode http
    timeout connect 5s
    timeout client 50s
    timeout server 50s
listen kv
    bind {listen}
    http-request replace-path ^/store/(.*) /\\1
    server kv {target}
"""
# Debian enables mod_deflate by default. One process is enough, and leaves no children behind when it is killed.
APACHE = """{modules}
ServerName localhost
Listen {listen}
PidFile {folder}/pid
DefaultRuntimeDir {folder}
ErrorLog {folder}/log
User nobody
Group nogroup
AddOutputFilterByType DEFLATE text/html text/plain text/css text/javascript application/javascript application/json
ProxyPreserveHost {preserves_host}
ProxyPass /store/ http://{target}/
ProxyPass / http://{target}/
"""
APACHE_MODULES = ("mpm_event", "authz_core", "filter", "deflate", "proxy", "proxy_http")


def awkward_keys(seed, count):
    """Keys that a proxy could turn into other keys."""
    choose = random.Random(seed)
    generated = ("".join(choose.choices(PARTS, k=choose.randint(1, 6))) for _ in range(count))
    return sorted({*PLAIN, *KNOWN, *generated})


@contextlib.contextmanager
def proxy(name, target, address=None, keeps_host=True):
    """Yields the URL of a running proxy for the server at `target`."""
    address = address or free_address()
    with tempfile.TemporaryDirectory(prefix="kv-proxy-") as folder:
        path = os.path.join(folder, "configuration")
        template, *arguments = {
            "nginx": (NGINX, "-p", folder, "-e", "stderr", "-c", path),
            "caddy": (CADDY, "run", "--adapter", "caddyfile", "--config", path),
            "haproxy": (HAPROXY, "-db", "-f", path),
            "apache2": (APACHE, "-X", "-d", folder, "-f", path),
        }[name]
        kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
        fields = {
            "temporary": " ".join(f"{kind}_temp_path {folder}/{kind};" for kind in kinds),
            "host": "proxy_set_header Host $http_host;" if keeps_host else "",
            "preserves_host": "On" if keeps_host else "Off",
            "modules": "\n".join(f"LoadModule {m}_module /usr/lib/apache2/modules/mod_{m}.so" for m in APACHE_MODULES),
        }
        with open(path, "w") as file:
            file.write(template.format(folder=folder, listen=host_port(address), target=host_port(target), **fields))
        program = shutil.which(name, path=f"{os.environ['PATH']}:/usr/sbin")
        if not program:
            raise OSError(f"{name} is missing; run .ci/install-dependencies proxies")
        homes = dict.fromkeys(("HOME", "XDG_CONFIG_HOME", "XDG_DATA_HOME"), folder)
        server = processes.Server(name, [program, *arguments], os.path.join(folder, "log"), homes)
        server.start()
        try:
            await_ready([server], lambda: None if request(address, "GET", "/livez")[0] == 200 else "not live", 60)
            yield f"http://{host_port(address)}"
        finally:
            server.kill()
