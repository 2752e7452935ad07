"""Syncs made from Python flush the drive's cache where the platform has F_FULLFSYNC."""

import errno
import fcntl
import os
from pathlib import Path

import pytest

import velocity
from velocity.py.runtime.files import sync_directory

F_FULLFSYNC = 51  # macOS


@pytest.fixture
def macos(monkeypatch):
    """Record the syncs. F_FULLFSYNC fails with macos["errno"], if that is set."""
    seen = {"calls": [], "errno": 0}

    def full_sync(fd, command):
        assert command == F_FULLFSYNC
        seen["calls"].append("full")
        if seen["errno"]:
            raise OSError(seen["errno"], os.strerror(seen["errno"]))

    monkeypatch.setattr(fcntl, "F_FULLFSYNC", F_FULLFSYNC, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", full_sync)
    monkeypatch.setattr(os, "fsync", lambda fd: seen["calls"].append("fsync"))
    return seen


def test_backup_and_restore_flush_the_drive(macos, tmp_path):
    with velocity.open() as db:
        db.backup(tmp_path / "backup")
    assert macos["calls"] == ["full", "full"]  # the file and its directory
    velocity.restore(tmp_path / "backup", tmp_path / "new")
    assert len(macos["calls"]) > 2 and "fsync" not in macos["calls"]


def test_a_file_system_without_it_gets_fsync(macos, tmp_path):
    macos["errno"] = errno.ENOTSUP
    sync_directory(tmp_path)
    assert macos["calls"] == ["full", "fsync"]


def test_a_failure_is_not_retried_and_reports_the_path(monkeypatch, tmp_path):
    """The system call itself fails, because this command has no argument; fsync would succeed."""
    monkeypatch.setattr(fcntl, "F_FULLFSYNC", fcntl.F_SETLK, raising=False)
    with pytest.raises(OSError) as raised:
        sync_directory(tmp_path)
    assert (raised.value.filename, raised.value.errno) == (str(tmp_path), errno.EFAULT)


def test_no_other_module_calls_fsync():
    sources = Path(velocity.__file__).parent.rglob("*.py")
    assert [path.name for path in sources if "os.fsync" in path.read_text(encoding="utf-8")] == [
        "files.py"
    ]
