"""Selects a scenario from the command line, and runs it in a temporary directory.

A scenario is a module with a docstring for `--help` and these functions:

    add_options(parser)     declares its options; the option or default `folder` is the parent of the data
    check(given)            optional; returns an error message if the options conflict
    measure(given, folder)  prints its tables, and may return an exit status; raises OSError if it fails
"""

import argparse
import importlib
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "System"))

from harness.processes import end_all, exit_on_signals
from harness.program import ROOT, is_optimized, say

sys.path.append(f"{ROOT}/Tests/System/Nemesis")

DEFAULT = "speed"
NAMES = (DEFAULT, "bystander", "redis-failover", "idle", "controller", "growth", "memory", "choice", "profile")


def module(name):
    return importlib.import_module("scenarios." + name.replace("-", "_"))


def overview():
    lines = [f"  {name:16}{module(name).__doc__.splitlines()[0]}" for name in NAMES]
    return "\n".join([f"scenarios (`run SCENARIO --help` lists the options; the default is {DEFAULT}):", *lines])


def parse(argv):
    """The scenario's module and its options. Exits with status 2 if the command line is invalid."""
    name, words = (argv[1], argv[2:]) if argv[1:] and argv[1] in NAMES else (DEFAULT, argv[1:])
    scenario = module(name)
    parser = argparse.ArgumentParser(
        f"run {name}", description=scenario.__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.set_defaults(scenario=name, folder=tempfile.gettempdir())
    scenario.add_options(parser)
    if name == DEFAULT and {"-h", "--help"} & set(words):
        parser.epilog = overview()
    given = parser.parse_args(words)
    if hasattr(scenario, "check") and (problem := scenario.check(given)):
        parser.error(problem)
    return scenario, given


def run(scenario, given):
    """The exit status. No server outlives the call, and only the logs of a failed run stay on the disk."""
    exit_on_signals()
    sys.stdout.reconfigure(line_buffering=True)
    folder, has_finished = None, False
    try:
        if (binary := shutil.which(os.environ.get("KV_EXECUTABLE", ""))) and not is_optimized(binary):
            print(f"Warning: {binary} is unoptimized, so the results are too slow. Use the binary of `make build`.")
        os.makedirs(given.folder, exist_ok=True)
        folder = tempfile.mkdtemp(prefix=f"bench-{given.scenario}-", dir=os.path.abspath(given.folder))
        status = scenario.measure(given, folder)
        has_finished = True
        return status or 0
    except (OSError, subprocess.SubprocessError) as error:
        say(f"FAILED: {error}")
        return 1
    finally:
        end_all()
        if folder is not None:
            clean(pathlib.Path(folder), keeps_logs=not has_finished)


def clean(folder, keeps_logs):
    """Each directory in `folder` belongs to one cluster, and has its logs at the top."""
    if not keeps_logs or not any(folder.glob("*/*.log")):
        shutil.rmtree(folder, ignore_errors=True)
        return
    for path in list(folder.glob("*/*")):
        if path.is_dir():
            shutil.rmtree(path, ignore_errors=True)
        elif path.suffix != ".log" and path.name != "cluster.json":
            path.unlink()
    say(f"the servers' logs are below {folder}")
