"""What the figures were measured on."""

import os
import platform
import statistics
import sys
import time
from dataclasses import dataclass
from pathlib import Path

PROBES = 200
PAGE_BYTES = 4096
MEMORY_ONLY = frozenset({"tmpfs", "ramfs"})


@dataclass(frozen=True)
class Machine:
    """Where a measurement ran.

    Attributes:
        hardware: the processor, memory, Python and file system, which stay the same from run to run.
        sync_ms: the time to overwrite and sync one page, which does not.
    """

    hardware: str
    sync_ms: float

    def __str__(self) -> str:
        return f"{self.hardware}, {self.sync_ms:.2f} ms to overwrite and sync one page"


def file_system(directory: Path) -> str:
    """The kind of file system that holds this directory, or "unknown" where the system does not say."""
    mounts = Path("/proc/mounts")
    if not mounts.exists():
        return "unknown"
    best, kind = "", "unknown"
    for line in mounts.read_text().splitlines():
        _, point, name, *_ = line.split()
        if len(point) >= len(best) and directory.resolve().is_relative_to(point):
            best, kind = point, name
    return kind


def sync_ms(directory: Path) -> float:
    """The median time to overwrite one page of an existing file and make it durable."""
    path = directory / f"sync-probe-{os.getpid()}"
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT)
    sync = getattr(os, "fdatasync", os.fsync)
    try:
        os.pwrite(descriptor, bytes(PAGE_BYTES), 0)
        os.fsync(descriptor)
        times_ms = []
        for number in range(PROBES):
            page = bytes([number]) * PAGE_BYTES
            began = time.perf_counter()
            os.pwrite(descriptor, page, 0)
            sync(descriptor)
            times_ms.append((time.perf_counter() - began) * 1000)
    finally:
        os.close(descriptor)
        path.unlink()
    return statistics.median(times_ms)


def describe(directory: Path) -> Machine:
    """This machine, with the disk that holds a directory."""
    memory_bytes = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    parts = (
        _processor(),
        f"{os.cpu_count()} cores",
        f"{memory_bytes / 2**30:.0f} GiB",
        platform.system(),
        f"{platform.python_implementation()} {sys.version.split()[0]}",
        file_system(directory),
    )
    return Machine(", ".join(parts), sync_ms(directory))


def _processor() -> str:
    cpuinfo = Path("/proc/cpuinfo")
    if cpuinfo.exists():
        for line in cpuinfo.read_text().splitlines():
            if line.startswith("model name"):
                return line.split(":", 1)[1].strip()
    return platform.processor() or platform.machine()
