"""The console on the control port of a node that does not run the controller."""

import tempfile
import time

from harness.embedded import EmbeddedCluster
from harness.ports import host_port
from page import Page


def do_the_four_jobs(page, name):
    key = page.prefix + name
    page.see("main", f"The controller runs on {page.cluster.await_active()}.")
    page.fill("write-key", key)
    page.fill("write-value", name)
    page.click("#write")
    page.see("#write-result", f"Wrote {key}")
    page.fill("read-key", key)
    for node in page.cluster.running():
        page.choose("read-from", node)
        page.click("#read")
        page.see("#read-result", f"from {node}")
        assert page.texts("#read-result .value") == [name]
    page.click("#list-all")
    page.see(".keys tbody", key)
    page.go("#/")


def test_a_standbys_console_survives_a_takeover(page):
    with EmbeddedCluster(page.cluster.executable, tempfile.mkdtemp(dir=page.cluster.folder)) as cluster:
        active = cluster.await_active()
        page = Page(page.browser, cluster)
        page.base = f"http://{host_port(cluster.control[cluster.nodes[cluster.nodes.index(active) - 1]])}"
        page.open()
        page.see("#health", "Healthy")
        do_the_four_jobs(page, "before")
        cluster.servers[active].kill()
        page.see("main", f"{active} is down")
        page.wait("document.body.dataset.connection === 'live'")
        do_the_four_jobs(page, "after")
        page.browser.call("Page.navigate", url="about:blank")


def test_an_outage_without_a_controller_is_reported_and_the_charts_remain(page):
    with EmbeddedCluster(page.cluster.executable, tempfile.mkdtemp(dir=page.cluster.folder)) as cluster:
        active = cluster.await_active()
        survivor = next(name for name in cluster.nodes if name != active)
        dead = [name for name in cluster.nodes if name != survivor]
        page = Page(page.browser, cluster)
        page.base = f"http://{host_port(cluster.control[survivor])}"
        page.open()

        def samples():
            """The times for which the survivor's port has the disk usage of the first controller's node."""
            history = page.browser.run(f"fetch('history?node={active}').then((response) => response.json())")
            disk = history["series"]["disk"]
            return [history["from"] + at * history["step_ms"] for at, value in enumerate(disk) if value is not None]

        # The nodes receive a sample with their next report.
        page.browser.until(lambda: len(samples()) >= 2)
        page.browser.until(lambda: len(samples()) >= 3)
        first = samples()[0]
        for name in dead:
            cluster.servers[name].kill()
        page.see("main h1", "Seen from this node only: All keys are unavailable.")
        page.see("#detail", f"this node cannot reach {dead[0]} and {dead[1]}.")
        page.click("#more summary")
        assert not page.shows("#acknowledge")
        assert samples()[0] < first + 1000
        page.go(f"#/nodes/{active}")
        page.see("main h1", f"{active} is")
        page.see("main dl", "Leaders")
        assert "0 B" not in page.texts("main dd")
        page.go("#/")
        # Outages below the failure timeout are not logged.
        time.sleep(3)
        cluster.start()
        page.see(".incidents", "100% of the keys")
        page.browser.until(lambda: samples() and samples()[0] < first + 1000)
        page.browser.call("Page.navigate", url="about:blank")
