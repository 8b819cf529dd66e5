"""The kinds of test suite, and the command that runs each."""

import dataclasses
import pathlib
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]


@dataclasses.dataclass(frozen=True)
class Options:
    """What the user chose for all suites of a run."""

    products: pathlib.Path = ROOT / ".build/debug"
    logs: pathlib.Path = ROOT / ".build/test-logs"
    patterns: tuple[str, ...] = ()
    seed: int | None = None
    unittest_options: tuple[str, ...] = ()
    is_background: bool = False


@dataclasses.dataclass(frozen=True, kw_only=True)
class Suite:
    name: str
    groups: str
    """Names separated by spaces."""
    environment: dict[str, str] = dataclasses.field(default_factory=dict)
    runs_alone: bool = False
    """It measures, or keeps every core busy."""
    has_own_network: bool = False
    minutes: float = 20
    """After this time the suite counts as hung. It is not an expected duration."""

    @property
    def is_short(self) -> bool:
        """Whether it leaves out the example backends and most of the slowest tests' seeds, as `swift test` does."""
        return "short" in self.groups.split()

    def command(self, options: Options) -> list[str]:
        raise NotImplementedError


@dataclasses.dataclass(frozen=True, kw_only=True)
class Swift(Suite):
    """Tests of one target. `only` and `omit` are patterns for the names that follow the target's."""

    target: str
    only: str = ""
    omit: str = ""
    is_serial: bool = True
    """Many tests block a thread on the disk, which would starve concurrent tests that wait for each other."""

    def command(self, options):
        # Not `swift test`, because two of those wait for one lock.
        command = [str(options.products / "kvstorePackageTests.xctest"), "--testing-library", "swift-testing"]
        wanted = f"(?=.*(?:{'|'.join(options.patterns)}))" if options.patterns else ""
        command += ["--filter", rf"^{wanted}{self.target}\.(?:{self.only})"]
        command += ["--skip", rf"^{self.target}\.(?:{self.omit})"] if self.omit else []
        # Tests/Support/CSerialTests limits the concurrency of `swift test`.
        concurrent = ["--experimental-maximum-parallelization-width", "999"]
        return command + (["--no-parallel"] if self.is_serial else concurrent)


@dataclasses.dataclass(frozen=True, kw_only=True)
class Python(Suite):
    """The unittest modules of a directory that match `only` but not `omit`."""

    directory: str
    only: str = "test_*.py"
    omit: str = ""
    python: str = ""
    """A virtual environment in .build that has the packages which the tests import."""

    def files(self) -> list[pathlib.Path]:
        found = (ROOT / self.directory).glob(self.only)
        return sorted(path for path in found if not (self.omit and path.match(self.omit)))

    def command(self, options):
        python = str(ROOT / ".build" / self.python / "bin/python") if self.python else sys.executable
        patterns = [word for pattern in options.patterns for word in ("-k", pattern)]
        modules = [path.stem for path in self.files()]
        script = [python, "-P", str(ROOT / "Tests/Runner/python_suite.py"), str(ROOT / self.directory)]
        return [*script, *patterns, *options.unittest_options, *modules]


@dataclasses.dataclass(frozen=True, kw_only=True)
class Program(Suite):
    """A shell command that counts as one test. TEST_SEED holds the run's seed, if it has one."""

    line: str

    def command(self, options):
        return ["bash", "-euo", "pipefail", "-c", self.line]
