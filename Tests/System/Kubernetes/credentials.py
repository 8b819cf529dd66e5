"""The steps of `lifecycle` about certificates and tokens."""

import base64
import time

import load
from harness.http import request
from harness.waiting import eventually
from store import from_manual

AUTHORITY = """[ca]
default_ca = short
[short]
database = index
new_certs_dir = .
rand_serial = yes
unique_subject = no
default_md = sha256
copy_extensions = copy
policy = names
[names]
commonName = supplied
"""


def isolation(store):
    """A node's container has its own key, and neither another nor a token."""
    keys = store.secret("kv-nodes")
    for name in store.pods():
        inside = f"kubectl exec {name} -c kv --"
        found = store.run(f"{inside} grep -rl -e 'PRIVATE KEY' -e {store.token} /security /etc/kv /tmp /data/node")
        assert found == "/security/tls.key\n", found
        assert store.run(f"{inside} cat /security/tls.key") == keys[f"{name}.key"]
        assert store.run(f"{inside} id -u") == "10001\n"
        store.run(f"{inside} sh -c 'test ! -e /secrets && test ! -e /tokens && test ! -e /api'")
    assert "restricted" in store.run("kubectl run unconfined --image=kvstore", fails=True)
    assert store.shell("echo hello | kv put greeting - >&2 && kv get greeting").strip() == "hello"


def metrics_token(store):
    """It reads metrics and no key, also if the first release of the chart gave it read permission."""
    token = store.secret("kv-metrics")["token"]
    assert request((load.SERVICE, 8000), "GET", "/metrics", {"Authorization": f"Bearer {token}"})[0] == 200
    for pod in store.pods():
        assert "has metrics permission" in store.kv("get", "fill/0", pod=pod, token=token, fails=True)


def _backdate(store, days):
    issued = int(time.time()) - days * 86_400
    store.run(f"kubectl annotate secret kv-nodes --overwrite kvstore/issued={issued} --field-manager=helm")


def renewal(store):
    before = store.secret("kv-nodes")
    _backdate(store, 366)
    store.replacing_all_pods("--force-conflicts")
    after = store.secret("kv-nodes")
    assert after["kv-0.crt"] != before["kv-0.crt"] and after["ca.crt"] == before["ca.crt"]


def _shorten_certificates(store, until):
    directory = store.lab.directory / "authority"
    directory.mkdir()
    for name, text in {**store.secret("kv-nodes"), **store.secret("kv-ca"), "config": AUTHORITY, "index": ""}.items():
        (directory / name).write_text(text)
    end, data = time.strftime("%Y%m%d%H%M%SZ", time.gmtime(until)), {}
    for pod in store.pods():
        certificate = store.run(
            f"cd {directory}; openssl x509 -x509toreq -copy_extensions copy -in {pod}.crt -key {pod}.key |"
            f" openssl ca -batch -notext -config config -cert ca.crt -keyfile ca.key -enddate {end} -in /dev/stdin"
        )
        data[f"{pod}.crt"] = base64.b64encode(certificate.encode()).decode()
    store.api.call("PATCH", "secrets/kv-nodes", {"data": data})


def expiry(store):
    """Nobody has upgraded for two years."""
    until = time.time() + 60
    _shorten_certificates(store, until)
    _backdate(store, 731)
    store.delete_pods()
    eventually(lambda: time.time() > until + 1, "the expiry")
    assert "expired" in store.kv("status", fails=True)
    assert "expired" in store.upgrade("--force-conflicts --set replicas=5", fails=True)
    notes = store.upgrade("--force-conflicts --wait=hookOnly")
    store.run(next(line for line in notes.splitlines() if "delete pods" in line) + " --wait=false")
    store.check()


def _restart_without_admin_token(store):
    """The pods must neither revoke the current token nor return to the first one."""
    store.api.call("PATCH", "secrets/kv-admin", {"stringData": {"token": ""}})
    store.run("kubectl rollout restart statefulset/kv && kubectl rollout status statefulset/kv --timeout 10m")
    assert "keeps the last one" in store.run("kubectl logs kv-0 -c credentials")
    store.api.call("PATCH", "secrets/kv-admin", {"stringData": {"token": store.token}})
    store.check()


def replaced_token(store):
    """The old token stays revoked through a rollback, an upgrade and restarts. `disaster` also tries it."""
    revision, old = store.revision(), store.token
    store.upgrade("--set backup.keepDays=15")
    store.shell(from_manual("KV_TOKEN=$(kv security add admin") + "\n" + from_manual("printf"))
    store.revoked.append(old)
    store.read_credentials()
    assert store.token != old
    store.run(f"helm rollback kv {revision} --wait")
    store.replacing_all_pods("--set-string podAnnotations.token=new")
    assert store.secret("kv-admin")["token"] == store.token
    _restart_without_admin_token(store)
    for pod in store.pods():
        assert "token" in store.kv("nodes", pod=pod, token=old, fails=True)
