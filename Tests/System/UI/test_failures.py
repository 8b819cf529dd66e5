"""The console while servers are down or draining. The runner restarts killed servers after each test."""

from page import key_view

UNKNOWN = "Cannot reach the controller. Cluster state unknown."


def test_a_read_from_a_dead_node_fails_instead_of_using_another(page):
    key = page.sample()
    dead = page.replicas(key)[0]
    page.open()
    page.cluster.servers[dead].kill()
    page.see("#detail", f"{dead} is down")
    page.see("main h1", "All keys are available.")
    page.see("#next", f"--name {dead}    # on the machine of {dead}")
    page.see("#health", "Degraded")
    page.see(".policy", "no node failure")
    page.see(".chart-labels", f"{dead} down")
    assert page.texts(".matrix-name") == list(page.cluster.nodes)
    page.fill("read-key", key)
    page.choose("read-from", dead)
    page.click("#read")
    page.see("#read-result", "node_unreachable")
    page.go(key_view(key))
    page.see(".value", "hello")
    page.see(f".members [data-key={dead}]", "unreachable")
    assert page.text(f".members [data-key={dead}]").split() == [dead, "unreachable"]
    page.choose("read-from", dead)
    page.see(".answer + .answer", "node_unreachable")
    assert not page.shows(".value")
    page.choose("read-from", "")
    page.see(".value", "hello")
    assert not page.text(".answer + .answer")


def test_an_outage_is_shown_in_every_view_and_reported_afterwards(page):
    key = page.sample()
    survivor, *dead = sorted(page.replicas(key))
    page.open_key(key)
    page.see(".sentence", "on 3 of 3 replicas")
    page.go("#/")
    for name in dead:
        page.cluster.servers[name].kill()
    page.see("main h1", "of 64 partitions are unavailable.")
    page.see("#detail", f"Too few replicas work, because {dead[0]} and {dead[1]} are down.")
    page.see("#next", f"--name {dead[0]}")
    assert not page.shows("#advice, #notes")
    page.click("#more summary")
    page.see("#advice", "kv recover")
    page.see("#notes", "Re-replication is paused.")
    # The two remaining nodes already hold every partition that has a quorum.
    assert not page.shows("#acknowledge")
    page.see(".incidents", "partitions unavailable")
    for view in ("#/nodes", f"#/nodes/{survivor}", "#/events", "#/all/"):
        page.go(view)
        page.see("#health", "Outage")
        page.see("#banner", "unavailable")
    page.see(".notice", "Some partitions are unavailable")
    assert not page.shows("table.keys")
    page.click("#show-available")
    page.see(".notice", "did not respond")
    page.see(".notice", "Keys are missing from this list")
    assert page.box("main .notice")["bottom"] <= page.box("#shown")["top"] < 400
    page.go(key_view(key))
    page.see(".sentence", "No quorum: 1 of 3 replicas reachable, 2 required")
    page.see("main", f"This is the local value on {survivor}.")
    page.see(".value", "hello")
    assert not page.shows("#edit, #delete")
    page.cluster.start()
    page.go("#/events")
    title = f"{dead[0]} and {dead[1]} went down"

    def lines():
        return [line for line in page.texts("summary") if title in line]

    page.browser.until(lambda: any("partitions unavailable for" in line and "back after" in line for line in lines()))
    assert len(lines()) == 1 and "re-replicated" not in lines()[0], lines()


def test_without_a_connection_no_view_claims_that_nodes_are_up(page):
    page.open("#/nodes/worker1")
    page.go("#/nodes")
    page.go(key_view(page.sample()))
    page.see(".sentence", "on 3 of 3 replicas")
    page.cluster.kill()
    page.see("#banner", UNKNOWN)
    page.see(".sentence", "The current state of this key is unknown.")
    page.go("#/nodes")
    assert page.texts("td[data-column=state]") == ["unknown"] * 4
    assert page.browser.run("getComputedStyle(document.querySelector('.nodes')).opacity") == "0.5"
    page.go("#/nodes/worker1")
    page.see("main h1", "unknown state")
    assert not page.shows("#drain, #remove")
    page.go("#/")
    assert (page.text("main h1"), page.text("#health")) == (UNKNOWN, "State unknown")
    page.cluster.start()
    page.see("main h1", "All keys are available.")


# This test is last, so that no other test waits for the rebalancing that follows it.
def test_a_finished_drain_says_that_the_node_can_be_stopped(page):
    page.open("#/nodes/worker4")
    page.click("#drain")
    page.see("#dialog-title", "Drain worker4?")
    page.see("#dialog-content", "48 replicas")
    page.click("#dialog-confirm")
    page.see("main h1", "worker4 is drained: safe to stop.")
    assert page.fetch("/nodes/worker4")["replicas"] == 0
    page.go("#/nodes")
    page.see("tr[data-key=worker4]", "drained: safe to stop")
    page.go("#/nodes/worker4")
    page.click("#undrain")
    page.wait("document.querySelector('#drain').checkVisibility()")
    assert page.fetch("/nodes/worker4")["state"] != "draining"
