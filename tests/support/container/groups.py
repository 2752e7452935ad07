"""Memory cgroups for child processes. Each is a new child of this process's own cgroup."""

import os
import sys
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from support.processes.children import TESTS
from support.processes.programs import Program
from velocity.py.platform import cgroup

MIB = 1 << 20
# The shell enters the group before it becomes the command, so that all its memory counts.
ENTER = 'echo $$ > "$0/cgroup.procs" && exec "$@"'


class Group:
    """Starts processes in a cgroup."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.programs: list[Program] = []

    def python(self, *arguments: object, **options: Any) -> Program:
        command = ["sh", "-c", ENTER, self.directory, sys.executable, *map(str, arguments)]
        path = os.pathsep.join([str(TESTS), *sys.path])
        program = Program(command, text=True, env=os.environ | {"PYTHONPATH": path}, **options)
        self.programs.append(program)
        return program


def _set_limit(directory: Path, is_v1: bool, limit: int) -> None:
    """Limit the memory, and allow no swap. Only a kernel that counts swap has the second file."""
    memory, swap = ("limit_in_bytes", "memsw.limit_in_bytes") if is_v1 else ("max", "swap.max")
    (directory / f"memory.{memory}").write_text(str(limit))
    if (file := directory / f"memory.{swap}").exists():
        file.write_text(str(limit if is_v1 else 0))


@contextmanager
def limited_group(limit: int) -> Iterator[Group]:
    """Yield a new group with a limit in bytes, or skip the test. Its processes end with it.

    In cgroup v2, the own group must already pass the memory controller on to its children.
    """
    if os.environ.get("LD_PRELOAD"):
        pytest.skip("malloc lacks its usual sizes under a sanitizer")
    is_v1, own = cgroup._groups()
    if not own or not os.access(own[0], os.W_OK):
        pytest.skip("cannot create a memory cgroup on this machine: it has no writable one")
    directory = Path(own[0], f"velocity-test-{uuid.uuid4().hex}")
    try:
        directory.mkdir()
    except OSError as error:
        pytest.skip(f"cannot create a memory cgroup on this machine: {error}")
    group = Group(directory)
    try:
        if not (directory / "memory.stat").exists():
            pytest.skip("cannot create a memory cgroup on this machine: it is not delegated")
        _set_limit(directory, is_v1, limit)
        yield group
    finally:
        for program in group.programs:
            program.kill()
            program.communicate()
        directory.rmdir()
