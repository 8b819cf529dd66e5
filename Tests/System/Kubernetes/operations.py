"""The steps of `lifecycle` in which nothing fails."""

import json
import shutil

import images
import load
from harness.waiting import eventually
from store import CHART, FILL

VALUES = f"--set image.repository={images.REPOSITORY} --set-json 'redis=[{{\"port\": 6379}}]'"
ALIASES = ("orders", "sessions")
QUOTA = "kubectl create quota limits --hard limits.cpu=100,limits.memory=100Gi"
# As OpenShift assigns them.
OTHER_USER = {"runAsUser": 1000680000, "runAsGroup": None, "fsGroup": 1000680000}


def _fill(store):
    store.read_credentials()
    store.identity = store.status()["cluster_id"]
    store.run("helm test kv")
    load.fill(FILL)
    store.check()
    assert len({pod["spec"]["nodeName"] for pod in store.pods().values()}) == 3


def install(store):
    store.run(f"helm install kv {CHART} {VALUES} --set image.tag=new --wait")
    _fill(store)


def upgrade_from_release(store):
    """First the chart, and then the image."""
    store.run(f"helm install kv {store.lab.released_chart()} {VALUES} --set image.tag=released --wait")
    _fill(store)
    secrets = [store.secret(f"kv-{name}") for name in ("ca", "nodes", "admin", "metrics")]
    store.replacing_all_pods("")
    store.replacing_all_pods("--set image.tag=new")
    store.kv("upgrade", "finish")
    assert [store.secret(f"kv-{name}") for name in ("ca", "nodes", "admin", "metrics")] == secrets


def mistakes(store):
    """They are rejected before the pods or their configuration change."""
    before = store.uids(), store.api.call("GET", "configmaps/kv")["data"]
    messages = {
        "cluster.partitions=128": "cannot change",
        "security.enabled=false": "cannot change",
        "storage.size=16Gi": "cannot change",
        "storage.className=other": "cannot change",
        "limits.no_such_limit=5": "no_such_limit",
        "backend.type=rocksdb": "not installed",
    }
    for value, message in messages.items():
        assert message in (error := store.upgrade(f"--set log.level=info --set {value}", fails=True)), error
    store.upgrade("--set storage.size=8192Mi --dry-run=server")
    for count in (1, 5):
        assert "use helm upgrade" in store.run(f"kubectl scale statefulset kv --replicas {count}", fails=True)
    for count in (0, 3):
        store.run(f"kubectl scale statefulset kv --replicas {count} --dry-run=server")
    assert (store.uids(), store.api.call("GET", "configmaps/kv")["data"]) == before


def scaling(store):
    """The second scale-up finds the volumes of the removed nodes."""
    before = store.uids()
    for count in (5, 3, 5):
        revision = store.revision()
        health = store.without_outage(lambda count=count: store.scale(count), count)
        replicas = [node["replicas"] for node in store.members()]
        assert min(replicas) > 0 and sum(replicas) == 3 * 64, replicas
        assert not [note for note in health["notes"] if "differ" in note], health["notes"]
    assert "replication factor is 3" in store.upgrade("--set replicas=2", fails=True)
    store.check(5)
    store.without_outage(lambda: store.run(f"helm rollback kv {revision} --wait"), 3)
    assert store.uids() == before


def reinstall(store):
    store.run("helm uninstall kv --wait")
    eventually(lambda: not store.pods(), "the pods' deletion")
    store.run(f"helm install kv {CHART} {VALUES} --set image.tag=new --wait --wait-for-jobs")
    store.check()


def _parent(store, name):
    """A chart with two stores."""
    parent = store.lab.directory / name
    shutil.rmtree(parent, ignore_errors=True)
    shutil.copytree(CHART, parent / "charts/kvstore")
    dependencies = [
        {"name": "kvstore", "version": "*", "alias": alias, "condition": f"{alias}.enabled"} for alias in ALIASES
    ]
    (parent / "Chart.yaml").write_text(
        json.dumps({"apiVersion": "v2", "name": name, "version": "1.0.0", "dependencies": dependencies})
    )
    return parent


def _endpoints(store, service):
    selected = f"kubectl get endpointslices -l kubernetes.io/service-name={service}"
    return set(store.run(f"{selected} -o jsonpath='{{..targetRef.name}}'").split())


def _await_own_endpoints(store, name):
    for service in (name, f"{name}-nodes"):
        eventually(lambda service=service: _endpoints(store, service) == {f"{name}-0"}, f"the endpoints of {service}")


def subcharts(store):
    """Two stores in one release, with another UID and under a quota. The first attempt names a missing image."""
    names, parent = ALIASES, _parent(store, "shop")
    limits = {"resources": {"limits": {"cpu": 1}}}
    shared = {"enabled": True, "replicas": 1, "podSecurityContext": OTHER_USER, "jobs": limits, **limits}
    image = {"repository": images.REPOSITORY, "tag": "new"}
    values = parent / "settings.json"
    values.write_text(json.dumps({name: {"nameOverride": name, "image": image, **shared} for name in names}))
    store.run(QUOTA)
    store.run(f"helm install shop {parent} -f {values} --set orders.image.tag=missing")
    store.run("kubectl rollout status statefulset/sessions --timeout 5m")
    store.run(f"helm upgrade shop {parent} -f {values}")
    store.run("kubectl delete pod orders-0 --wait=false && kubectl rollout status statefulset/orders --timeout 5m")
    store.run("helm test shop")
    for name in names:
        assert store.run(f"kubectl exec {name}-0 -c kv -- id -u") == f"{OTHER_USER['runAsUser']}\n"
        _await_own_endpoints(store, name)
    store.run("helm uninstall shop --wait && kubectl delete quota limits")


def install_without_hooks(store):
    """It creates no tokens, and the next upgrade does. They are hooks even in a namespace that does not exist yet."""
    planned = json.loads(store.run(f"helm install plain {CHART} -n new --create-namespace --dry-run=server -o json"))
    assert {"plain-admin", "plain-metrics"} <= {hook["name"] for hook in planned["hooks"]}
    store.run(f"helm install plain {CHART} {VALUES} --set image.tag=new --set replicas=1 --no-hooks")
    store.run(f"helm upgrade plain {CHART} --reset-then-reuse-values --wait --wait-for-jobs")
    store.run("helm test plain && helm uninstall plain --wait")
