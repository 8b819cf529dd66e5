"""The command line of Tests/run, and of the links to it in the suites' directories."""

import argparse
import dataclasses
import os
import pathlib
import signal
import sys
import textwrap
import time

import catalog
import results
import schedule
from suites import ROOT, Options, Program, Python, Suite, Swift


def parser_for(description: str) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog=sys.argv[0], description=description, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("names", nargs="*", metavar="NAME", help="a suite, a group or a Swift test target")
    parser.add_argument("-k", dest="patterns", action="append", default=[], metavar="PATTERN", help="select tests")
    parser.add_argument("--seed", type=int, help="the first seed of the random tests")
    parser.add_argument("--seconds", type=int, help="how long the Python client's test kills nodes")
    parser.add_argument("--jobs", type=int, help="suites at a time; the default depends on the cores")
    parser.add_argument("--background", action="store_true", help="use only the CPU time that other work leaves")
    parser.add_argument("--products", type=pathlib.Path, default=Options.products, help="of the Swift test build")
    parser.add_argument("--list", action="store_true", help="list the named suites, or all groups")
    return parser


def linked_arguments(directory: pathlib.Path, description: str) -> tuple[argparse.Namespace, list[str]]:
    """`Tests/System/Backup/run [NAME...]` runs that directory's suite. Its names select tests."""
    parser = parser_for(description)
    parser.add_argument("--long", action="store_true", help="run the directory's long tests")
    if directory.name == "UI" and "--screenshots" in sys.argv:
        os.execv(directory / "screenshots.py", [word for word in sys.argv if word != "--screenshots"])
    given, unknown = parser.parse_known_intermixed_args()
    here = [suite for suite in catalog.SUITES if isinstance(suite, Python) and ROOT / suite.directory == directory]
    given.patterns += given.names
    given.names = [
        suite.name for suite in here if suite not in catalog.SAMPLES and (given.long or "faults" not in suite.groups)
    ]
    return given, unknown


def listing() -> str:
    parts = []
    for group, purpose in catalog.GROUPS.items():
        names = " ".join(suite.name for suite in catalog.select([group]))
        parts.append(f"{group}: {purpose}\n{wrapped(names, '    ')}")
    return "\n".join(parts)


def wrapped(text: str, indent: str = "") -> str:
    return textwrap.fill(text, 100, initial_indent=indent, subsequent_indent="    ", break_on_hyphens=False)


def left_out(names: list[str], chosen: list[Suite]) -> list[str]:
    """After `make test` or `make test-all`, the suites that the larger targets would add."""
    lines = []
    for group, target in (("all", "test-all"), ("long", "test-long")):
        missing = [suite.name for suite in catalog.select([group]) if suite not in chosen]
        if missing and {"short", "all"} & set(names):
            lines.append(wrapped(f"Left out, see `make {target}`: {', '.join(missing)}"))
    return lines


def stages(chosen: list[Suite], jobs: int | None) -> list[tuple[list[Suite], int]]:
    """The suites that run together, and how many at a time.

    Storage tests wait for the disk half of the time, and can stall it for seconds. A node that is stalled for that long
    rightly loses its links and leaderships, so suites with servers run afterwards, and fewer at a time."""
    cores = len(os.sched_getaffinity(0))
    servers = [suite for suite in chosen if catalog.runs_servers(suite)]
    others = [suite for suite in chosen if suite not in servers]
    defaults = [(others, 2 * cores + 1), (servers, cores + 1)]
    return [(suites, jobs or min(default, schedule.MAXIMUM_JOBS)) for suites, default in defaults if suites]


def choose_executable() -> str:
    built = [path for path in (ROOT / ".build/debug/kv", ROOT / ".build/release/kv") if path.exists()]
    newest = max(built, key=lambda path: path.stat().st_mtime, default=ROOT / ".build/debug/kv")
    return os.path.abspath(os.environ.get("KV_EXECUTABLE") or newest)


def choose(parser: argparse.ArgumentParser, given: argparse.Namespace) -> list[Suite]:
    try:
        chosen = catalog.select(given.names)
    except KeyError as error:
        parser.error(f"{error} is not a suite, a group or a test target. See --list")
    if not chosen:
        parser.error("name a suite or a group. See --list")
    whole = [suite.name for suite in chosen if isinstance(suite, Program)] if given.patterns else []
    if named := [name for name in whole if name in given.names or len(whole) == len(chosen)]:
        parser.error(f"{named[0]} is a single test, so -k cannot select a part of it")
    return [suite for suite in chosen if suite.name not in whole]


def missing_file(chosen: list[Suite], products: pathlib.Path) -> str | None:
    """The first prerequisite that does not exist, and the command that provides it."""
    for suite in chosen:
        needed = {os.environ["KV_EXECUTABLE"]: "`make build`, or set KV_EXECUTABLE"} if catalog.runs_kv(suite) else {}
        if isinstance(suite, Swift):
            needed[suite.command(Options(products=products))[0]] = f"`make debug-build` or `make unit T={suite.target}`"
        elif isinstance(suite, Python) and suite.python:
            needed[suite.command(Options())[0]] = f"`.ci/install-{suite.python}`"
        elif isinstance(suite, Program) and catalog.SIMULATOR in suite.line and suite.groups != "long":
            needed[str(ROOT / catalog.SIMULATOR)] = "`make cluster-simulator`"
        for path, remedy in needed.items():
            if not os.path.exists(path):
                return f"{suite.name} needs {path}. Run {remedy}"
    return None


def run(chosen: list[Suite], options: Options, jobs: int | None, notes: list[str]) -> int:
    began, done = time.monotonic(), []

    def finished(result: results.Result) -> None:
        # Otherwise a renamed test would silently leave its suite.
        if result.is_empty and not options.patterns:
            result = dataclasses.replace(result, failed=1, problem="no test ran")
        done.append(result)
        verdict = "FAILED" if result.failed else "no match" if result.is_empty else "ok"
        print(f"[{len(done)}/{len(chosen)}] {result.name}: {verdict} ({results.duration(result.seconds)})", flush=True)

    try:
        for suites, count in stages(chosen, jobs):
            schedule.run(suites, options, count, finished, is_shown=len(chosen) == 1)
    except KeyboardInterrupt:
        notes = [f"Interrupted: {len(chosen) - len(done)} of {len(chosen)} suites did not finish."]
    for result in done:
        if result.failed and len(chosen) > 1:
            print(f"\n--- {result.name} failed. Its output is in {result.log}\n{result.excerpt()}")
    if is_empty := len(done) == len(chosen) and all(result.is_empty for result in done):
        notes.append("No test ran.")
    print("", results.table(done, time.monotonic() - began), *notes, results.totals(done), sep="\n")
    return int(is_empty or len(done) < len(chosen) or any(result.failed for result in done))


def main(description: str) -> int:
    parser, unknown = parser_for(description), []
    directory = pathlib.Path(sys.argv[0]).absolute().parent.resolve()
    if directory == ROOT / "Tests":
        given = parser.parse_intermixed_args()
    else:
        given, unknown = linked_arguments(directory, description)
    if given.jobs is not None and not 1 <= given.jobs <= schedule.MAXIMUM_JOBS:
        parser.error(f"--jobs must be between 1 and {schedule.MAXIMUM_JOBS}")
    if given.list:
        print(*(suite.name for suite in choose(parser, given)) if given.names else [listing()], sep="\n")
        return 0
    chosen = choose(parser, given)
    os.environ["KV_EXECUTABLE"] = choose_executable()
    if given.seconds is not None:
        os.environ["TEST_SECONDS"] = str(given.seconds)
    if missing := missing_file(chosen, given.products):
        parser.error(missing)
    if any(map(catalog.runs_kv, chosen)):
        print(f"Processes run {os.environ['KV_EXECUTABLE']}", flush=True)
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    options = Options(
        products=given.products.absolute(),
        patterns=tuple(given.patterns),
        seed=given.seed,
        unittest_options=tuple(unknown),
        is_background=given.background,
    )
    return run(chosen, options, given.jobs, left_out(given.names, chosen))
