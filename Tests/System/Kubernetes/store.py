"""The release `kv` in a lab: the commands of docs/kubernetes.md, and the checks that its data is whole."""

import base64
import contextlib
import json
import pathlib
import re
import shlex

import load
from harness.http import SECURITY, get_json
from harness.program import ROOT, say
from harness.waiting import eventually, problem_of
from mirror import Mirror

CHART = "docker/helm/kvstore"
FILL = 20_000
MANUAL = pathlib.Path(ROOT, "docs/kubernetes.md").read_text()
NODES = "app.kubernetes.io/instance=kv,app.kubernetes.io/component=node"
POLICIES = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic"


def from_manual(start):
    """The command that begins like this, with its continuation lines."""
    return re.search(rf"^{re.escape(start)}.*(\n    .*)*", MANUAL, re.MULTILINE)[0]


class Store:
    def __init__(self, lab):
        self.lab, self.api, self.run, self.load = lab, lab.api, lab.api.run, load.Load()
        self.token, self.identity, self.revoked = None, None, []

    def upgrade(self, options, fails=False):
        return self.run(f"helm upgrade kv {CHART} --reset-then-reuse-values --wait --timeout 10m {options}", fails)

    def revision(self):
        return json.loads(self.run("helm history kv -o json"))[-1]["revision"]

    def secret(self, name):
        data = self.api.call("GET", f"secrets/{name}")["data"]
        return {key: base64.b64decode(text).decode() for key, text in data.items()}

    def read_credentials(self):
        secret = self.secret("kv-admin")
        self.token = secret["token"]
        (self.lab.directory / "ca.crt").write_text(secret["ca.crt"])
        (self.lab.directory / "admin.token").write_text(self.token)
        SECURITY.use(self.lab.directory)

    def shell(self, line, pod="kv-1", token=None, fails=False):
        """Runs a command line that has the manual's function `kv`."""
        function = from_manual("kv()").replace("kv-0", pod)
        return self.run(f"KV_TOKEN={token or self.token}\n{function}\n{line}", fails)

    def kv(self, *arguments, **options):
        return self.shell(f"kv {shlex.join(arguments)}", **options)

    def status(self, wait=300):
        return json.loads(self.kv("status", "--wait", str(wait), "-o", "json"))

    def members(self):
        return json.loads(self.kv("nodes", "-o", "json"))["nodes"]

    def pods(self):
        """The node pods that the API server knows, by name."""
        pods = self.api.items(f"pods?labelSelector={NODES.replace('=', '%3D')}")
        return {pod["metadata"]["name"]: pod for pod in pods}

    def uids(self):
        return {name: pod["metadata"]["uid"] for name, pod in self.pods().items()}

    def ready(self):
        return sorted(
            name
            for name, pod in self.pods().items()
            if not pod["metadata"].get("deletionTimestamp")
            and any(c["type"] == "Ready" and c["status"] == "True" for c in pod["status"].get("conditions", []))
        )

    def delete_pods(self):
        """kubectl's own wait can hang when a new pod takes the name of a deleted one."""
        before = set(self.uids().values())
        self.run(f"kubectl delete pods -l {NODES} --wait=false")
        eventually(lambda: not before & set(self.uids().values()), "the pods' deletion")

    def lose_volumes(self, *pods):
        """Each gets an empty volume when it is replaced."""
        self.run(f"kubectl delete pvc --wait=false {' '.join(f'data-{pod}' for pod in pods)}")

    @contextlib.contextmanager
    def holding(self, *pods):
        """Meanwhile, no machine takes a new pod with one of these names."""
        rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods/binding"]}
        check = {"expression": f"!(request.name in {list(pods)})", "message": "held"}
        policy = {"matchConstraints": {"resourceRules": [rule]}, "validations": [check]}
        self.api.call("POST", f"{POLICIES}ies", {"metadata": {"name": "hold"}, "spec": policy})
        binding = {"policyName": "hold", "validationActions": ["Deny"]}
        self.api.call("POST", f"{POLICIES}ybindings", {"metadata": {"name": "hold"}, "spec": binding})
        path, trial = f"pods/{pods[0]}/binding?dryRun=All", {"metadata": {"name": pods[0]}, "target": {"name": "any"}}
        eventually(lambda: "held" in str(problem_of(lambda: self.api.call("POST", path, trial))), "the policy")
        yield
        for kind in ("ybindings", "ies"):
            self.api.call("DELETE", f"{POLICIES}{kind}/hold")

    def check(self, count=3):
        """The same cluster is healthy, and has every acknowledged write."""
        names = [f"kv-{n}" for n in range(count)]
        eventually(lambda: self.ready() == sorted(self.pods()) == names, lambda: f"only {self.ready()} are ready", 300)
        eventually(lambda: not any(node.get("removing") for node in self.members()), "the removal of stopped nodes")
        health = self.status()
        assert (health["cluster_id"], health["nodes"]["total"]) == (self.identity, count), health
        self.check_data()
        return health

    def check_data(self):
        eventually(lambda: not problem_of(lambda: not get_json((load.SERVICE, 8000), "/readyz")), "the Service")
        assert self.load.lost() == [], f"lost: {self.load.lost()}"
        assert load.stored("fill/") == {f"fill/{n}": load.VALUE for n in range(FILL)}

    def await_writes(self):
        keys, items = len(self.load.keys), len(self.load.items)
        eventually(lambda: len(self.load.keys) > keys + 50 and len(self.load.items) > items + 10, "writes")

    def has_finished_moves(self):
        """Between two rounds of a rebalance, no partition may be moving or queued, but the task is still listed."""
        moves = json.loads(self.kv("moves", "-o", "json"))
        return not (moves["work"] or moves["summary"]["moving"] or moves["summary"]["waiting"])

    def without_outage(self, change, count=3):
        before = len(self.load.keys), len(self.load.items)
        with Mirror(self.load, self.token, self.lab.directory / "ca.crt") as mirror, self.load:
            change()
            eventually(self.has_finished_moves, "the end of the moves", 300)
            self.status()
        errors = dict(self.load.errors)
        say(f"  {len(self.load.keys) - before[0]} puts, {len(self.load.items) - before[1]} pushes, errors: {errors}")
        say(f"  the watch was reset {mirror.resets - 1} times")
        assert len(self.load.keys) > before[0] and len(self.load.items) > before[1]
        assert not errors.keys() & {"no_quorum", "storage_failed", "unreachable"}, errors
        return self.check(count)

    def replacing_all_pods(self, options, count=3):
        before = self.uids()
        self.without_outage(lambda: self.upgrade(options), count)
        assert not set(before.values()) & set(self.uids().values())

    def scale(self, count):
        """New pods are ready a few seconds before the rebalance starts."""
        self.upgrade(f"--set replicas={count}")
        eventually(lambda: sum(node["replicas"] > 0 for node in self.members()) == count, "the start of the rebalance")
