"""The program under test, and what the test says while it runs."""

import json
import os
import subprocess
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(os.path.dirname(os.path.dirname(HERE)))
RELEASE = "653c7a1e"
"""The commit of the release that rolling upgrades start from."""
RELEASED_KV = os.path.join(ROOT, ".build", "releases", RELEASE, "kv")


def say(text):
    print(f"{time.strftime('%H:%M:%S')} {text}", file=sys.stderr, flush=True)


def executable(build=True):
    """The path of `kv`: KV_EXECUTABLE, or built for release now if `build` allows it."""
    path = os.environ.get("KV_EXECUTABLE")
    if path is None:
        if not build:
            raise OSError("set KV_EXECUTABLE to the kv binary to test")
        subprocess.run(["make", "-C", ROOT, "build"], check=True, stdout=sys.stderr)
        path = os.path.join(ROOT, ".build", "release", "kv")
    path = os.path.abspath(path)
    if not os.access(path, os.X_OK):
        raise OSError(f"{path} is not an executable")
    return path


def is_optimized(path=None):
    """Whether this `kv`, or the one under test, is a release build."""
    done = subprocess.run([path or executable(), "version", "-o", "json"], capture_output=True, check=True)
    return json.loads(done.stdout)["optimized"]
