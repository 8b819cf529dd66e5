"""What can be checked without a cluster. `lifecycle` installs the chart."""

import hashlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import time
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
    "jobs": {"podLabels": {"team": "storage"}, "podAnnotations": {"mesh": "off"}, "resources": {"limits": {"cpu": 1}}},
}
VARIANTS = [{}, EVERYTHING, EVERYTHING | {"security": {"enabled": False}}, {"replicas": 1}]
RENDERED = {"security": {"generate": False}}


def helm(*arguments, values=None):
    command = [tools.find("helm"), *arguments, "--values", "-"]
    return subprocess.run(command, input=json.dumps(values or {}), capture_output=True, text=True)


def pod_of(resource):
    spec = resource.get("spec", {})
    spec = spec.get("jobTemplate", {}).get("spec", spec)
    spec = spec.get("template", {}).get("spec", spec)
    return spec if "containers" in spec else None


@unittest.skipUnless(tools.find("helm"), "install helm")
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
        self.assertEqual(jobs(RENDERED | {"firstInstall": True}), ["kv-bootstrap-1"])
        self.assertEqual(jobs(RENDERED | {"firstInstall": False}), ["kv-scale"])

    def test_only_the_scaling_guard_needs_permissions_outside_the_namespace(self):
        api = ("--api-versions", "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy")
        guarded, plain = self.render({}, *api), self.render({"guardScaling": False}, *api)
        self.assertEqual(plain.keys(), self.render({}).keys())
        self.assertEqual(
            guarded.keys() - plain.keys(),
            {(f"ValidatingAdmissionPolicy{suffix}", "kv.apps.kvstore") for suffix in ("", "Binding")},
        )

    def test_only_zones_need_a_cluster_role(self):
        added = self.render({"availabilityZones": True}).keys() - self.render({}).keys()
        self.assertEqual({kind for kind, _ in added}, {"ServiceAccount", "ClusterRole", "ClusterRoleBinding"})

    def test_the_values_of_jobs_reach_all_their_pods(self):
        for (kind, name), resource in self.render(EVERYTHING).items():
            if kind == "StatefulSet" or not (pod := pod_of(resource)):
                continue
            job = resource["spec"].get("jobTemplate", resource)
            metadata = job["spec"].get("template", resource)["metadata"]
            self.assertLessEqual(
                {"team": "storage", "app.kubernetes.io/instance": "kv"}.items(), metadata["labels"].items()
            )
            self.assertEqual(metadata["annotations"]["mesh"], "off", name)
            for container in pod["containers"] + pod.get("initContainers", []):
                self.assertEqual(container["resources"]["limits"], {"cpu": 1, "memory": "1Gi"}, name)

    def test_values_replace_the_fields_that_the_chart_sets(self):
        values = {"podSecurityContext": {"fsGroupChangePolicy": "Always"}, "podAnnotations": {"kvstore/config": "0"}}
        text = helm("template", "kv", tools.CHART, "-s", "templates/statefulset.yaml", values=values).stdout
        self.assertEqual(
            [text.count(word) for word in ("fsGroupChangePolicy", '"Always"', "kvstore/config")], [1, 1, 1]
        )

    def parent(self, *aliases):
        directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(tools.CHART, directory / "charts/kvstore")
        dependencies = [{"name": "kvstore", "version": "*"} | ({"alias": name} if name else {}) for name in aliases]
        chart = {"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": dependencies}
        (directory / "Chart.yaml").write_text(json.dumps(chart))
        return directory

    def test_stores_in_one_release_select_only_their_own_pods(self):
        values = {"orders": {"nameOverride": "orders"}, "sessions": {"nameOverride": "sessions"}}
        resources = self.render(values, chart=self.parent("orders", "sessions", None))
        names = ("orders", "sessions", "kv")
        labels = {name: resources["StatefulSet", name]["spec"]["template"]["metadata"]["labels"] for name in names}
        for name in names:
            selectors = [resources["Service", service]["spec"]["selector"] for service in (name, f"{name}-nodes")]
            selectors += [
                resources[kind, name]["spec"]["selector"]["matchLabels"]
                for kind in ("StatefulSet", "PodDisruptionBudget")
            ]
            for selector in selectors:
                self.assertEqual([other for other in names if selector.items() <= labels[other].items()], [name])

    def test_a_rendered_store_keeps_the_selector_of_the_released_chart(self):
        released = {
            f"app.kubernetes.io/{key}": value
            for key, value in (("name", "kvstore"), ("instance", "kv"), ("component", "node"))
        }
        values = RENDERED | {"firstInstall": False, "nameOverride": "orders"}
        aliased = self.parent("orders")
        for resources in (
            self.render(values),
            self.render({"kvstore": values}, chart=self.parent(None)),
            self.render({"orders": values}, chart=aliased),
            self.render({"orders": {"nameOverride": "orders"}}, chart=aliased),
            self.render({"orders": {"nameOverride": "orders"}}, "--is-upgrade", chart=aliased),
        ):
            self.assertEqual(resources["StatefulSet", "orders"]["spec"]["selector"]["matchLabels"], released)
            self.assertEqual(
                resources["Service", "orders-nodes"]["spec"]["selector"], released | {"kvstore/name": "orders"}
            )

    def test_a_rendering_does_not_guess_the_selectors_of_several_stores(self):
        names = ("orders", "sessions")
        parent = self.parent(*names)
        for given, options in ((RENDERED, ()), ({"security": {"enabled": False}}, ()), ({}, ("--is-upgrade",))):
            for unset, other in (names, names[::-1]):
                values = {name: given | {"nameOverride": f"kv-{name}"} for name in names}
                values[other]["ownSelector"] = False
                error = helm("template", "kv", parent, *options, values=values).stderr
                self.assertIn(f"Set ownSelector for the subchart {unset}:", error)
        self.assertIn("Give each its own nameOverride", helm("template", "kv", parent).stderr)

    def test_a_new_store_never_takes_the_selector_of_an_existing_one(self):
        names = ("orders", "sessions")
        parent, existing = self.parent(*names), RENDERED | {"firstInstall": False, "ownSelector": False}
        for old, new, given in (
            (*names, {}),
            (*names, existing | {"firstInstall": True}),
            (*names[::-1], existing | {"firstInstall": True}),
        ):
            values = {old: existing | {"nameOverride": old}, new: given | {"nameOverride": new}}
            self.assertIn(f"true for the new subchart {new},", helm("template", "kv", parent, values=values).stderr)

    def test_rendered_stores_that_share_a_selector_have_separate_services(self):
        names = ("orders", "sessions")
        values = {
            name: RENDERED | {"nameOverride": name, "ownSelector": own}
            for name, own in zip(names, (False, "services"), strict=True)
        }
        resources = self.render(values, chart=self.parent(*names))
        sets = {name: resources["StatefulSet", name]["spec"] for name in names}
        for name in names:
            self.assertEqual(sets[name]["selector"]["matchLabels"]["app.kubernetes.io/component"], "node")
            selector = resources["Service", name]["spec"]["selector"].items()
            self.assertEqual(
                [n for n in names if selector <= sets[n]["template"]["metadata"]["labels"].items()], [name]
            )

    def test_a_rendering_without_hooks_has_all_secrets(self):
        secrets = {name for kind, name in self.render({}, "--no-hooks") if kind == "Secret"}
        self.assertEqual(secrets, {"kv-ca", "kv-nodes", "kv-admin", "kv-metrics"})

    def test_the_monitoring_files_are_copies(self):
        """Flux omits symbolic links."""
        for name in ("alerts.yml", "dashboard.json"):
            copy, original = tools.CHART / "files" / name, pathlib.Path(ROOT, "configs/monitoring", name)
            self.assertFalse(copy.is_symlink())
            self.assertTrue(copy.read_text() == original.read_text(), f"run: cp {original} {copy}")

    @unittest.skipUnless(shutil.which("promtool"), "install promtool")
    def test_an_alert_fires_unless_a_backup_is_known_to_be_recent(self):
        created, succeeded = (
            f'kube_cronjob_{name}{{namespace="apps", cronjob="kv-backup"}}'
            for name in ("created", "status_last_successful_time")
        )
        firing = 'count(ALERTS{alertname="KVBackupOverdue", alertstate="firing", namespace="apps"}) or vector(0)'
        cases = [
            ({}, 1),
            ({created: 0}, 1),
            ({created: 0, succeeded: 60}, 1),
            ({created: 0, succeeded: 86_400}, 0),
            ({created: 86_400}, 0),
        ]
        tests = [
            {
                "interval": "1m",
                "input_series": [{"series": name, "values": f"{value}+0x2000"} for name, value in series.items()],
                "promql_expr_test": [
                    {"expr": firing, "eval_time": "31h", "exp_samples": [{"labels": "{}", "value": count}]}
                ],
            }
            for series, count in cases
        ]
        rules = self.render(EVERYTHING)["PrometheusRule", "kv"]["spec"]
        rules["groups"][0]["rules"] = rules["groups"][0]["rules"][-1:]
        with tempfile.TemporaryDirectory() as directory:
            pathlib.Path(directory, "rules.yml").write_text(json.dumps(rules))
            pathlib.Path(directory, "test.yml").write_text(json.dumps({"rule_files": ["rules.yml"], "tests": tests}))
            processes.output(["promtool", "test", "rules", f"{directory}/test.yml"])

    def test_mistakes_in_values_are_named(self):
        mistakes = {
            "replica": {"replica": 5},
            "replicas": {"replicas": 0},
            "type": {"backend": {"type": "memory"}},
            "allow_bootstrap": {"cluster": {"allow_bootstrap": True}},
            "port": {"redis": [{"port": 8000}]},
            "nameOverride": {"nameOverride": "my.store"},
            "backup.claim": {"restore": {"file": "monday.kvsnap"}},
            "port 6379 twice": {"redis": [{"port": 6379}, {"port": 6379, "database": "jobs"}]},
            "security.generate": {"firstInstall": False},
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
        *installed, _ = resources["PrometheusRule", "kv"]["spec"]["groups"][0]["rules"]
        for rule, original in zip(installed, yaml.safe_load(rules)["groups"][0]["rules"], strict=True):
            original["labels"]["namespace"] = "apps"
            if "kv security" in original["annotations"]["description"] and "Expiring" in rule["alert"]:
                self.assertNotIn("kv security", rule["annotations"]["description"])
                original["annotations"]["description"] = rule["annotations"]["description"]
            self.assertEqual(rule, original)
        for endpoint in resources["PodMonitor", "kv"]["spec"]["podMetricsEndpoints"]:
            self.assertEqual(endpoint["relabelings"][0]["replacement"], "apps/kv")


class Scripts(unittest.TestCase):
    """The pods' shell scripts, with their directories moved into a temporary one."""

    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in ("bin", "secrets", "tokens", "security", "backups", "data", "etc/kv", "proc/net", "tmp"):
            (self.directory / name).mkdir(parents=True)
        for name in ("ca.crt", "kv-0.crt", "kv-0.key"):
            (self.directory / "secrets" / name).touch()

    def run_script(self, name, *arguments):
        paths = r"/(secrets/|tokens/|security\n|data/|etc/kv/|proc/net/|tmp/)"
        text = re.sub(paths, lambda path: f"{self.directory}{path[0]}", (tools.CHART / "files" / name).read_text())
        environment = {"PATH": f"{self.directory}/bin:{os.environ['PATH']}", "KV_NODE_NAME": "kv-0"}
        command = ["sh", "-c", text, "sh", *arguments]
        return subprocess.run(
            command, cwd=self.directory / "backups", env=environment, check=True, capture_output=True, text=True
        )

    def token_file(self, *tokens, is_narrow=True):
        scopes = {"admin": {"rights": "admin"}, "ops": {"rights": "admin"}, "app": {"rights": "write"}}
        scopes["metrics"] = {"rights": "read", "prefix": "\0metrics"} if is_narrow else {"rights": "read"}
        names = [token.split(".")[0] for token in tokens]
        hashes = [hashlib.sha256(token.encode()).hexdigest() for token in tokens]
        return {"tokens": [{"name": n, **scopes[n], "sha256": h} for n, h in zip(names, hashes, strict=True)]}

    def start_pod(self, first, admin, metrics, indent=None, is_narrow=True):
        """Returns the token file that the node gets. `None` stands for a missing Secret."""
        stored = self.token_file(*first, is_narrow=is_narrow)
        (self.directory / "secrets/tokens.json").write_text(json.dumps(stored, indent=indent))
        for role, token in (("admin", admin), ("metrics", metrics)):
            (self.directory / "tokens" / role).unlink(missing_ok=True)
            if token is not None:
                (self.directory / "tokens" / role).write_text(token)
        self.run_script("credentials.sh")
        return json.loads((self.directory / "security/tokens.json").read_text())

    def test_a_pod_knows_the_current_tokens_and_those_added_to_the_file(self):
        first = ("admin.1", "app.1", "metrics.1")
        cases = [
            ("admin.1", "metrics.1", first),
            ("admin.2\n", "metrics.2", ("admin.2", "app.1", "metrics.2")),
            ('a"/&.2', "no token", ("admin.2", "app.1", "metrics.2")),
            ("ops.2", "metrics.1", ("ops.2", "app.1", "metrics.1")),
            (None, "", ("ops.2", "app.1", "metrics.1")),
        ]
        for indent in (None, 2):
            for admin, metrics, expected in cases:
                self.assertEqual(self.start_pod(first, admin, metrics, indent), self.token_file(*expected))

    def test_a_pod_narrows_a_metrics_token_that_may_read_keys(self):
        first = ("admin.1", "app.1", "metrics.1")
        for metrics in ("metrics.1", None):
            self.assertEqual(self.start_pod(first, "admin.1", metrics, is_narrow=False), self.token_file(*first))
        self.assertEqual(self.start_pod(first, "admin.1", "admin.1"), self.token_file(*first))

    def test_a_pod_with_an_empty_volume_never_falls_back_to_the_first_token(self):
        for admin in (None, "", "no token"):
            with self.assertRaises(subprocess.CalledProcessError) as raised:
                self.start_pod(("admin.1", "metrics.1"), admin, "metrics.1")
            self.assertIn("The Secret kv-admin has no valid token", raised.exception.stderr)
        self.assertEqual(self.start_pod(("admin.1",), "admin.2", None), self.token_file("admin.2"))

    def test_a_pod_starts_when_it_cannot_save_a_hash_and_forgets_the_older_one(self):
        self.start_pod(("admin.1",), "admin.1", None)
        (self.directory / "data/admin-token-hash.new").symlink_to("/dev/full")
        self.assertEqual(self.start_pod(("admin.1",), "admin.2", None), self.token_file("admin.2"))
        with self.assertRaises(subprocess.CalledProcessError):
            self.start_pod(("admin.1",), None, None)

    def test_a_node_listens_on_ipv4_if_the_kernel_has_no_ipv6(self):
        (self.directory / "bin/kv").write_text('#!/bin/sh\ncat "$3"\n')
        (self.directory / "bin/kv").chmod(0o755)
        (self.directory / "etc/kv/cluster.json").write_text('{"listen": "[::]:8001"}')
        self.assertEqual(self.run_script("node.sh").stdout, '{"listen": "0.0.0.0:8001"}')
        (self.directory / "proc/net/if_inet6").touch()
        self.assertEqual(self.run_script("node.sh").stdout, '{"listen": "[::]:8001"}')

    def test_pruning_keeps_the_newest_intact_snapshot(self):
        """The stand-in for `kv snapshot inspect` accepts any file that is not empty."""
        (self.directory / "bin/kv").write_text('#!/bin/sh\ntest -s "$3"\n')
        (self.directory / "bin/kv").chmod(0o755)
        backups = self.directory / "backups"

        def prune(files):
            for name, (days, content) in files.items():
                (backups / name).write_text(content)
                os.utime(backups / name, (time.time() - days * 86_400,) * 2)
            self.run_script("prune.sh", "kv-backup", str(14 * 1440))
            return {path.name for path in backups.iterdir()}

        corrupt = {"kv-backup-1.kvsnap": (20, ""), "kv-backup-2.kvsnap.partial": (20, "x"), "other.kvsnap": (90, "x")}
        self.assertEqual(prune(corrupt), corrupt.keys())
        old = {"kv-backup-3.kvsnap": (30, "x"), "kv-backup-4.kvsnap": (40, "x"), "kv-backup-5.kvsnap": (1, "")}
        self.assertEqual(prune(old), {"kv-backup-3.kvsnap", "kv-backup-5.kvsnap", "other.kvsnap"})
        self.assertEqual(
            prune({"kv-backup-6.kvsnap": (0, "x")}), {"kv-backup-5.kvsnap", "kv-backup-6.kvsnap", "other.kvsnap"}
        )
