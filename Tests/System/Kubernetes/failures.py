"""The steps of `lifecycle` in which pods, machines or volumes fail."""

import json
import re

from harness.waiting import eventually, problem_of
from store import CHART, from_manual

CLAIM = {
    "metadata": {"name": "kv-backups"},
    "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
}


def new_volumes(store):
    before = {pod: store.lab.volume(f"data-{pod}") for pod in store.pods()}
    store.lose_volumes(*before)
    store.replacing_all_pods("--set-string podAnnotations.volumes=new")
    assert all(store.lab.volume(f"data-{pod}") != volume for pod, volume in before.items())


def eviction(store):
    """The disruption budget allows no second eviction until the first pod is back."""

    def evict(name):
        return problem_of(lambda: not store.api.call("POST", f"pods/{name}/eviction", {"metadata": {"name": name}}))

    def drain():
        last = store.uids()["kv-2"]
        store.lose_volumes("kv-0", "kv-2")
        with store.holding("kv-0"):
            eventually(lambda: not evict("kv-0"), "the first eviction")
            assert "disruption budget" in evict("kv-2")
        eventually(lambda: not evict("kv-2"), "the second eviction", 300)
        eventually(lambda: store.uids().get("kv-2", last) != last and len(store.ready()) == 3, "all pods", 300)

    store.without_outage(drain)


def full_stop(store):
    """Every process is killed, and all pods but one return with new addresses."""
    for missing, expected in (("kv-0", ["kv-1"]), ("kv-2", ["kv-0"])):
        with store.holding(missing):
            with store.load:
                store.await_writes()
                # The lab's PID namespace has no other nodes.
                store.run("pkill -KILL -f '^kv node '")
                store.delete_pods()
                eventually(lambda expected=expected: store.ready() == expected, lambda: f"{store.ready()} are ready")
            store.check_data()
            if missing == "kv-0":
                before = store.uids()
                store.upgrade("--set log.level=info --set scaleTimeout=5s", fails=True)
                assert store.uids() == before, "a rollout must not start while a pod is missing"
        store.check()


def recovery(store):
    """Two nodes are stopped in their pods, dropped, and brought back with the printed steps."""

    def on(pod, start):
        store.run(from_manual(f"kubectl exec kv-1 -c kv -- {start}").replace("kv-1", pod))

    for pod in ("kv-1", "kv-2"):
        on(pod, "sh -c 'touch")
    eventually(lambda: "kv recover" in store.kv("status", pod="kv-0"), "the advice to recover")
    command = re.search("to apply this plan: (.*)", store.kv("recover", pod="kv-0"))[1]
    steps = json.loads(store.shell(f"{command} -o json", pod="kv-0"))["advice"]
    assert [step["nodes"] for step in steps] == [["kv-1"], ["kv-2"]], steps
    eventually(lambda: "controller: kv-0" in store.kv("status", pod="kv-0"), "the controller")
    for step in steps:
        rejoin = step["commands"][0]
        assert "moved the data" in store.shell(f"{rejoin['run']} 2>&1", pod=rejoin["machine"])
        on(rejoin["machine"], "rm")
    store.check()


def zone_outage(store):
    """Zones are turned on in a running cluster. Then the zone with two of the four nodes loses its power."""
    store.without_outage(lambda: store.scale(4), 4)
    store.replacing_all_pods("--set availabilityZones=true", 4)
    zones = {machine.name: f"{machine.zone}/{machine.name}" for machine in store.lab.machines}
    expected = {name: zones[pod["spec"]["nodeName"]] for name, pod in store.pods().items()}
    assert {node["name"]: node["zone"] for node in store.members()} == expected
    victims = {name for name, zone in expected.items() if zone.startswith("a/")}
    assert len(victims) == 2, expected
    eventually(lambda: sum(n["replicas"] for n in store.members() if n["name"] in victims) == 64, "the rebalance")
    store.check(4)
    machines = [machine for machine in store.lab.machines if machine.zone == "a"]
    with store.load:
        store.await_writes()
        for machine in machines:
            machine.cut_power()
        eventually(lambda: not victims & set(store.ready()), "Kubernetes noticing the outage")
        store.await_writes()
    store.check_data()
    survivor = min(expected.keys() - victims)
    batch = " ".join(f"kv put zone/{number} 1 &&" for number in range(20))
    store.shell(f"{batch} true", pod=survivor)
    for machine in machines:
        machine.start()
    store.lab.await_machines()
    store.check(4)
    store.without_outage(lambda: store.scale(3), 3)


def _back_up(store, name):
    store.run(f"kubectl create job {name} --from cronjob/kv-backup")
    store.run(f"kubectl wait --for condition=complete --timeout 5m job/{name}")


def stuck_backup(store):
    """A Job that cannot start ends, so that the next one may run."""
    store.upgrade("--set backup.claim=misspelled --set backup.timeoutMinutes=1")
    store.run("kubectl create job kv-backup-stuck --from cronjob/kv-backup")
    store.run("kubectl wait --for condition=failed --timeout 5m job/kv-backup-stuck")


def disaster(store):
    """All volumes are lost. No empty cluster appears until an administrator creates one to restore a backup."""
    store.api.call("POST", "persistentvolumeclaims", CLAIM)
    store.upgrade("--set backup.claim=kv-backups --set backup.timeoutMinutes=10")
    backups = store.lab.volume("kv-backups")
    store.run(f"touch -d '20 days ago' {backups}/kv-backup-1-old.kvsnap {backups}/other.kvsnap")
    _back_up(store, "kv-backup-now")
    snapshot, other = sorted(path.name for path in backups.glob("*.kvsnap"))
    assert snapshot.startswith("kv-backup-now-") and other == "other.kvsnap"
    assert snapshot in store.run("kubectl logs job/kv-backup-now -c prune")

    store.lose_volumes(*store.pods())
    # A heartbeat from a pod that is still stopping would tell the empty ones that the cluster has survived.
    with store.holding(*store.pods()):
        store.delete_pods()
    store.run("kubectl wait --for jsonpath='{.status.containerStatuses[0].started}'=true --timeout 5m pod/kv-0")
    refusal = store.kv("status", "--wait", "20", pod="kv-0", fails=True)
    assert "allow_bootstrap is false" in refusal and store.ready() == [], refusal
    for token in store.revoked:
        assert "token" in store.kv("bootstrap", pod="kv-0", token=token, fails=True)

    store.kv("bootstrap", "--wait", "5m", pod="kv-0")
    store.run("kubectl rollout status statefulset/kv")
    store.identity = store.status()["cluster_id"]
    store.run(
        f"helm get values kv -o yaml | helm template kv {CHART} -n apps -f - -s templates/restore.yaml"
        f" --set restore.file={snapshot} | kubectl create -f -"
    )
    store.run("kubectl wait --for condition=complete --timeout 5m job/kv-restore")
    store.check()
