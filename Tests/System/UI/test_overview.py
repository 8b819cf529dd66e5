"""The overview, the node and event views, and the layout, on a healthy cluster."""

import json
from urllib.parse import quote


def test_a_new_cluster_has_no_incident(page):
    page.open("#/events")
    page.see(".days", "Cluster created")
    page.see(".days", "4 nodes joined")
    severities = page.browser.run("[...document.querySelectorAll('[data-severity]')].map(e => e.dataset.severity)")
    assert severities[-1] == "info", severities
    # A busy machine can add real warnings.
    page.see(".days + p", f"{len(severities) - severities.count('info')} incident")


def test_the_four_jobs_are_on_the_first_screen(page):
    page.open()
    for width, height in ((1280, 720), (380, 720)):
        page.browser.size(width, height)
        for control in ("#health", "#write", "#read-from", "#read", "#list-all"):
            assert 0 < page.box(control)["bottom"] < height, (control, width)


def test_the_overview_writes_a_key_and_reads_it_from_every_node(page):
    key, value = page.prefix + "quick", "<b>two</b>\nlines"
    page.open()
    page.fill("write-key", key)
    page.fill("write-value", value)
    page.press("Enter", 13, "\r")
    page.see("#write-result", f"Wrote {key}")
    assert page.get(key)["value"] == value
    for node in page.cluster.nodes:
        page.choose("read-from", node)
        page.click("#read")
        page.see("#read-result", f"from {node}")
        assert page.texts("#read-result .value") == [value]
        assert ("has no replica" in page.text("#read-result")) == (node not in page.replicas(key))
    page.fill("read-key", key + "-absent")
    page.click("#read")
    page.see("#read-result", "does not exist")
    page.fill("write-key", "k" * 481)
    page.click("#write")
    page.see("#write-result", "Nothing was changed.")


def test_the_overview_overwrites_only_a_value_that_it_has_shown(page):
    key = page.sample()
    page.open()
    page.fill("write-key", key)
    page.fill("write-value", "mine")
    page.click("#write")
    page.see("#write-result .value", "hello")
    page.put(key, "theirs", ttl=3600)
    theirs = page.get(key)
    page.click("#overwrite")
    page.see("#write-result .value", "theirs")
    page.fill("write-value", "merged")
    page.click("#overwrite")
    page.see("#write-result", "Wrote")
    assert (page.get(key)["value"], page.get(key)["expires_at"]) == ("merged", theirs["expires_at"])


def test_the_cause_is_selected_by_code_and_severity(page):
    findings = [
        {"code": "under_replicated", "severity": "warning", "message": "A"},
        {"code": "node_down", "node": "worker2", "severity": "warning", "message": "B"},
        {"code": "node_degraded", "node": "worker1", "severity": "warning", "message": "C"},
        {"code": "a_future_code", "severity": "error", "message": "D"},
    ]
    conditions = [
        {"node": "worker1", "code": "disk_stalled", "message": "E"},
        {"node": "worker1", "code": "isolated", "message": "F"},
    ]
    released = {
        name: [finding.get(field) for finding in findings]
        for name, field in (("reasons", "message"), ("reason_codes", "code"), ("reason_nodes", "node"))
    }
    page.open()
    for health, wanted in (({"findings": findings}, "D. C."), ({"findings": None} | released, "C. D.")):
        said = page.browser.run(
            f"""Promise.all([import("./live.js"), import("./sentence.js")]).then(([{{ cluster }}, {{ sentence }}]) => {{
              Object.assign(cluster.health, {json.dumps(health | {"conditions": conditions, "notes": []})});
              cluster.nodes[0].reason_codes = ["disk_stalled", "isolated"];
              return [sentence().detail, ...sentence().notes];
            }})"""
        )
        assert said == [*wanted.split(), "worker1: F."], said


def test_an_outage_has_its_start_length_and_share_whatever_its_message(page):
    outage = {"code": "no_quorum", "partitions": 16, "share": 0.25, "started_at": 1772359200000, "message": ""}
    made = [
        outage | {"id": 1, "kind": "alarm_raised", "time": "2026-03-01T11:00:00Z", "unreadable": 0},
        outage | {"id": 2, "kind": "alarm_cleared", "time": "2026-03-01T11:00:00Z", "duration_ms": 35_000},
    ]
    page.open()
    (line,) = page.browser.run(f"import('./incidents.js').then((m) => m.incidents({json.dumps(made)}))")
    assert line["day"] == "2026-03-01T10:00:00.000Z", line
    assert line["parts"] == ["16 partitions without writes for 35 s", "25% of the keys"], line


def test_an_outage_from_before_a_detected_failure_has_its_own_line(page):
    outage = {"code": "no_quorum", "partitions": 16, "started_at": 1772359200000}
    events = [
        (19, "failure_detected", {"node": "worker3"}),
        (19, "alarm_raised", outage),
        (19, "alarm_cleared", outage | {"duration_ms": 13_000}),
    ]
    made = [{"id": at, "kind": kind, "time": f"2026-03-01T10:00:{at:02}Z"} | more for at, kind, more in events]
    page.open()
    failure, earlier = page.browser.run(f"import('./incidents.js').then((m) => m.incidents({json.dumps(made)}))")
    assert (failure["title"], failure["parts"]) == ("worker3 found down", ["still down"]), failure
    assert (earlier["day"], earlier["parts"]) == ("2026-03-01T10:00:00.000Z", ["16 partitions unavailable for 13 s"])


def test_the_policy_and_what_it_survives_are_shown(page):
    page.open()
    page.see(".policy", "1 node failure")
    assert page.texts(".policy dd")[:4] == ["3", "2", "2", "the configuration"]


def test_failing_writes_are_not_called_unavailable_keys(page):
    page.open()
    title = page.browser.run(
        """Promise.all([import("./live.js"), import("./sentence.js")]).then(([{ cluster }, { sentence }]) => {
          Object.assign(cluster.health, { verdict: "failed", unavailable: { reads: 16, writes: 48 } });
          return sentence().title;
        })"""
    )
    assert title == "Writes fail in 48 of 64 partitions. Reads fail in 16 of them.", title


def test_a_replaced_node_is_not_still_down_and_a_change_has_the_time_of_its_end(page):
    kinds = ["backend_change_started", "failure_detected", "node_replaced", "backend_change_finished"]
    made = [
        {"id": at, "kind": kind, "message": kind, "node": "a" if "backend" in kind else "b"}
        | {"time": f"2026-03-01T10:00:0{at}Z"}
        for at, kind in enumerate(kinds)
    ]
    page.open()
    change, failure = page.browser.run(f"import('./incidents.js').then((m) => m.incidents({json.dumps(made)}))")
    assert change["day"] == made[-1]["time"], change
    assert failure["parts"] == ["replaced by an empty node", "back after 1.0 s"], failure


def test_charts_have_round_time_ticks_that_fit(page):
    page.open()
    for span, width in ((900_000, 250), (43_200_000, 130), (604_800_000, 250)):
        ticks = page.browser.run(f"import('./chart.js').then((m) => m.ticksOf(1767225630000, {span}, {width}))")
        assert 1 <= len(ticks) <= width / 56 + 1 and all(0 <= tick["share"] <= 1 for tick in ticks), ticks


def test_a_cancelled_repair_is_not_reported_as_finished(page):
    events = [
        (0, "failure_detected", {"node": "worker3", "partitions": 48}),
        (9, "failure_detected", {"node": "worker4", "partitions": 48}),
        (10, "alarm_raised", {"code": "mass_failure"}),
        (11, "alarm_raised", {"code": "no_quorum", "partitions": 30}),
        (38, "node_returned", {"node": "worker3"}),
        (39, "node_returned", {"node": "worker4"}),
        (40, "alarm_cleared", {"code": "no_quorum", "partitions": 32, "duration_ms": 29_000}),
        (41, "rereplication_finished", {"node": "worker3", "code": "cancelled", "partitions": 5}),
    ]
    made = [{"id": at, "kind": kind, "time": f"2026-03-01T10:00:{at:02}Z"} | more for at, kind, more in events]
    page.open()
    lines = page.browser.run(f"import('./incidents.js').then((m) => m.incidents({json.dumps(made)}).map(i => i.parts))")
    assert lines == [["32 partitions unavailable for 29 s", "re-replication cancelled", "back after 39 s"]], lines


def test_a_narrow_matrix_has_one_column_per_partition(page):
    page.browser.size(380, 800)
    page.open()
    cells = "[...document.querySelectorAll('.matrix-row [data-role=%s]')].map(p => p.getAttribute('d')).join()"
    for role, count in (("leads", 64), ("holds", 128)):
        page.wait(f"{cells % role}.match(/M/g)?.length === {count}")


def test_the_scale_label_is_outside_the_chart(page):
    page.open()
    page.see(".chart:last-child .chart-top", "100%")
    assert page.box(".chart:last-child .chart-top")["bottom"] <= page.box(".chart:last-child svg")["top"]


def test_an_unknown_node_has_no_actions(page):
    page.open("#/nodes/nope")
    page.see("main h1", "Node nope does not exist.")
    assert not page.shows("main button")


def test_seven_windows_all_work(page):
    page.sample()
    browser, first, windows = page.browser, page.browser.session, []
    view = "#/all/" + page.prefix
    page.open(view)
    try:
        for _ in range(6):
            windows.append(browser.open_window())
            page.open(view)
            page.see("#shown", "1 key")
        browser.session = first
        page.see("#connection", "polling")
        page.see("#health", "Healthy")
    finally:
        browser.session = first
        for window in windows:
            browser.call("Target.closeTarget", session=False, targetId=window)
    browser.run("dispatchEvent(new Event('focus'))")
    page.see("#connection", "live")


def test_the_sentence_says_what_clients_feel(page):
    page.open()
    page.see("main h1", "All keys are available.")
    health = page.fetch("/health")
    assert page.text("#cluster-name") == health["cluster"]


def test_the_matrix_has_a_row_for_each_node_in_order(page):
    page.open()
    names = sorted(node["name"] for node in page.fetch("/nodes")["nodes"])
    page.wait("document.querySelector('.matrix-name')")
    assert page.texts(".matrix-name") == names, page.texts(".matrix-name")
    page.wait("document.querySelectorAll('.matrix-row path[data-role=leads][d^=M]').length > 0")


def test_a_partition_names_its_nodes(page):
    page.open()
    page.browser.run("document.querySelector('.chooser').focus()")
    page.press("Home", 36)
    page.press("ArrowRight", 39)
    page.see(".matrix-said", "Partition 1")
    (partition,) = [one for one in page.fetch("/partitions")["partitions"] if one["partition"] == 1]
    assert f"{partition['leader']} is the leader" in page.text(".matrix-said"), page.text(".matrix-said")
    page.press("Escape", 27)
    page.see(".matrix-said", "Select a partition")


def test_one_incident_is_one_line(page):
    page.open()
    events = [
        ("failure_detected", "warning", 0, 48),
        ("rereplication_started", "warning", 5, 48),
        ("rereplication_finished", "info", 7, 48),
        ("node_returned", "info", 12, 0),
    ]
    made = [
        {"id": at, "kind": kind, "severity": severity, "time": f"2026-03-01T10:00:{at:02}Z", "node": "worker2"}
        | {"message": kind, "partitions": partitions}
        for kind, severity, at, partitions in events
    ]
    lines = page.browser.run(
        f"import('./incidents.js').then((m) => m.incidents({json.dumps(made)}).map((i) => [i.title, ...i.parts]))"
    )
    wanted = ["worker2 went down", "48 replicas affected", "re-replicated after 7.0 s", "back after 12 s"]
    assert lines == [wanted], lines


def test_nodes_are_compared_and_one_is_opened(page):
    names = sorted(node["name"] for node in page.fetch("/nodes")["nodes"])
    page.open("#/nodes")
    page.wait(f"document.querySelectorAll('.nodes tbody tr').length === {len(names)}")
    assert page.texts(".nodes tbody th") == names
    page.click(".nodes tbody a")
    page.see("main h1", f"{names[0]} is up.")


def test_events_are_filtered(page):
    page.open("#/events")
    page.wait("document.querySelector('.incidents summary')")
    page.click(".incidents summary")
    page.wait("document.querySelector('.inner time')")
    page.choose("events-severity", "error")
    page.wait(
        "[...document.querySelectorAll('.days .incidents:not(.inner) > li')].every(i => i.dataset.severity === 'error')"
    )


def test_nothing_sticks_out_of_narrow_and_wide_windows(page):
    key = "#/key/" + quote(page.sample(), safe="")
    node = page.fetch("/nodes")["nodes"][0]["name"]
    for view in ("#/", "#/keys/", "#/all/", key, "#/nodes", f"#/nodes/{node}", "#/usage", "#/events"):
        page.open(view)
        for width in (320, 380, 768, 830, 1400):
            page.browser.size(width, 900)
            page.wait(f"innerWidth === {width}")
            page.wait(f"document.documentElement.scrollWidth <= document.documentElement.clientWidth /* {view} */")
