"""A failed write to the memory-mapped log raises an error instead of killing the process."""

import os
import shutil
import subprocess
import sys
import textwrap
from contextlib import contextmanager

import pytest

from support.waiting import DEADLINE
from velocity import StorageError


def test_write_to_a_truncated_log_raises(durable):
    durable.verified = False
    db = durable.open(flush_interval=3600.0)
    users = db.create_collection("users")
    users.put_many((str(n), {"n": n}) for n in range(100))
    (segment,) = [p for p in durable.path.glob("*.seg") if p.stat().st_size and used(p)]
    os.truncate(segment, 0)
    with pytest.raises(StorageError, match="truncated by another program"):
        users.put("a", {"n": 1})
    assert "a" not in users
    assert len(users) == 100
    assert not db.health().ok
    with pytest.raises(StorageError):
        db.close()


def used(path):
    return path.read_bytes().rstrip(b"\0")


def test_writes_survive_loss_of_preallocated_pages(durable):
    """The pages after the last frame are allocated again."""
    db = durable.open(flush_interval=3600.0)
    users = db.create_collection("users")
    users.put("a", {"n": 1})
    (segment,) = [p for p in durable.path.glob("*.seg") if used(p)]
    os.truncate(segment, len(used(segment)) + 8 & ~7)
    users.put_many((str(n), {"n": n, "new name": "x" * 100}) for n in range(1000))
    db = durable.reopen()
    assert len(db["users"]) == 1001
    assert db["users"]["7"] == {"n": 7, "new name": "x" * 100}


FILL = """
    import errno, os, subprocess, sys
    import velocity

    place, mode = sys.argv[1:]
    db = velocity.open(f"{place}/data", storage_mode=mode, flush_interval=0.01)
    users = db.create_collection("users")
    users.put_many((str(n), {"n": n}) for n in range(300))
    db.flush()
    if "reflink" in place:
        subprocess.run(["cp", "-r", "--reflink=always", f"{place}/data", f"{place}/copy"], check=True)
    with open(f"{place}/fill", "ab", buffering=0) as file:
        size = 1 << 20
        while size:
            try:
                file.write(os.urandom(size))
                os.fsync(file.fileno())
            except OSError:
                size //= 4
    stored, refused = 300, 0
    while refused < 10:
        try:
            users.put(str(stored), {"n": stored, "new": "x" * 100})
            stored += 1
        except velocity.StorageError as error:
            assert error.errno == errno.ENOSPC, error
            refused += 1
    assert len(users) == stored
    assert not db.health().ok
    os.remove(f"{place}/fill")
    os.sync()
    users.put(str(stored), {"n": stored, "new": "y"})
    assert db.health().ok, db.health()
    db.close()
    with velocity.open(f"{place}/data") as db:
        assert {id: db["users"][id]["n"] for id in db["users"]} == {str(n): n for n in range(stored + 1)}
    assert velocity.verify(f"{place}/data").ok
"""


@contextmanager
def mounted(tmp_path, kind):
    """Mount a file system image of this kind. Yield None if mounting is not possible."""
    image, place = tmp_path / f"{kind}.img", tmp_path / f"reflink-{kind}"
    place.mkdir()
    with image.open("wb") as file:
        file.truncate(320 << 20)
    make = shutil.which(f"mkfs.{kind}", path=f"{os.environ['PATH']}:/usr/sbin:/sbin")
    if make is None:
        pytest.skip(f"needs mkfs.{kind}")
    done = not subprocess.run(
        [make, "-q", "-f", image], capture_output=True, timeout=DEADLINE
    ).returncode
    if (
        not done
        or subprocess.run(
            ["mount", "-o", "loop", image, place], capture_output=True, timeout=DEADLINE
        ).returncode
    ):
        yield None
        return
    try:
        yield place
    finally:
        subprocess.run(["umount", place], check=True, timeout=DEADLINE)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["btrfs", "xfs"])
def test_full_copy_on_write_file_system(tmp_path, durable_mode, kind):
    with mounted(tmp_path, kind) as place:
        if place is None:
            pytest.skip(f"cannot mount {kind} on this machine")
        command = [sys.executable, "-c", textwrap.dedent(FILL), str(place), durable_mode]
        done = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE)
        assert done.returncode == 0, done.stderr[-2000:]
