"""Reads a suite's test counts from its output, and formats the report."""

import dataclasses
import os
import pathlib
import re

from suites import Python, Suite, Swift

SWIFT_NAME = r'Test (?!run with|case )(".*?"|\S+?\(.*?\))'
FAILURE = re.compile(r"✘|(error|fatal|violation):|Fatal error|Crash|FAIL|VIOLATION|^ERROR")
MISSING_TOOL = re.compile(r"""skipped:? ["'](install [^"'\n]*)""")
EXCERPT_LINES = 60
EXCERPT_COLUMNS = 400


def swift_counts(text: str) -> tuple[int, int, int] | None:
    """All, failed and skipped tests. None if the run did not reach its summary."""
    if not (summaries := re.findall(r"^\S+ Test run with (\d+) tests? ", text, re.MULTILINE)):
        return None
    failed = len(re.findall(rf"^\S+ {SWIFT_NAME}( with \d+ test cases?)? failed after ", text, re.MULTILINE))
    return int(summaries[-1]), failed, len(re.findall(rf"^\S+ {SWIFT_NAME} skipped", text, re.MULTILINE))


def unittest_counts(text: str) -> tuple[int, int, int] | None:
    if not (summaries := re.findall(r"^Ran (\d+) tests? in .*\n\n(.*)", text, re.MULTILINE)):
        return None
    total, verdict = summaries[-1]
    # The summary counts every failed subtest, so count the distinct names instead.
    failed = set(re.findall(r"^(?:FAIL|ERROR|UNEXPECTED SUCCESS): (\S+ \(\S+\))", text, re.MULTILINE))
    skipped = re.search(r"skipped=(\d+)", verdict)
    return int(total), len(failed), int(skipped[1]) if skipped else 0


@dataclasses.dataclass(frozen=True)
class Result:
    name: str
    seconds: float
    log: pathlib.Path
    passed: int = 0
    failed: int = 0
    skipped: int = 0
    problem: str = ""
    """Why the suite failed, if none of its tests reported a failure."""
    cpu_seconds: float = 0

    @classmethod
    def read(cls, suite: Suite, status: int | None, seconds: float, log: pathlib.Path) -> "Result":
        """`status` is None if the suite was stopped at its time limit."""
        text = log.read_text(errors="replace")
        if isinstance(suite, Swift):
            counts = swift_counts(text)
        elif isinstance(suite, Python):
            counts = unittest_counts(text)
        else:
            counts = (1, 0, 0) if status == 0 else None
        total, failed, skipped = counts or (0, 0, 0)
        problem = ""
        if status is None:
            problem = f"stopped after {suite.minutes:g} minutes"
        elif counts is None and status == 0:
            problem = "exited before its summary"
        # Swift Testing exits with EX_UNAVAILABLE when a filter selects nothing, and unittest with 5 since Python 3.12.
        elif status != 0 and not failed and not (counts and total == 0 and status in (5, 69)):
            problem = f"exit status {status}"
        elif "CI" in os.environ and (missing := MISSING_TOOL.search(text)):
            problem = f"CI must not skip tests for lack of a tool: {missing[1]}"
        passed = max(0, total - failed - skipped)
        return cls(suite.name, seconds, log, passed, failed or int(bool(problem)), skipped, problem)

    @property
    def is_empty(self) -> bool:
        return self.passed + self.failed + self.skipped == 0

    def row(self) -> str:
        counts = "".join(f"{count or '':>8}" for count in (self.passed, self.failed, self.skipped))
        return (
            f"{self.name:28}{duration(self.seconds):>8}{duration(self.cpu_seconds):>8}{counts}  {self.problem}".rstrip()
        )

    def excerpt(self) -> str:
        """The lines that report failures, with those that follow them, and the end of the log."""
        lines = [line for line in self.log.read_text(errors="replace").splitlines() if line[:2] not in ("◇ ", "✔ ")]
        marked = {number + step for number, line in enumerate(lines) if FAILURE.search(line) for step in range(4)}
        chosen = set(sorted(marked)[:EXCERPT_LINES]) | set(range(len(lines))[-EXCERPT_LINES // 2 :])
        return "\n".join(line[:EXCERPT_COLUMNS] for number, line in enumerate(lines) if number in chosen)


def duration(seconds: float) -> str:
    return "{}:{:02}".format(*divmod(round(seconds), 60))


def table(results: list[Result], seconds: float) -> str:
    """Longest first."""
    heading = f"{'suite':28}{'time':>8}{'CPU':>8}{'passed':>8}{'failed':>8}{'skipped':>8}"
    rows = [result.row() for result in sorted(results, key=lambda result: -result.seconds)]
    cpu = sum(result.cpu_seconds for result in results)
    return "\n".join([heading, *rows, f"{'all':28}{duration(seconds):>8}{duration(cpu):>8}"])


def totals(results: list[Result]) -> str:
    return ", ".join(f"{sum(getattr(r, kind) for r in results)} {kind}" for kind in ("passed", "failed", "skipped"))
