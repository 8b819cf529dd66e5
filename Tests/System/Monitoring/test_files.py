"""Checks of configs/monitoring that need no cluster."""

import collections
import itertools
import subprocess
import unittest

from files import ALERTS, DASHBOARD, DIRECTORY, EXPRESSIONS, RULES, dashboard_queries, selectors


class RuleTests(unittest.TestCase):
    def promtool(self, *arguments):
        done = subprocess.run(["promtool", *arguments], cwd=DIRECTORY, capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_the_example_configuration_and_its_rules_are_valid(self):
        self.promtool("check", "config", "--lint-fatal", "prometheus.yml")

    def test_the_unit_tests_pass(self):
        self.promtool("test", "rules", "alerts.test.yml")

    def test_every_alert_has_a_unit_test(self):
        cases = (DIRECTORY / "alerts.test.yml").read_text()
        self.assertEqual([name for name in ALERTS if f'alertname="{name}"' not in cases], [])

    def test_every_alert_has_a_severity_and_advice(self):
        for rule in RULES.split("- alert: ")[1:]:
            self.assertRegex(rule, r"(?s)severity: (critical|warning)\b.*summary: .*description: ")

    def test_one_replacement_changes_the_job_of_every_selector(self):
        self.assertEqual(len(EXPRESSIONS), len(ALERTS))
        for name, matchers in selectors("\n".join(EXPRESSIONS)):
            self.assertIn('job="kv"', matchers, name)


class DashboardTests(unittest.TestCase):
    def test_panels_fill_the_grid_without_overlapping(self):
        cells = collections.Counter()
        for box in (panel["gridPos"] for panel in DASHBOARD["panels"]):
            cells.update(itertools.product(range(box["x"], box["x"] + box["w"]), range(box["y"], box["y"] + box["h"])))
        grid = itertools.product(range(24), range(max(y for _, y in cells) + 1))
        self.assertEqual(cells, collections.Counter(grid))

    def test_panels_have_unique_ids_units_and_the_chosen_data_source(self):
        panels = DASHBOARD["panels"]
        self.assertEqual(len({panel["id"] for panel in panels}), len(panels))
        for panel in (panel for panel in panels if panel["type"] != "row"):
            self.assertEqual(panel["datasource"]["uid"], "${datasource}", panel["title"])
            self.assertIn("unit", panel["fieldConfig"]["defaults"], panel["title"])

    def test_every_selector_uses_the_chosen_job(self):
        for _, title, expression in dashboard_queries():
            for name, matchers in selectors(expression):
                self.assertIn('job="$job"', matchers, f"{title}: {name}")
