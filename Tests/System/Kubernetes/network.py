"""A private network for pods. Entering it moves this process into new network and mount namespaces, and needs root."""

import contextlib
import ctypes
import itertools
import os
import subprocess

CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000


def run(*lines):
    for line in lines:
        subprocess.run(line.split(), check=True)


class Network:
    """Create it before any thread, because threads do not follow their process into a namespace."""

    def __init__(self, directory):
        if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET | CLONE_NEWNS) != 0:
            raise OSError(ctypes.get_errno(), "cannot create namespaces; this test needs root")
        self.numbers, self.published = itertools.count(2), None
        self.hosts, self.resolver = directory / "hosts", directory / "nsswitch.conf"
        self.resolver.write_text("hosts: files\n")
        self.hosts.touch()
        self.publish({})
        os.makedirs("/run/netns", exist_ok=True)
        run(
            "mount --make-rprivate /",
            "mount -t tmpfs tmpfs /run/netns",
            f"mount --bind {self.hosts} /etc/hosts",
            f"mount --bind {self.resolver} /etc/nsswitch.conf",
            "ip link set lo up",
            "ip link add pods address 02:00:00:00:00:01 type bridge",
            "ip address add 10.77.0.1/16 dev pods",
            "ip link set pods up",
        )

    def publish(self, addresses):
        """Replaces all names. A single write of constant length keeps readers from seeing an empty file."""
        text = "".join(
            f"{address} {name}\n" for name, address in sorted({"localhost": "127.0.0.1", **addresses}.items())
        )
        if text != self.published:
            with self.hosts.open("r+") as file:
                file.write(text.ljust(4_000) + "\n")
            self.published = text

    @contextlib.contextmanager
    def namespace(self):
        """Yields the path of a new network namespace, and its address, which no earlier pod had."""
        number = next(self.numbers)
        name, address = f"pod{number}", f"10.77.{number // 250}.{number % 250 + 2}"
        run(
            f"ip netns add {name}",
            f"ip link add {name} type veth peer name eth0 netns {name}",
            f"ip link set {name} master pods up",
            f"ip -n {name} address add {address}/16 dev eth0",
            f"ip -n {name} link set eth0 up",
            f"ip -n {name} link set lo up",
        )
        try:
            yield f"/run/netns/{name}", address
        finally:
            run(f"ip link delete {name}", f"ip netns delete {name}")
