"""A forked child holds none of its parent's data files."""

import ctypes
import os
import signal
import sys
from contextlib import suppress
from pathlib import Path

import pytest

import velocity
from support.processes.children import run_in_fork
from support.waiting import DEADLINE, eventually, waitpid

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")


def files_held(directory, pid="self"):
    """Names of the files in a directory that a process has open or mapped."""
    maps = Path(f"/proc/{pid}/maps").read_text().splitlines()
    assert maps, "the process has exited"
    paths = [line.split(maxsplit=5)[-1] for line in maps]
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(FileNotFoundError):
            paths.append(os.readlink(descriptor))
    return {os.path.relpath(path, directory) for path in paths if path.startswith(str(directory))}


@pytest.mark.parametrize("read_only", [False, True])
def test_a_fork_without_python_hooks_releases_all_files(read_only, tmp_path, small_segments):
    with velocity.open(tmp_path) as db:
        users = db.create_collection("users")
        for n in range(100):
            users.put(str(n), {"data": bytes(1000)})
    with velocity.open(tmp_path, read_only=read_only) as db:
        if not read_only:
            db["users"].put("new", {})
        assert db["users"]["0"] == {"data": bytes(1000)}
        assert {".seg", ".run"} <= {Path(name).suffix for name in files_held(tmp_path)}
        # The parent inspects the child, in which Python can block on the parent's other threads.
        libc = ctypes.PyDLL(None)
        pid = libc.fork()
        if pid == 0:
            try:
                libc.sleep(int(DEADLINE) + 1)
            finally:
                os._exit(0)
        try:
            eventually(lambda: not files_held(tmp_path, pid))
        finally:
            os.kill(pid, signal.SIGKILL)
        assert os.waitstatus_to_exitcode(waitpid(pid)[1]) == -signal.SIGKILL
        assert len(db["users"].get_many(str(n) for n in range(100))) == 100


def test_a_fork_keeps_other_files_with_reused_descriptors(tmp_path):
    with velocity.open(tmp_path / "data") as db:
        db.create_collection("users").put("a", {})
    (tmp_path / "mine").write_bytes(b"x")
    descriptors = [os.open(tmp_path / "mine", os.O_RDONLY) for _ in range(20)]

    def read_all():
        assert {os.read(descriptor, 1) for descriptor in descriptors} == {b"x"}

    try:
        assert run_in_fork(read_all) == ""
    finally:
        for descriptor in descriptors:
            os.close(descriptor)
