"""The speed scenario's tables."""

from collections.abc import Callable, Iterator
from statistics import median

import report
from generator import Result
from speed_loads import KV, LOADS, Case, Rounds

P99, SERVER_CPU = "p99 ms", "server CPU µs/op"
DETAILS: dict[str, Callable[[Result], float]] = {
    "p50 ms": lambda run: run["latency_micros"]["p50"] / 1_000,
    P99: lambda run: run["latency_micros"]["p99"] / 1_000,
    SERVER_CPU: lambda run: run["server_cpu_micros_per_operation"],
    "client CPU µs/op": lambda run: run["generator_cpu_micros_per_operation"],
    "final flush s": lambda run: run["drain_seconds"],
    "idle cores": lambda run: run["idle_cores"],
    "node MiB": lambda run: run["node_peak_bytes"] / report.MEBI,
    "client MiB": lambda run: run["client_peak_bytes"] / report.MEBI,
}
THREADS = "thread_cpu_micros_per_operation"
NEGLIGIBLE_SHARE = 0.01


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.1f}" if value >= 10 else f"{value:.2f}"


def detail(rounds: Rounds, case: Case, name: str) -> str:
    try:
        return number(median(DETAILS[name](found[case]) for found in rounds))
    except KeyError:  # Only some rows measure it.
        return ""


def comparison(cases: list[Case], rounds: Rounds) -> Iterator[list[str]]:
    """A row has a line for each system that it is compared with."""
    for ours in (case for case in cases if case.system == KV):
        values = [found[ours]["value"] for found in rounds]
        cells = [ours.row, LOADS[ours.row].unit, report.spread(values, number)]
        cells += [detail(rounds, ours, name) for name in (P99, SERVER_CPU)]
        others = [case for case in cases if case.row == ours.row and case != ours]
        if not others:
            yield [*cells, "", "", ""]
        for other in others:
            theirs = [found[other]["value"] for found in rounds]
            # The growth of memory can be zero or negative.
            ratio = report.spread(report.ratios(values, theirs)) if min(theirs) > 0 else ""
            yield [*cells, other.system, report.spread(theirs, number), ratio]
            cells = [""] * len(cells)


def threads(cases: list[Case], rounds: Rounds) -> tuple[list[str], list[list[str]]]:
    """The head and the rows. Threads that are negligible in every row have no column."""
    medians: dict[Case, dict[str, float]] = {}
    for case in cases:
        if all(runs := [found[case].get(THREADS) for found in rounds]):
            medians[case] = {name: median(run.get(name, 0) for run in runs) for name in set().union(*runs)}
    names = sorted(
        {name for row in medians.values() for name in row if row[name] > NEGLIGIBLE_SHARE * sum(row.values())}
    )
    rows = []
    for case, row in medians.items():
        busiest = median(found[case]["busiest_thread_cpu_micros_per_operation"] for found in rounds)
        rows.append([*case, *(number(row.get(name, 0)) for name in names), number(busiest)])
    return ["load", "system", *names, "busiest single thread"], rows


def show(cases: list[Case], rounds: Rounds) -> None:
    print(f"Median (range) of {len(rounds)} round{'s' * (len(rounds) != 1)}. Ratios are taken within a round.\n")
    head = ["load", "unit", KV, P99, SERVER_CPU, "compared with", "its result", f"{KV} / it"]
    report.show(head, list(comparison(cases, rounds)))
    details = [[*case, *(detail(rounds, case, name) for name in DETAILS)] for case in cases]
    report.show(["load", "system", *DETAILS], [row for row in details if any(row[2:])])
    head, rows = threads(cases, rounds)
    if rows:
        print("CPU µs per operation, or per key in the bulk rows, summed over the nodes' threads of each name.\n")
        report.show(head, rows)
