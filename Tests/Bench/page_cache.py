"""Evicts a running node's data files, and no other files, from the page cache."""

import contextlib
import ctypes
import mmap
import os
from ctypes import c_int, c_long, c_size_t, c_void_p

from machine import BenchError

LIBC = ctypes.CDLL(None, use_errno=True)
LIBC.mmap.argtypes, LIBC.mmap.restype = [c_void_p, c_size_t, c_int, c_int, c_int, c_long], c_long
LIBC.mincore.argtypes = [c_void_p, c_size_t, c_void_p]
LIBC.munmap.argtypes = [c_void_p, c_size_t]
SYS_PROCESS_MADVISE, MADV_PAGEOUT = 440, 21
CHUNK = 1 << 30
"""process_madvise handles less than 2 GiB per call."""
TOLERATED = 0.01
"""The share of pages that may stay cached. An idle node still touches a few."""


def evict(pid, directory):
    """Returns the share of pages that are still cached, and raises BenchError if that is more than TOLERATED.

    Raises PermissionError if the node has mapped its files and this process lacks CAP_SYS_NICE."""
    directory = os.path.realpath(directory)
    for _ in range(5):
        os.sync()  # Dirty pages cannot be evicted.
        _page_out(pid, directory)
        cached = total = 0
        for path in _backend_files(directory):
            with contextlib.suppress(FileNotFoundError), open(path, "rb", buffering=0) as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                pages = _residency(file.fileno())
                cached, total = cached + sum(page & 1 for page in pages), total + len(pages)
        if total and cached <= TOLERATED * total:
            return cached / total
    raise BenchError(f"eviction failed: {cached:,} of {total:,} pages in {directory} are still cached")


def bytes_read(pids):
    """The bytes that the processes have read from block devices."""
    total = 0
    for pid in pids:
        with open(f"/proc/{pid}/io") as file:
            total += next(int(line.split()[1]) for line in file if line.startswith("read_bytes:"))
    return total


def _backend_files(directory):
    for parent, directories, names in os.walk(directory):
        # The journal and the ballast hold no data that lookups read.
        directories[:] = [name for name in directories if name != ".kv"]
        yield from (os.path.join(parent, name) for name in names)


def _checked(result):
    if result == -1:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def _page_out(pid, directory):
    """posix_fadvise skips mapped pages. Stopping the node instead would not help, because startup reads its files."""
    with open(f"/proc/{pid}/maps") as file:
        mappings = [line.split()[0].split("-") for line in file if f" {directory}/" in line]
    process = os.pidfd_open(pid)
    try:
        for start, end in ((int(start, 16), int(end, 16)) for start, end in mappings):
            for address in range(start, end, CHUNK):
                vector = (c_size_t * 2)(address, min(CHUNK, end - address))
                _checked(LIBC.syscall(c_long(SYS_PROCESS_MADVISE), process, vector, c_size_t(1), MADV_PAGEOUT, 0))
    finally:
        os.close(process)


def _residency(descriptor):
    """One byte for each page of the file, whose lowest bit is set if the page is cached."""
    size = os.fstat(descriptor).st_size
    if size == 0:
        return b""
    pages = ctypes.create_string_buffer(-(-size // mmap.PAGESIZE))
    address = _checked(LIBC.mmap(None, size, mmap.PROT_READ, mmap.MAP_SHARED, descriptor, 0))
    try:
        _checked(LIBC.mincore(address, size, pages))
    finally:
        LIBC.munmap(address, size)
    return pages.raw
