"""The speed scenario's tables."""

from collections.abc import Callable, Iterator
from statistics import median

import report
from generator import Result
from speed_loads import KV, Case

Plan = dict[str, list[Case]]
Rounds = list[dict[Case, Result]]

METRICS: dict[str, Callable[[Result], float]] = {
    "ops/s": lambda run: run["per_second"],
    "server CPU µs/op": lambda run: run["server_cpu_micros_per_operation"],
    "p50 ms": lambda run: run["latency_micros"]["p50"] / 1_000,
    "p99 ms": lambda run: run["latency_micros"]["p99"] / 1_000,
}


def series(rounds: Rounds, case: Case) -> list[list[float]]:
    """For each metric, its value in each round."""
    return [[metric(found[case]) for found in rounds] for metric in METRICS.values()]


def results(plan: Plan, rounds: Rounds) -> Iterator[list[str]]:
    for name, cases in plan.items():
        for case in cases:
            rates, cpu, p50, p99 = series(rounds, case)
            client = median(found[case]["generator_cpu_micros_per_operation"] for found in rounds)
            flush = median(found[case]["drain_seconds"] for found in rounds)
            cells = [report.spread(rates, "{:,.0f}".format), report.spread(cpu, "{:.1f}".format)]
            yield [
                name,
                case.system,
                *cells,
                f"{median(p50):.2f}",
                f"{median(p99):.2f}",
                f"{client:.1f}",
                f"{flush:.1f}",
            ]


def ratios(plan: Plan, rounds: Rounds) -> Iterator[list[str]]:
    for name, cases in plan.items():
        ours = series(rounds, next(case for case in cases if case.system == KV))
        for case in cases:
            if case.system != KV:
                pairs = zip(ours, series(rounds, case), strict=True)
                yield [name, f"{KV} / {case.system}", *(report.spread(report.ratios(*pair)) for pair in pairs)]


def show(plan: Plan, rounds: Rounds) -> None:
    print(f"Median (range) of {len(rounds)} round{'s' * (len(rounds) != 1)}. Ratios are taken within a round.\n")
    report.show(["load", "system", *METRICS, "client CPU µs/op", "final flush s"], list(results(plan, rounds)))
    report.show(["load", "ratio", "rate", "server CPU", "p50", "p99"], list(ratios(plan, rounds)))
