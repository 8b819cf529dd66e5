"""The console on the control port of a node that does not run the controller."""

import tempfile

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
