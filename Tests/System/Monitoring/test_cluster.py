"""The rules and the dashboard against a real Prometheus that scrapes a loaded cluster with TLS and mixed backends.

Every check polls, because a slow machine can miss a scrape or hold an election at any time."""

import contextlib
import itertools
import os
import re
import tempfile
import threading
import unittest

from files import ALERTS, DASHBOARD, EXPRESSIONS, dashboard_queries, selectors
from harness import resp
from harness.cluster import Cluster
from harness.configuration import CONTROLLER
from harness.embedded import EmbeddedCluster
from harness.http import SECURITY, get_json
from harness.ports import free_address, host_port
from harness.program import executable
from harness.waiting import await_none, problem_of
from prometheus import JOB, Prometheus

BACKENDS = {"worker1": "file", "worker2": "sqlite", "worker3": "lmdb"}
PATIENCE = 180


@contextlib.contextmanager
def traffic(ports, redis):
    """Light HTTP and Redis traffic. Failed requests are ignored: the tests need only some to succeed."""
    stopping = threading.Event()

    def run():
        for number, port in enumerate(itertools.cycle(ports)):
            with contextlib.suppress(OSError):
                get_json(port, f"/kv/key-{number}", 30, "PUT", {"value": "text"})
                get_json(port, f"/kv/key-{number // 2}", 30)
            with contextlib.suppress(OSError), resp.Connection(redis, 30, SECURITY.context) as connection:
                connection.call("AUTH", SECURITY.headers["Authorization"].removeprefix("Bearer "))
                connection.call("INCR", "counter")
            if stopping.wait(0.1):
                return

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    try:
        yield
    finally:
        stopping.set()
        thread.join()


class MonitoredCluster:
    """The tests for both kinds of controller. A subclass provides `create`, which returns the cluster and its control
    ports by server name, and `choose_victim`."""

    @classmethod
    def setUpClass(cls):
        directory = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="kv-monitoring-"))
        security, redis = f"{directory}/security", free_address()
        cls.cluster, cls.control = cls.create(
            directory,
            BACKENDS | {CONTROLLER: "lmdb"},
            {"partitions": 4, "security_folder": security, "replace_after_ms": 600_000},
            {"redis": [{"listen": host_port(redis), "database": "redis", "timeout_ms": 60_000}]},
        )
        cls.cluster.command("security", "init")
        token = cls.cluster.command("security", "add", "prometheus", "--permissions", "metrics").strip()
        SECURITY.use(security)
        cls.ports = [*(cls.cluster.http[name] for name in BACKENDS), *cls.control.values()]
        os.mkdir(f"{directory}/prometheus")
        cls.prometheus = Prometheus(f"{directory}/prometheus", cls.ports, f"{security}/ca.crt", token)
        cls.enterClassContext(cls.prometheus)
        cls.enterClassContext(cls.cluster)
        cls.enterClassContext(traffic(cls.ports, redis))

    def await_no(self, find_problem):
        """Fails with the last problem, unless `find_problem` eventually returns nothing."""
        _, problem = await_none(lambda: problem_of(find_problem), 1, PATIENCE, lambda _: self.prometheus.server.check())
        self.assertFalse(problem)

    def await_alerts(self, *expected):
        """Waits until exactly these alerts fire and none is pending. Each is a name and a node, if it has one."""

        def find_difference():
            rules = self.prometheus.rules()
            if [rule["name"] for rule in rules if rule["health"] == "ok"] != ALERTS:
                return f"some rules were not evaluated: {[rule.get('lastError') for rule in rules]}"
            found = [
                (rule["name"], alert["labels"].get("node"), alert["labels"].get("job"), alert["state"])
                for rule in rules
                for alert in rule["alerts"]
            ]
            return set(found) != {(*alert, JOB, "firing") for alert in expected} and f"the alerts are {found}"

        self.await_no(find_difference)

    def await_scrapes(self):
        """Waits for enough samples that rates exist, and that the rules have been evaluated with them."""
        scraped = 'sum_over_time(up{job="$job"}[10m]) >= 4 and up == 1'
        self.await_no(lambda: len(self.prometheus.query(scraped)) != len(self.ports) and self.prometheus.get("targets"))

    def test_both_kinds_of_traffic_are_served(self):
        """Without traffic, most queries would still return zeros."""
        served = ['kv_http_requests_total{route="kv", status="2xx"} > 0', "kv_redis_batches_total > 0"]
        self.await_no(lambda: [query for query in served if not self.prometheus.query(query)])

    def test_every_dashboard_query_returns_data(self):
        queries = list(dashboard_queries())
        self.await_scrapes()
        self.await_no(lambda: [f"{title}: {query}" for _, title, query in queries if not self.prometheus.query(query)])

    def test_every_comparison_shows_every_backend(self):
        def backends(query):
            return {labels.get("backend_name") for labels, _ in self.prometheus.query(query)}

        queries = [query for row, _, query in dashboard_queries() if row == "Backend comparison"]
        self.assertTrue(queries)
        self.await_no(lambda: [query for query in queries if backends(query) != set(BACKENDS.values())])

    def test_job_variable_offers_the_job(self):
        (variable,) = (variable for variable in DASHBOARD["templating"]["list"] if variable["type"] == "query")
        metric, label = re.fullmatch(r"label_values\((.+), (\w+)\)", variable["query"]).groups()
        self.await_no(lambda: self.prometheus.get(f"label/{label}/values", **{"match[]": metric}) != [JOB])

    def test_every_metric_exists(self):
        """A query can return data although one of its operands is misspelled."""
        expressions = [*EXPRESSIONS, *(query for _, _, query in dashboard_queries())]
        names = {name for name, _ in selectors("\n".join(expressions))} - {"ALERTS"}
        self.await_no(lambda: names - set(self.prometheus.get("label/__name__/values")))

    def test_requests_through_control_ports_are_counted_once(self):
        def instances(routes):
            found = self.prometheus.query(f'kv_http_requests_total{{route=~"{routes}"}}')
            return {labels["instance"] for labels, _ in found}

        control = set(map(host_port, self.control.values()))
        self.await_no(lambda: instances("forwarded") != control)
        self.assertEqual(instances("kv|keys|batch|txn") & control, set())

    def test_a_healthy_cluster_raises_no_alert(self):
        self.await_scrapes()
        self.await_alerts()

    def test_stopping_a_node_raises_one_alert_with_or_without_its_targets(self):
        self.await_scrapes()
        victim = self.choose_victim()
        self.addCleanup(self.cluster.start)
        self.cluster.servers[victim].kill()
        # With its real delay, the second alert would follow 25 minutes later.
        self.await_alerts(("KVNodeDown", victim), ("KVUnderReplicated", None))

        # Kubernetes removes the targets of a deleted pod.
        gone = (self.cluster.http[victim], self.control.get(victim))
        self.addCleanup(self.prometheus.scrape_only, self.ports)
        self.prometheus.scrape_only([port for port in self.ports if port not in gone])
        self.await_alerts(("KVNodeMissing", None), ("KVUnderReplicated", None))


class SeparateControllerTests(MonitoredCluster, unittest.TestCase):
    @staticmethod
    def create(directory, backends, settings, listener):
        cluster = Cluster(
            executable(), directory, 3, backends, settings, lambda name: listener if name == "worker1" else {}
        )
        return cluster, {CONTROLLER: cluster.http[CONTROLLER]}

    def choose_victim(self):
        return "worker2"


class EmbeddedControllerTests(MonitoredCluster, unittest.TestCase):
    @staticmethod
    def create(directory, backends, settings, listener):
        cluster = EmbeddedCluster(executable(), directory, 3, backends, settings)
        cluster.edit(lambda content: content["nodes"][0].update(listener))
        return cluster, cluster.control

    def choose_victim(self):
        """The active controller's node, so that the cluster's metrics move to another target."""
        return self.cluster.await_active()
