"""Compares the handovers per second of `kv lock` and `etcdctl lock`, each on three local nodes.

"looping": every contender runs `lock NAME -- true` in a loop, so the result includes process startup.
"queued": all contenders wait behind a holder, and the time starts at its release.
Needs Debian's etcd-server and etcd-client."""

import os
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import options
import report
from etcd import Etcd
from harness.ports import host_port
from harness.processes import inherited, output
from harness.waiting import eventually
from rounds import alternate
from servers import Store

HOLD = "echo $$; kill -STOP $$; date +%s.%N"


def add_options(parser):
    options.number(parser, "--contenders", 20, "spread evenly over the nodes")
    options.number(parser, "--seconds", 5.0, "per system and round", minimum=0)
    options.number(parser, "--rounds", 3)


def looping(commands, given):
    start = time.monotonic()

    def contend(command):
        count = 0
        while time.monotonic() < start + given.seconds:
            output([*command, "true"])
            count += 1
        return count

    with ThreadPoolExecutor(len(commands)) as pool:
        return sum(pool.map(contend, commands)) / (time.monotonic() - start)


def queued(commands, count_queued):
    with (
        ThreadPoolExecutor(len(commands)) as pool,
        subprocess.Popen([*commands[0], "sh", "-c", HOLD], stdout=subprocess.PIPE, env=inherited()) as holder,
    ):
        shell = int(holder.stdout.readline())
        try:
            times = pool.map(lambda command: float(output([*command, "date", "+%s.%N"])), commands)
            eventually(lambda: count_queued() == len(commands), "all contenders to queue")
            time.sleep(0.3)  # The last contender is still opening its watch.
        finally:
            os.kill(shell, signal.SIGCONT)
        return len(commands) / (max(times) - float(holder.stdout.read()))


def compare(given, kv, etcd):
    systems = {
        "etcd": [["etcdctl", "--endpoints", host_port(address)] for address in etcd.http.values()],
        "kv": [[kv.executable, "--url", kv.url(node)] for node in kv.nodes],
    }
    waiters = {
        "etcd": lambda: len(output([*systems["etcd"][0], "get", "bench/", "--prefix", "--keys-only"]).split()) - 1,
        "kv": lambda: len(kv.ask("/keys?prefix=bench/&limit=1000")["keys"]) - 1,
    }

    def commands(name):
        return [[*systems[name][index % 3], "lock", "bench", "--"] for index in range(given.contenders)]

    for label, test in (
        ("looping", lambda name: looping(commands(name), given)),
        ("queued", lambda name: queued(commands(name), waiters[name])),
    ):
        rounds = alternate(systems, given.rounds, test)
        yield label, *report.compared(*([found[name] for found in rounds] for name in ("kv", "etcd")), "{:.1f}".format)


def measure(given, folder):
    with Store(f"{folder}/kv").running() as store, Etcd("etcd", f"{folder}/etcd").running() as etcd:
        report.show(["handovers/s", "kv lock", "etcdctl lock", "ratio"], compare(given, store.cluster, etcd))
