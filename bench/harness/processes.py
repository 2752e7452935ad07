"""Starts groups of processes, and measures their CPU time."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from bench.harness.command import ROOT
from bench.harness.machine import process_cpu_ns

TICK_NS = 10**9 // os.sysconf("SC_CLK_TCK")


@contextmanager
def python_process(*arguments: str, **options: Any) -> Iterator[subprocess.Popen[str]]:
    """Run Python in the repository. Afterwards, kill it and all processes that it has started."""
    command = [sys.executable, *arguments]
    with subprocess.Popen(command, cwd=ROOT, text=True, start_new_session=True, **options) as child:
        try:
            yield child
        finally:
            with suppress(ProcessLookupError):
                os.killpg(child.pid, signal.SIGKILL)


def read_line(process: subprocess.Popen[str]) -> str:
    """Return the next line of a process's output. Raise RuntimeError if the output has ended."""
    if not (line := process.stdout.readline()):
        raise RuntimeError(f"{process.args!r:.200} exited without a reply")
    return line.strip()


def _worker_of(process: Path) -> int | None:
    """Return the pid of the worker if this entry of /proc is its delegate, which is detached."""
    arguments = (process / "cmdline").read_bytes().split(b"\0")
    is_delegate = len(arguments) > 3 and b"shared.delegate_main" in arguments[2]
    return int(arguments[3]) if is_delegate and arguments[3].isdigit() else None


def tree_cpu_ns(roots: Iterable[int]) -> int:
    """Return the CPU time of these processes and all their descendants, living or reaped.

    A running delegate counts as a child of its worker.
    """
    children: dict[int, list[int]] = {}
    reaped: dict[int, int] = {}
    for path in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # the process has exited
            fields = (path / "stat").read_text().rpartition(")")[2].split()
            children.setdefault(_worker_of(path) or int(fields[1]), []).append(int(path.name))
            reaped[int(path.name)] = (int(fields[13]) + int(fields[14])) * TICK_NS
    total, pending = 0, list(roots)
    while pending:
        pid = pending.pop()
        pending += children.get(pid, [])
        with suppress(OSError):
            total += process_cpu_ns(pid) + reaped.get(pid, 0)
    return total
