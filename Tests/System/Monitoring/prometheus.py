"""A real Prometheus that runs copies of the example configuration and the rules."""

import json
import math
import pathlib
import re
import signal
import urllib.error
import urllib.parse
import urllib.request

from files import DIRECTORY, RULES
from harness.ports import free_address, host_port
from harness.processes import Server

JOB = "staging/kv"
"""Not the rules' own job name, so that a selector which misses the replacement finds nothing."""
WINDOW = "20s"
"""For rates. It is short, so that an alert about a slow machine's failed requests clears within a test's patience."""


def substitute(text, replacements):
    for pattern, replacement in replacements.items():
        text, count = re.subn(pattern, replacement, text)
        assert count, f"nothing matches {pattern}"
    return text


class Prometheus:
    """Scrapes the TLS ports `targets`, and keeps its files in `directory`."""

    def __init__(self, directory, targets, ca, token):
        self.directory, self.ca, self.address = pathlib.Path(directory), ca, host_port(free_address())
        (self.directory / "kv.token").write_text(token)
        changes = {'job="kv"': f'job="{JOB}"', r"for: \d+m": "for: 1s", r"\[5m\]": f"[{WINDOW}]"}
        (self.directory / "alerts.yml").write_text(substitute(RULES, changes))
        self._configure(targets)
        command = ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data"]
        self.server = Server("prometheus", [*command, f"--web.listen-address={self.address}"], f"{directory}/log")

    def __enter__(self):
        self.server.start()
        return self

    def __exit__(self, *_):
        self.server.kill()

    def _configure(self, targets):
        changes = {
            r"_interval: \w+": "_interval: 1s",
            "job_name: kv": f"job_name: {JOB}",
            "# (scheme|tls_config|authorization):": r"\1:",
            "/etc/prometheus/kv-ca.crt": self.ca,
            "/etc/prometheus/kv.token": "kv.token",
            "targets: .*": f"targets: {json.dumps([host_port(target) for target in targets])}",
        }
        example = (DIRECTORY / "prometheus.yml").read_text()
        (self.directory / "prometheus.yml").write_text(substitute(example, changes))

    def scrape_only(self, targets):
        self._configure(targets)
        self.server.process.send_signal(signal.SIGHUP)

    def get(self, path, **parameters):
        # The harness's client would use the cluster's TLS settings, and urllib's default one the environment's proxy.
        client = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        url = f"http://{self.address}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
        try:
            with client.open(url, timeout=30) as response:
                return json.load(response)["data"]
        except urllib.error.HTTPError as error:
            raise OSError(f"{path} {parameters}: {error.read().decode()}") from None

    def query(self, expression):
        """The labels and values of the result's finite samples. Grafana's variables are filled in."""
        expression = expression.replace("$job", JOB).replace("$__rate_interval", "5m")
        samples = (
            (found["metric"], float(found["value"][1])) for found in self.get("query", query=expression)["result"]
        )
        return [(labels, value) for labels, value in samples if math.isfinite(value)]

    def rules(self):
        return [rule for group in self.get("rules")["groups"] for rule in group["rules"]]
