"""What the kernel knows: processor time, memory, the machine itself."""

import contextlib
import os
import pathlib
import platform
import shutil
import subprocess
import threading
import time
from collections.abc import Iterable

from harness.program import ROOT


class BenchError(OSError):
    """Why the benchmark can't go on, or must not be believed."""


def install(packages):
    if packages:
        subprocess.run([os.path.join(ROOT, ".ci", "install-packages"), *packages], check=True)


def has_library(name: str) -> bool:
    return bool(shutil.which("pkg-config")) and subprocess.run(["pkg-config", "--exists", name]).returncode == 0


def cpu_seconds(pids):
    """User and system time that the processes have used, all their threads included."""
    if None in pids:
        raise BenchError("a server has exited")
    # The clock ID of clock_getcpuclockid(3), which Python lacks. /proc counts in 10 ms, too coarse for short runs.
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)


def thread_seconds(pids: Iterable[int]) -> dict[tuple[str, int], float]:
    """The CPU time of each thread of the processes, by its name and ID."""
    found = {}
    for pid in pids:
        for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
            # A pool's thread can exit at any time.
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                nanoseconds = int((task / "schedstat").read_text().split()[0])
                found[(task / "comm").read_text().strip(), int(task.name)] = nanoseconds / 1e9
    return found


def memory(pid):
    """Resident bytes of a process: `anon` is its own, `file` is mapped and can be dropped by the kernel."""
    found = {}
    with open(f"/proc/{pid}/status") as file:
        for line in file:
            name, _, rest = line.partition(":")
            if name in ("VmRSS", "RssAnon", "RssFile", "VmHWM"):
                found[name] = int(rest.split()[0]) * 1024
    return {"resident": found["VmRSS"], "anon": found["RssAnon"], "file": found["RssFile"], "peak": found["VmHWM"]}


class PeakMemory(threading.Thread):
    """Samples the private memory of processes while it is entered, and keeps the largest number of bytes by PID."""

    INTERVAL = 0.1

    def __init__(self, pids: Iterable[int]) -> None:
        super().__init__()
        self.peaks, self.is_over = dict.fromkeys(pids, 0), threading.Event()

    def sample(self) -> None:
        for pid, peak in self.peaks.items():
            # A process that has exited keeps its peak. Its owner checks the exit status.
            with contextlib.suppress(FileNotFoundError, ProcessLookupError, KeyError):
                self.peaks[pid] = max(peak, memory(pid)["anon"])

    def run(self) -> None:
        while not self.is_over.wait(self.INTERVAL):
            self.sample()
        self.sample()

    def __enter__(self) -> dict[int, int]:
        self.start()
        return self.peaks

    def __exit__(self, *_: object) -> None:
        self.is_over.set()
        self.join()


def folder_bytes(path):
    """Bytes that the files below a folder take on the disk."""
    total = 0
    for parent, _, names in os.walk(path):
        for name in names:
            total += os.lstat(os.path.join(parent, name)).st_blocks * 512
    return total


def file_system(path):
    """Type of the file system that a folder is on."""
    path, best, found = os.path.realpath(path), "", "unknown"
    with open("/proc/self/mounts") as file:
        for line in file:
            _, point, kind, *_ = line.split()
            inside = path == point or path.startswith(point.rstrip("/") + "/")
            if inside and len(point) >= len(best):
                best, found = point, kind
    return found


def sync_micros(folder, count=200):
    """Median time of a 4 KiB append and fdatasync: what one durable write costs here at the least."""
    path = os.path.join(folder, "probe")
    descriptor = os.open(path, os.O_CREAT | os.O_WRONLY, 0o600)
    times = []
    try:
        os.posix_fallocate(descriptor, 0, count * 4096)
        os.fsync(descriptor)
        for _ in range(count):
            started = time.perf_counter()
            os.write(descriptor, b"\x55" * 4096)
            os.fdatasync(descriptor)
            times.append(time.perf_counter() - started)
    finally:
        os.close(descriptor)
        os.unlink(path)
    return round(sorted(times)[count // 2] * 1e6)


def describe(folder):
    """The machine, for the head of a report."""
    model = "unknown"
    with open("/proc/cpuinfo") as file:
        for line in file:
            if line.startswith("model name"):
                model = line.partition(":")[2].strip()
                break
    with open("/proc/meminfo") as file:
        total = int(next(file).split()[1]) * 1024
    return {
        "time": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()),
        "cpu": model,
        "cores": len(os.sched_getaffinity(0)),
        "memory_bytes": total,
        "kernel": platform.release(),
        "file_system": file_system(folder),
        "fdatasync_micros": sync_micros(folder),
        "load_average": [round(load, 2) for load in os.getloadavg()],
    }
