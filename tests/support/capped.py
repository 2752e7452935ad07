"""Runs a `velocity` command under a memory limit, and measures its peak. Requires Linux."""

import os
import re
import subprocess
import sys
from pathlib import Path

import velocity
from support.processes.programs import Program
from support.waiting import DEADLINE

CAP = 512_000_000  # bytes

# RLIMIT_DATA covers all private writable memory. The peak in rusage would include the parent's.
LAUNCHER = f"""
import atexit, pathlib, resource, runpy, sys
resource.setrlimit(resource.RLIMIT_DATA, ({CAP}, {CAP}))
atexit.register(lambda: sys.stderr.write(pathlib.Path("/proc/self/status").read_text()))
runpy.run_module("velocity", run_name="__main__")
"""
# By default glibc raises this threshold, and then keeps freed buffers in the arena of each thread.
# The peak then varies by a fifth between equal runs, depending on which threads got the work.
ALLOCATOR = {"MALLOC_MMAP_THRESHOLD_": str(128 << 10)}


class Capped(Program):
    def __init__(self, *arguments) -> None:
        words = [sys.executable, "-c", LAUNCHER, *map(str, arguments)]
        super().__init__(
            words,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            env=os.environ | ALLOCATOR,
        )

    @property
    def log(self) -> str:
        return self.stderr._unread().decode()

    @property
    def peak(self) -> int:
        """The most resident memory so far, in bytes."""
        status = Path(f"/proc/{self.pid}/status").read_text() if self.poll() is None else self.log
        return int(re.search(r"VmHWM:\s*(\d+)", status)[1]) << 10


def peak_of(*arguments) -> int:
    with Capped(*arguments) as program:
        assert program.wait(DEADLINE) == 0, program.log
        return program.peak


def two_sources(root: Path, count: int, size: int) -> list[Path]:
    """Return two directories. The second has ten times as many documents of `size` bytes."""
    return [_filled(root / f"times-{scale}", count * scale, size) for scale in (1, 10)]


def _filled(path: Path, count: int, size: int) -> Path:
    with velocity.open(path) as db:
        items = db.create_collection("items")
        items.create_index("n", unique=True)
        items.create_index("kind")
        for start in range(0, count, 50):
            numbers = range(start, start + 50)
            items.put_many((str(n), {"n": n, "kind": n % 7, "text": "x" * size}) for n in numbers)
    return path


def check_constant(peaks) -> None:
    small, large = peaks
    print(f"{small / 1e6:.0f} MB, and {large / 1e6:.0f} MB at ten times the data")
    assert large <= 1.2 * small, (small, large)
