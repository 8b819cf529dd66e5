"""The process of one Python suite: python_suite.py DIRECTORY [unittest options] MODULE..."""

import os
import pathlib
import signal
import sys
import unittest
from collections.abc import Iterator

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "System"))

from harness.processes import end_all
from harness.program import ROOT


def cases(test: unittest.TestSuite | unittest.TestCase) -> Iterator[unittest.TestCase]:
    if isinstance(test, unittest.TestCase):
        yield test
    else:
        for part in test:
            yield from cases(part)


class Runner(unittest.TextTestRunner):
    """With TEST_SHARES=N, runs every Nth test and at least one, beginning with the one that TEST_SEED selects."""

    def run(self, test):
        if "TEST_SHARES" in os.environ and (tests := list(cases(test))):
            shares = min(int(os.environ["TEST_SHARES"]), len(tests))
            first = int(os.environ.get("TEST_SEED", "0")) % int(os.environ["TEST_SHARES"]) % shares
            test = unittest.TestSuite(tests[first::shares])
        return super().run(test)


if __name__ == "__main__":
    sys.path[:0] = [sys.argv[1], f"{ROOT}/Sources/Clients/Python"]
    # unittest would report a SystemExit as one test's error, and run the next test.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    try:
        unittest.main(None, argv=["Tests/run", *sys.argv[2:]], testRunner=Runner, verbosity=2)
    finally:
        end_all()
