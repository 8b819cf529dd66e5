"""The runner must never report success for a suite that failed, hung or did not run."""

import contextlib
import io
import itertools
import os
import pathlib
import re
import subprocess
import tempfile
import unittest
from unittest import mock

import catalog
import command
import schedule
from harness.waiting import eventually
from results import Result
from suites import ROOT, Options, Program, Python, Swift

SWIFT = Swift(name="swift", groups="", target="Tests")
MODULE = """
import unittest
class Tests(unittest.TestCase):
    def test_passes(self): pass
    def test_is_skipped(self): self.skipTest("no")
    def test_fails_twice(self):
        for number in range(2):
            with self.subTest(number): self.fail("the reason")
"""


def program(name, line, **more):
    return Program(name=name, groups="", line=line, **more)


class RunTests(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def run_suites(self, *suites, **options):
        with contextlib.redirect_stdout(io.TextIOWrapper(io.BytesIO(), write_through=True)) as output:
            status = command.run(list(suites), Options(logs=self.directory, **options), 2, [])
        self.output = output.buffer.getvalue().decode()
        return status, self.output.splitlines()[-1]

    def python(self, text):
        (self.directory / "test_sample.py").write_text(text)
        return Python(name="sample", groups="", directory=str(self.directory))

    def test_counts_tests_and_repeats_failures(self):
        found = self.run_suites(self.python(MODULE), program("good", "true"), program("bad", "false | true; true"))
        self.assertEqual(found, (1, "2 passed, 2 failed, 1 skipped"))
        self.assertIn("AssertionError: the reason", self.output)

    def test_a_skip_for_a_missing_tool_fails_only_in_ci(self):
        suite = self.python(MODULE.replace('"no"', '"install helm"'))
        for variables, expected in (({"CI": "true"}, 1), ({}, 0)):
            with mock.patch.dict(os.environ):
                os.environ.pop("CI", None)
                os.environ.update(variables)
                self.assertEqual(self.run_suites(suite, patterns=("skipped",))[0], expected)
        self.assertIn("1 skipped", self.output)

    def test_consecutive_seeds_of_ci_sample_every_test_once(self):
        lines = "".join(f"    def test_{number}(self): print('ran', {number})\n" for number in range(10))
        suite, ran = catalog.sample(self.python(f"import unittest\nclass Tests(unittest.TestCase):\n{lines}")), []
        for commit in range(catalog.SHARES):
            self.assertEqual(self.run_suites(suite, seed=commit * 100_000)[0], 0)
            ran += map(int, re.findall(r"ran (\d+)", self.output))
        self.assertCountEqual(ran, range(10))

    def test_a_pattern_selects_tests(self):
        suite = self.python(MODULE)
        self.assertEqual(self.run_suites(suite, patterns=("passes",)), (0, "1 passed, 0 failed, 0 skipped"))
        self.assertEqual(self.run_suites(suite, patterns=("misspelt",)), (1, "0 passed, 0 failed, 0 skipped"))

    def test_a_suite_fails_if_it_runs_no_test(self):
        for text in ("", "import os; os._exit(0)", "import missing"):
            self.assertEqual(self.run_suites(self.python(text), program("good", "true"))[0], 1, text)

    def test_background_suites_have_the_lowest_priority_and_can_fail(self):
        suites = program("yields", "test $(nice) = 19"), program("bad", "false")
        self.assertEqual(self.run_suites(*suites, is_background=True), (1, "1 passed, 1 failed, 0 skipped"))

    def test_a_missing_build_fails(self):
        self.assertEqual(self.run_suites(SWIFT, products=self.directory), (1, "0 passed, 1 failed, 0 skipped"))

    def test_a_hung_suite_is_stopped_with_its_children(self):
        hung = program("hung", f"sleep 600 & echo $! >{self.directory}/pid; wait", minutes=0.05)
        self.assertEqual(self.run_suites(hung), (1, "0 passed, 1 failed, 0 skipped"))
        status = pathlib.Path("/proc", (self.directory / "pid").read_text().strip(), "status")
        eventually(lambda: "sleeping" not in subprocess.getoutput(f"cat {status}"), "the child has exited")

    def test_suites_overlap_with_different_ports_and_a_lone_suite_waits(self):
        meet = "cd {}; echo $TEST_PORTS >{}; until [ -e {} ]; do sleep 0.01; done; sleep 0.2; touch done-$TEST_PORTS"
        pair = [program(own, meet.format(self.directory, own, other), minutes=1) for own, other in ("ab", "ba")]
        lone = program("lone", f"cd {self.directory}; test -e done-$(cat a) -a -e done-$(cat b)", runs_alone=True)
        self.assertEqual(self.run_suites(lone, *pair), (0, "3 passed, 0 failed, 0 skipped"))
        self.assertEqual([(self.directory / name).read_text() for name in "ab"], ["12000-21999\n", "22000-31999\n"])

    def swift_counts(self, status, *lines):
        (self.directory / "log").write_text("\n".join(lines))
        result = Result.read(SWIFT, status, 0, self.directory / "log")
        return result.passed, result.failed, result.skipped

    def test_swift_output(self):
        lines = [
            '✘ Test "a (b)" recorded an issue at A.swift:1:1: Expectation failed',
            '✘ Test "a (b)" with 2 test cases failed after 0.1 seconds with 2 issues.',
            "✘ Test c(seed:) failed after 0.1 seconds with 1 issue.",
            '➜ Test d() skipped: "needs root"',
            "✘ Suite A failed after 0.2 seconds with 3 issues.",
        ]
        summary = "✘ Test run with 7 tests in 1 suite failed after 0.2 seconds with 3 issues."
        self.assertEqual(self.swift_counts(1, *lines, summary), (4, 2, 1))
        self.assertEqual(self.swift_counts(1, summary), (7, 1, 0))
        self.assertEqual(self.swift_counts(-11, "✔ Test e() passed after 0.1 seconds."), (0, 1, 0))


class CatalogTests(unittest.TestCase):
    def test_every_python_test_file_is_in_one_suite(self):
        whole = [suite for suite in catalog.SUITES if isinstance(suite, Python) and suite not in catalog.SAMPLES]
        listed = [path for suite in whole for path in suite.files()]
        files = [path for pattern in ("test_*.py", "long_*.py") for path in (ROOT / "Tests").rglob(pattern)]
        self.assertCountEqual(listed, [path for path in files if "unittest" in path.read_text() or path in listed])

    def test_every_swift_test_runs_in_test_all(self):
        suites = [suite for suite in catalog.select(["all"]) if isinstance(suite, Swift)]
        targets = re.findall(r'\btests\(\s*"(\w+)"', (ROOT / "Package.swift").read_text())
        self.assertEqual({suite.target for suite in suites}, set(targets))
        for target in targets:
            own = [suite for suite in suites if suite.target == target]
            selected = {
                "",
                *(suite.only for suite in own),
                *("|".join(s.only for s in pair) for pair in itertools.permutations(own, 2)),
            }
            # One suite takes whatever the others leave.
            omitted = {suite.omit for suite in own if not suite.only}
            self.assertTrue(omitted and omitted <= selected, target)

    def test_every_backend_has_one_conformance_suite(self):
        for backend in ("file", "sqlite", "lmdb", "memory", "new", "plugin:rocksdb", "plugin:new"):
            suites = catalog.select(["slow" if ":" in backend else "short"])
            patterns = [suite.environment.get("TEST_CONFORMANCE") for suite in suites]
            self.assertEqual(sum(bool(pattern and re.search(pattern, backend)) for pattern in patterns), 1, backend)

    def test_servers_run_after_the_storage_tests(self):
        first, second = ({suite.name for suite in suites} for suites, _ in command.stages(catalog.select(["short"]), 2))
        self.assertLessEqual({"conformance-file", "backends", "KVStorageTests-1"}, first)
        self.assertLessEqual({"readme", "killed-nodes", *catalog.SERVER_TARGETS}, second)

    def test_the_workflow_runs_every_long_job(self):
        jobs = re.search(r"job: \[(.*?)\]", (ROOT / ".github/workflows/ci.yml").read_text(), re.DOTALL)[1]
        self.assertCountEqual(re.findall(r"[\w-]+", jobs), [suite.name for suite in catalog.select(["long"])])

    def test_the_workflow_runs_every_step_and_the_steps_every_group(self):
        script = (ROOT / ".ci/run").read_text()
        steps = re.search(r"step: \[(.*?)\]", (ROOT / ".github/workflows/ci.yml").read_text())[1]
        self.assertCountEqual([*steps.split(", "), "long"], re.findall(r"^step_(\w+)\(", script, re.MULTILINE))
        groups = " ".join(re.findall(r"Tests/run((?: \w[\w-]*)+)", script)).split()
        self.assertEqual(catalog.select(["short", *groups]), catalog.select(["short", "all", "sample", "seeds"]))

    def test_names_are_unique(self):
        names = [*catalog.GROUPS, *(suite.name for suite in catalog.SUITES)]
        self.assertCountEqual(names, set(names))

    def test_ports_stay_below_the_ephemeral_range(self):
        for jobs in range(1, schedule.MAXIMUM_JOBS + 1):
            bounds = [int(port) for slot in range(jobs) for port in schedule.ports_of(slot, jobs).split("-")]
            self.assertEqual(bounds, sorted(set(bounds)))
            self.assertLess(bounds[-1], 32_768)

    def test_usage_errors_name_the_remedy(self):
        expected = {
            "lock": "'lock' is not a suite",
            "--list lock": "'lock' is not a suite",
            "runner doc-links -k x": "doc-links is a single test",
            "backup": "Run `make build`",
            "KVStorageTests --products /missing": "Run `make debug-build`",
        }
        options = {
            "capture_output": True,
            "text": True,
            "cwd": os.sep,
            "env": os.environ | {"KV_EXECUTABLE": "/missing"},
        }
        for arguments, message in expected.items():
            done = subprocess.run([ROOT / "Tests/run", *arguments.split()], **options)
            self.assertEqual(done.returncode, 2, arguments)
            self.assertIn(message, done.stderr)
