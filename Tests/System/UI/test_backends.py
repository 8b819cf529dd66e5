"""The comparison of backends, and conversions and compactions."""

import json


def render(page, changes, selector):
    """Changes the first nodes' documents and returns the visible text of the matching elements.

    One script does both, so that no update from the controller comes between them."""
    return page.browser.run(
        f"""import("./live.js").then(({{ cluster, tell }}) => {{
          const real = cluster.nodes;
          cluster.nodes = {json.dumps(changes)}.map((change, index) => ({{ ...real[index], ...change }}));
          tell();
          const texts = [...document.querySelectorAll({json.dumps(selector)})].map((each) =>
            [each.innerText, ...[...each.querySelectorAll(".bar > :not([hidden])")].map((bar) => bar.style.width)]
              .join(" ").replace(/\\s+/g, " ").trim());
          cluster.nodes = real;
          tell();
          return texts;
        }})"""
    )


def test_backends_are_compared_side_by_side(page):
    replica = page.replicas(page.sample())[0]
    page.open("#/nodes")
    for measurement in ("commit", "journal_sync"):
        cell = f"[data-measurement={measurement}] [data-key={replica}] .number"
        page.wait(f"/^[0-9.]+ [nµm]?s$/.test(document.querySelector('{cell}')?.textContent)")

    def latency(p50):
        commit = {"count": 4, "p50_ns": p50, "p99_ns": 12_300_000}
        return {"window_ms": 60_000, "committed_operations": 600, "commit": commit}

    nodes = [
        {"storage_latency": latency(2_000_000), "keys": 1024, "bytes_on_disk": 4 << 20, "bytes_reusable": 1 << 20},
        {"storage_latency": latency(500_000), "backend": "plugin", "backend_name": "<b>x</b>"},
        {"storage_latency": {"window_ms": 60_000, "committed_operations": 0}},
        {"storage_latency": None, "backend_name": None},
    ]
    rows = render(page, nodes, "[data-measurement=commit] tbody tr")
    assert rows == [
        "worker1 lmdb 2.0 ms 12 ms 150 100%",
        "worker2 <b>x</b> (plugin) 500 µs 12 ms 150 25%",
        "worker3 lmdb idle",
        "worker4 lmdb \N{EN DASH}",
    ], rows
    rows = render(page, nodes[:1], "[data-measurement=space] tbody tr")
    assert rows == ["worker1 lmdb 3.0 MiB 1.0 MiB 3.0 KiB 75% 25%"], rows


def test_backend_changes_are_planned_work(page):
    change = {"id": "1", "from": "sqlite", "to": "sqlite", "percent": 40, "bytes_before": 4 << 20}
    nodes = [
        {"backend_change": change | {"to": "lmdb", "state": "running"}, "gains_from_migration": True},
        {"backend_change": change | {"state": "finished", "bytes_after": 1 << 20}},
        {"backend_change": change | {"state": "failed", "error": "the disk is full"}, "gains_from_migration": True},
        {"backend_change": change | {"state": "running"}, "state": "down"},
    ]
    running = "Conversion of worker1 from sqlite to lmdb: 40% done."
    page.open("#/nodes")
    lines = render(page, nodes, ".conversions li")
    assert lines == [
        running,
        "Compaction of worker2 finished: 4.0 MiB before, 1.0 MiB after.",
        "Compaction of worker3 failed: the disk is full. No data was lost.",
        "worker3 would benefit from a newer disk format. Run kv backend compact worker3",
    ], lines
    page.go("#/")
    lines = render(page, nodes[:3], ".conversions li, #health, .matrix-state")
    assert lines == ["Healthy", running, "converting", "lmdb", "lmdb"], lines

    events = [
        {
            "id": at,
            "kind": f"backend_change_{kind}",
            "time": f"2026-03-01T10:00:{at:02}Z",
            "node": node,
            "message": kind,
        }
        for at, kind, node in ((0, "started", "a"), (1, "started", "b"), (12, "finished", "a"))
    ]
    lines = page.browser.run(
        f"import('./incidents.js').then((m) => m.incidents({json.dumps(events)}).map((i) => [i.title, ...i.parts]))"
    )
    assert lines == [["finished", "took 12 s"], ["started"]], lines
