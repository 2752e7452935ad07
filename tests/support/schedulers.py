"""Processes of Huey and APScheduler that tests kill, and the file in which they record events."""

import contextlib
import os
import signal
import sys
from collections import Counter
from pathlib import Path

from support.cluster.deployment import environment_for
from support.processes.programs import Program
from support.waiting import eventually


def record(directory, event):
    with open(Path(directory, "events"), "a") as file:
        file.write(f"{event}\n")


def events(directory):
    path = Path(directory, "events")
    return Counter(path.read_text().splitlines() if path.exists() else [])


def hold(directory, event):
    """Record an event, and wait until the test calls `open_gate`."""
    record(directory, event)
    eventually(Path(directory, "gate").exists, every=0.02)


def open_gate(directory):
    Path(directory, "gate").touch()


def kill_group(program):
    if program.returncode is None:
        os.killpg(program.pid, signal.SIGKILL)
        program.wait(timeout=None)


@contextlib.contextmanager
def running(module, *arguments):
    """Run a module in a process group of its own, which is killed at the end."""
    command = [sys.executable, "-m", module, *map(str, arguments)]
    with Program(command, env=environment_for(sys.executable), start_new_session=True) as program:
        try:
            yield program
        finally:
            kill_group(program)
