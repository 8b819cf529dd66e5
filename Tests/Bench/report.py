"""From measurements to sentences and tables."""

import json
import os
from statistics import median

from harness.program import say

MEBI = 1 << 20


def spread(values, form="{:.2f}".format):
    if len(values) == 1:
        return form(values[0])
    return f"{form(median(values))} ({form(min(values))} to {form(max(values))})"


def ratios(values, baselines):
    """Within each round, where both sides met the same machine."""
    return [value / baseline for value, baseline in zip(values, baselines, strict=True)]


def table(head, rows):
    rows = [[str(cell) for cell in row] for row in rows]
    widths = [max(len(row[column]) for row in [head, *rows]) for column in range(len(head))]
    lines = [
        "| " + " | ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)) + " |"
        for row in [head, ["-" * width for width in widths], *rows]
    ]
    return "\n".join(lines)


def show(head, rows):
    """Prints a table. If a generator measures the rows, each is logged as it arrives, and they survive a failure."""
    found = []
    try:
        for row in rows:
            found.append(row)
            if not isinstance(rows, list):
                say("; ".join(f"{name}: {cell}" for name, cell in zip(head, row, strict=True)))
    finally:
        if found:
            print(table(head, found), end="\n\n")


def save(results, path):
    os.makedirs(os.path.dirname(os.path.abspath(path)), exist_ok=True)
    with open(path, "w") as file:
        file.write(json.dumps(results, indent=2) + "\n")
    say(f"results are in {path}")
