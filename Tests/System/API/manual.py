"""What docs/http.md says of the interface: its tables of calls and of errors."""

import os
import re

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))))

UNNAMED = {"/"}
"""Paths that the table of calls leaves out: the web page is no call."""
INTERNAL = {(400, "malformed_heartbeat")}
"""Errors that only nodes meet, on paths that are no part of the interface."""


def _rows(header):
    """The cells of the table that begins with this line."""
    with open(os.path.join(ROOT, "docs", "http.md")) as file:
        text = file.read()
    table = text.partition(header + "\n")[2].partition("\n\n")[0]
    return [[cell.strip() for cell in line.strip("|").split(" | ")] for line in table.splitlines()[1:]]


def calls():
    """A list of (method, paths) with what the path may be: a short one stands for the one before with another end."""
    found = []
    for row in _rows("| call | what it does |"):
        method, waiting, before = None, [], ""
        for code in re.findall(r"`([^`]+)`", row[0]):
            word, _, path = code.rpartition(" ")
            if not path.startswith("/"):
                waiting.append(path)  # `HEAD`, `DELETE /kv/{key}`
                continue
            method = word or method
            path = path.partition("?")[0]
            options = {path, before.rpartition("/")[0] + path}
            found += [(name, options) for name in (*waiting, method)]
            waiting, before = [], path
    return found


def errors():
    """{(status, code)}"""
    rows = _rows("| status | `code` | `outcome` | meaning |")
    return {(int(row[0]), code) for row in rows for code in re.findall(r"`(\w+)`", row[1])}


def differences(document):
    """Sentences about what only one of docs/http.md and the document knows."""
    named = set()
    for method, options in calls():
        known = {path for path in options if (method, path) in document.operations}
        named |= known
        if not known:
            yield f"docs/http.md names {method} {min(options, key=len)}, which is not documented"
    for path in document.content["paths"].keys() - named - UNNAMED:
        yield f"docs/http.md's table of calls lacks {path}"
    pairs = document.components["schemas"]["Problem"]["oneOf"]
    documented = {
        (pair["properties"]["status"]["const"], code) for pair in pairs for code in pair["properties"]["code"]["enum"]
    }
    for status, code in sorted(documented ^ (errors() - INTERNAL)):
        place = "docs", "http.md" if (status, code) in documented else "the document"
        yield f"{place} lacks the error {status} {code}"
