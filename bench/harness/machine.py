"""Describes the hardware and software that the benchmarks run on."""

import os
import platform
import re
import shutil
import subprocess
import sysconfig
import time
from pathlib import Path

from bench.harness.interpreters import ON_314, version_of


def _first(path: str, prefix: str) -> str:
    try:
        for line in Path(path).read_text().splitlines():
            if line.startswith(prefix):
                return line.partition(":")[2].strip()
    except OSError:
        pass
    return "unknown"


def processor() -> str:
    return _first("/proc/cpuinfo", "model name")


def memory_gib() -> int:
    total = _first("/proc/meminfo", "MemTotal")
    return round(int(total.split()[0]) / 2**20) if total != "unknown" else 0


def process_cpu_ns(pid: int) -> int:
    """Return the CPU time that all threads of a process have used."""
    return time.clock_gettime_ns(~pid << 3 | 2)  # what clock_getcpuclockid returns on Linux


def cpu_ns(pid: int) -> int:
    """Return the CPU time that this process and the server *pid* have used, with all threads."""
    return time.process_time_ns() + process_cpu_ns(pid)


def filesystem(directory: Path) -> str:
    """Return the type of the file system that contains *directory*."""
    best = ("", "unknown")
    for line in Path("/proc/mounts").read_text().splitlines():
        _, mount, kind = line.split()[:3]
        inside = directory.resolve().is_relative_to(mount)
        if inside and len(mount) >= len(best[0]):
            best = (mount, kind)
    return best[1]


def python() -> str:
    threading = ", free-threaded" if sysconfig.get_config_var("Py_GIL_DISABLED") else ""
    optimised = "--enable-optimizations" in (sysconfig.get_config_var("CONFIG_ARGS") or "")
    return f"CPython {platform.python_version()} ({'PGO' if optimised else 'no PGO'}{threading})"


def package_versions(*packages: str) -> list[str]:
    """Return the name and version of each Python package."""
    found = []
    for package in packages:
        version = version_of(package)
        where = " on Python 3.14" if package in ON_314 else ""
        found.append(f"{package} {version}{where}" if version else f"{package} not installed")
    return found


def program_version(program: str) -> str:
    """Return the name and version of a program on the PATH."""
    if shutil.which(program) is None:
        return f"{program} not installed"
    done = subprocess.run([program, "--version"], stdout=subprocess.PIPE, text=True, check=True)
    number = re.search(r"\d+(\.\d+)+", done.stdout)
    return f"{program} {number[0]}" if number else program


def description(directory: Path) -> str:
    """Return a Markdown list of two lines: the hardware and the software."""
    import velocity
    from velocity._core import engine

    kernel = platform.release().partition("-")[0]
    return (
        f"- Hardware: {processor()}, {os.cpu_count()} CPUs, {memory_gib()} GiB of memory.\n"
        f"- Software: {platform.system()} {kernel}, {filesystem(directory)}, {python()}, "
        f"VelocityDB {velocity.__version__} ({engine.BUILD} build)."
    )
