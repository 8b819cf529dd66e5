#!/usr/bin/env python3
"""Retakes ui.png and key.png of a cluster under load. Use a release binary on an idle machine.

    KV_EXECUTABLE=.build/release/kv Tests/System/UI/screenshots.py [DIRECTORY]

The default directory is docs."""

import json
import os
import subprocess
import sys
import time

sys.path.append(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

from console import DEMO, open_console
from harness import processes
from harness.ports import host_port
from harness.program import ROOT
from page import Page

WIDTH = 1280
RATE = 4000
RECORDS = 50_000
# Long enough to fill the charts, which show at least two minutes.
SECONDS = 120
VICTIM = "worker2"


def save(page, path):
    page.browser.run("document.activeElement.blur()")
    page.browser.size(WIDTH, round(page.box("main")["height"] + page.box(".top")["height"]))
    page.browser.screenshot(path)
    print(f"wrote {path}")


def start_load(cluster):
    """Equal numbers of reads and writes at a fixed rate, sent to the nodes that stay up."""
    servers = [host_port(cluster.http[name]) for name in cluster.nodes if name != VICTIM]
    options = f"--mix a --distribution uniform --rate {RATE} --records {RECORDS} --duration {SECONDS * 10}".split()
    command = [cluster.executable, "bench", "cluster", *options, *servers]
    return processes.spawn(command, env=processes.inherited(), stdout=subprocess.DEVNULL)


def take(page, folder):
    os.makedirs(folder, exist_ok=True)
    page.browser.call("Emulation.setScrollbarsHidden", hidden=True)
    page.browser.scheme("light")
    page.browser.size(WIDTH, 900)
    load = start_load(page.cluster)
    time.sleep(SECONDS)
    if load.poll() is not None:
        raise OSError(f"the load generator exited with status {load.returncode}")

    page.put_all([f"config/{name}" for name in ("flags/beta", "flags/search", "limits", "mail", "shipping")])
    page.put_all(f"orders/{number}" for number in range(1200))
    page.open_key("config/checkout")
    page.fill("value", json.dumps({"currency": "EUR", "timeout_ms": 3000, "methods": ["card", "invoice"]}))
    page.click("#save")
    page.see(".sentence", "on 3 of 3 replicas")
    if not page.shows(".trace"):
        print("warning: the write returned no per-replica times, so key.png has no Last write panel")
    page.see("#total", "keys in total")
    save(page, os.path.join(folder, "key.png"))

    page.go("#/")
    page.cluster.servers[VICTIM].kill()
    page.see("#detail", "Re-replicating")
    save(page, os.path.join(folder, "ui.png"))
    processes.end(load)


if __name__ == "__main__":
    processes.exit_on_signals()
    with open_console(DEMO) as (browser, cluster):
        take(Page(browser, cluster), sys.argv[1] if sys.argv[1:] else os.path.join(ROOT, "docs"))
