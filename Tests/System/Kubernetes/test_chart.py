"""What can be checked without a cluster. `lifecycle` installs the chart."""

import json
import pathlib
import subprocess
import tempfile
import unittest

import tools
import yaml
from harness import processes
from harness.program import ROOT, executable

EVERYTHING = {
    "replicas": 5,
    "backend": {"type": "sqlite", "options": {"readers": 4}},
    "cluster": {"hosts": ["kv.example.com", "192.0.2.1"], "replication": {"replicas": 5}},
    "limits": {"memory_bytes": 2 << 30},
    "redis": [{"port": 6379}, {"port": 6380, "database": "jobs", "timeout_ms": 900}],
    "backup": {"claim": "backups"},
    "restore": {"file": "monday.kvsnap", "replace": True},
    "monitoring": {"prometheus": True, "dashboard": True, "labels": {"release": "metrics"}},
    "image": {"pullSecrets": ["registry"]},
    "podLabels": {"team": "storage"},
    "nodeSelector": {"disk": "ssd"},
}
VARIANTS = [{}, EVERYTHING, EVERYTHING | {"security": {"enabled": False}}, {"replicas": 1}]


def helm(*arguments, values=None):
    command = [tools.find("helm"), *arguments, "--values", "-"]
    return subprocess.run(command, input=json.dumps(values or {}), capture_output=True, text=True)


def pod_of(resource):
    spec = resource.get("spec", {})
    spec = spec.get("jobTemplate", {}).get("spec", spec)
    spec = spec.get("template", {}).get("spec", spec)
    return spec if "containers" in spec else None


@unittest.skipUnless(tools.find("helm"), "needs helm")
class Chart(unittest.TestCase):
    def render(self, values, *options, chart=tools.CHART):
        done = helm("template", "kv", chart, "--namespace", "apps", *options, values=values)
        self.assertEqual(done.returncode, 0, done.stderr)
        return {(item["kind"], item["metadata"]["name"]): item for item in yaml.safe_load_all(done.stdout) if item}

    def test_it_passes_lint(self):
        for values in VARIANTS:
            done = helm("lint", "--strict", tools.CHART, values=values)
            self.assertEqual(done.returncode, 0, done.stdout)

    def test_the_node_accepts_its_configuration(self):
        for values in VARIANTS:
            text = self.render(values)["ConfigMap", "kv"]["data"]["cluster.json"]
            with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
                file.write(text)
                file.flush()
                processes.output([executable(), "config", "check", file.name])
            configuration = json.loads(text)
            self.assertEqual(len(configuration["nodes"]), values.get("replicas", 3))
            self.assertIs(configuration["cluster"]["allow_bootstrap"], False)
            self.assertEqual("allow_insecure_network" in configuration["cluster"], "security" in values)

    def test_pods_are_confined_and_none_gets_the_key_of_the_ca(self):
        pods = [pod for pod in map(pod_of, self.render(EVERYTHING).values()) if pod]
        self.assertEqual(len(pods), 6)
        for pod in pods:
            self.assertNotIn("kv-ca", json.dumps(pod))
            self.assertIs(pod["automountServiceAccountToken"], False)
            self.assertIs(pod["securityContext"]["runAsNonRoot"], True)
            for container in pod["containers"] + pod.get("initContainers", []):
                self.assertIs(container["securityContext"]["readOnlyRootFilesystem"], True)

    def test_settings_restart_the_pods_but_scaling_does_not(self):
        def template(values):
            return self.render(values)["StatefulSet", "kv"]["spec"]["template"]

        self.assertEqual(template({}), template({"replicas": 5}))
        self.assertNotEqual(template({}), template({"log": {"level": "info"}}))

    def test_only_an_install_creates_a_cluster(self):
        def jobs(values, *options):
            return sorted(name for kind, name in self.render(values, *options) if kind == "Job")

        self.assertEqual(jobs({}), ["kv-bootstrap-1", "kv-scale"])
        self.assertEqual(jobs({}, "--is-upgrade"), ["kv-scale"])
        self.assertEqual(jobs({"firstInstall": True}), ["kv-bootstrap-1"])
        self.assertEqual(jobs({"firstInstall": False}), ["kv-scale"])

    def test_only_the_scaling_guard_needs_permissions_outside_the_namespace(self):
        api = ("--api-versions", "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy")
        guarded, plain = self.render({}, *api), self.render({"guardScaling": False}, *api)
        self.assertEqual(plain.keys(), self.render({}).keys())
        self.assertEqual(
            guarded.keys() - plain.keys(),
            {(f"ValidatingAdmissionPolicy{suffix}", "kv.apps.kvstore") for suffix in ("", "Binding")},
        )

    def test_mistakes_in_values_are_named(self):
        mistakes = {
            "replica": {"replica": 5},
            "replicas": {"replicas": 0},
            "type": {"backend": {"type": "memory"}},
            "allow_bootstrap": {"cluster": {"allow_bootstrap": True}},
            "port": {"redis": [{"port": 8000}]},
            "nameOverride": {"nameOverride": "my.store"},
            "backup.claim": {"restore": {"file": "monday.kvsnap"}},
        }
        for name, values in mistakes.items():
            done = helm("template", "kv", tools.CHART, values=values)
            self.assertNotEqual(done.returncode, 0, name)
            self.assertIn(name, done.stderr)

    def test_the_package_has_the_monitoring_files_and_the_published_image(self):
        version = subprocess.check_output([f"{ROOT}/Sources/Packaging/version", executable()], text=True).strip()
        with tempfile.TemporaryDirectory() as directory:
            command = [f"{ROOT}/Sources/Packaging/chart", "registry.example.com/team/store", directory]
            subprocess.run(command, env={"PATH": tools.PATH, "HOME": directory}, check=True, capture_output=True)
            resources = self.render(EVERYTHING, chart=f"{directory}/kvstore-{version}.tgz")
        image = pod_of(resources["StatefulSet", "kv"])["containers"][0]["image"]
        self.assertEqual(image, f"registry.example.com/team/store:{version}")
        files = pathlib.Path(ROOT, "configs/monitoring")
        self.assertEqual(
            resources["ConfigMap", "kv-dashboard"]["data"]["kvstore.json"], (files / "dashboard.json").read_text()
        )
        rules = (files / "alerts.yml").read_text().replace('job="kv"', 'job="apps/kv"')
        self.assertEqual(resources["PrometheusRule", "kv"]["spec"], yaml.safe_load(rules))
        for endpoint in resources["PodMonitor", "kv"]["spec"]["podMetricsEndpoints"]:
            self.assertEqual(endpoint["relabelings"][0]["replacement"], "apps/kv")
