"""A backup of a served database is written to the client's files."""

import threading

import pytest

import velocity
from support.waiting import join
from velocity import BackupError


@pytest.fixture
def users(served):
    """The collection in the server's process, and a client's handle of the database."""
    address, db = served
    users = db.create_collection("users", consistency="strong")
    users.put_many((f"u{n}", {"n": n, "x": "y" * 100}) for n in range(20_000))
    with velocity.connect(address) as remote:
        yield users, remote


def contents(users):
    return [(d.id, d.version, d.modified, d.fields) for d in users.scan()]


def test_backup_is_written_by_the_client(users, tmp_path):
    here, remote = users
    progress_counts = []
    report = remote.backup(tmp_path / "mon", progress=progress_counts.append)
    assert (report.full, report.changes) == (True, 20_000)
    assert progress_counts == sorted(progress_counts) and progress_counts
    remote["users"].update("u7", {"more": 1})
    assert remote.backup(tmp_path / "tue", since=tmp_path / "mon").changes == 1
    velocity.restore([tmp_path / "mon", tmp_path / "tue"], tmp_path / "new")
    with velocity.open(tmp_path / "new") as new:
        assert contents(new["users"]) == contents(here)
        new.backup(tmp_path / "other")
    with pytest.raises(BackupError, match="another database"):
        remote.backup(tmp_path / "wed", since=tmp_path / "other")
    assert not (tmp_path / "wed").exists()


def test_aborted_backup_leaves_no_file_or_thread(users, tmp_path):
    _, remote = users

    def stop(count):
        raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        remote.backup(tmp_path / "mon", progress=stop)
    assert not (tmp_path / "mon").exists()
    assert remote["users"].count() == 20_000
    writers = [each for each in threading.enumerate() if each.name == "velocity-backup"]
    for each in writers:
        join(each)
