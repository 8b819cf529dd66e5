"""The process of one Python suite: python_suite.py DIRECTORY [unittest options] MODULE..."""

import pathlib
import signal
import sys
import unittest

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "System"))

from harness.processes import end_all
from harness.program import ROOT

if __name__ == "__main__":
    sys.path[:0] = [sys.argv[1], f"{ROOT}/Sources/Clients/Python"]
    # unittest would report a SystemExit as one test's error, and run the next test.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    try:
        unittest.main(None, argv=["Tests/run", *sys.argv[2:]], verbosity=2)
    finally:
        end_all()
