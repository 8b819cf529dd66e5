"""The files in configs/monitoring, and the queries in them."""

import json
import pathlib
import re

from harness.program import ROOT

DIRECTORY = pathlib.Path(ROOT, "configs/monitoring")
RULES = (DIRECTORY / "alerts.yml").read_text()
ALERTS = re.findall(r"- alert: (\w+)", RULES)
EXPRESSIONS = re.findall(r"^ +expr: (.*(?:\n {10}.*)*)", RULES, re.MULTILINE)
DASHBOARD = json.loads((DIRECTORY / "dashboard.json").read_text())


def selectors(expression):
    """Each selector's metric name and matchers."""
    return re.findall(r"\b(kv_\w+|up|ALERTS)\b(\{.*?\})?", expression)


def dashboard_queries():
    """Each query's row title, panel title and expression."""
    row = None
    for panel in DASHBOARD["panels"]:
        if panel["type"] == "row":
            row = panel["title"]
        else:
            yield from ((row, panel["title"], target["expr"]) for target in panel["targets"])
