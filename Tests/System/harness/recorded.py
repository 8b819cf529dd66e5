"""The archives of data directories in Tests/Releases, and the clusters that run on them."""

import subprocess

from .cluster import Cluster
from .embedded import EmbeddedCluster

BACKENDS = {"controller": "sqlite", "worker1": "file", "worker2": "sqlite", "worker3": "lmdb", "worker4": "lmdb"}
SETTINGS = {"heartbeat_ms": 200, "fail_after_ms": 1500, "replace_after_ms": 60_000}
"""The same as in the Swift cluster tests, which open recorded data directories too."""
TAR = ("tar", "--xattrs", "--xattrs-include=user.*")


def pack(directory, archive, members=("data",), omitted=()):
    """Leaves out the files that a server creates again."""
    excluded = [f"--exclude={name}" for name in ("lock", "ballast", "journal/reserve", *omitted)]
    options = ["--owner=0", "--group=0", "--numeric-owner", "--sort=name", "--sparse", "-I", "gzip -9n"]
    subprocess.run([*TAR, *options, *excluded, "-cf", archive, "-C", directory, *members], check=True)


def unpack(archive, directory):
    subprocess.run([*TAR, "--no-same-owner", "-xzf", archive, "-C", directory], check=True)


def cluster(binary, directory, shape):
    """`shape` has `nodes`, and may have `embedded` and `tokens`. Certificates expire, so they are not recorded."""
    kind = EmbeddedCluster if shape.get("embedded") else Cluster
    settings = SETTINGS | ({"security_folder": f"{directory}/security"} if "tokens" in shape else {})
    return kind(binary, directory, shape["nodes"], BACKENDS, settings)
