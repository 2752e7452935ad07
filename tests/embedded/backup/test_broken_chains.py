"""Writing, verifying and restoring report a chain of backups that is broken."""

import os
import re
import shutil
from pathlib import Path

import pytest

import velocity
from support.importing import run
from velocity import BackupError, CorruptionError

CHAIN = ["mon.vdb", "tue.vdb", "wed.vdb"]


@pytest.fixture
def db(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with velocity.open("shop", storage_mode="persistent") as db:
        users = db.create_collection("users")
        for since, file in zip([None, *CHAIN], CHAIN):
            users.put(file, {"padding": os.urandom(4000)})
            db.backup(file, since)
        yield db


def corrupt(file):
    """Change a document, so that the header and the catalog stay readable."""
    data = bytearray(Path(file).read_bytes())
    data[len(data) // 2] ^= 1
    Path(file).write_bytes(data)


def replace_by_backup_of(directory, file):
    with velocity.open(directory, storage_mode="persistent") as db:
        db.backup("other.tmp")
    os.replace("other.tmp", file)


LOSSES = {
    "missing": os.remove,
    "truncated": lambda file: os.truncate(file, 500),
    "replaced": lambda file: replace_by_backup_of("shop", file),
    "foreign": lambda file: replace_by_backup_of("other", file),
}


@pytest.mark.parametrize("loss", LOSSES)
@pytest.mark.parametrize(("lost", "next"), list(zip(CHAIN, CHAIN[1:])))
def test_a_lost_link_is_reported(db, loss, lost, next):
    LOSSES[loss](lost)
    pattern = f"the chain of wed.vdb is broken: the base backup of .*{next} is missing"
    report = velocity.verify("wed.vdb")
    assert not report.ok and re.match(pattern, report.errors[0])
    assert run("verify", "-d", "wed.vdb")[0] == 1
    with pytest.raises(BackupError, match=pattern):
        db.backup("thu.vdb", since="wed.vdb")
    code, errors = run("backup", "-d", "shop", "thu.vdb", "--since", "wed.vdb")
    assert code == 2 and "the chain of wed.vdb is broken" in errors
    assert not list(Path().glob("thu*"))
    with pytest.raises((BackupError, CorruptionError)):
        velocity.restore(list(filter(os.path.exists, CHAIN)), "restored")


@pytest.mark.parametrize("link", CHAIN[:-1])
def test_a_corrupt_link_fails_verification_unless_it_has_a_copy(db, link):
    shutil.copy(link, "saved")
    corrupt(link)
    [error] = velocity.verify("wed.vdb").errors
    assert "the chain of wed.vdb is broken" in error and link in error
    assert run("verify", "-d", "wed.vdb")[0] == 1
    with pytest.raises(CorruptionError, match=link):
        db.backup("thu.vdb", since=link)
    with pytest.raises(CorruptionError, match=link):
        velocity.restore(CHAIN, "restored")
    os.rename("saved", "saved.vdb")
    assert velocity.verify("wed.vdb").ok


def test_an_intact_chain_is_silent_under_any_names(db):
    os.rename("mon.vdb", "zzz.vdb")
    assert run("verify", "-d", "wed.vdb") == (0, "")
    assert run("backup", "-d", "shop", "thu.vdb", "--since", "wed.vdb") == (0, "")
    assert run("backup", "-d", "shop", "thu.vdb", "--since", "wed.vdb") == (0, "")


@pytest.mark.parametrize(
    ("listed", "reason"),
    [
        ("tue wed", "must directly follow its base backup, .*mon.vdb"),
        ("mon wed", "must directly follow its base backup, .*tue.vdb"),
        ("mon wed tue", "must directly follow its base backup, tue.vdb"),
        ("mon tue tue", "the same backup"),
        ("mon tue mon", "It is a full backup"),
        ("foreign tue", "different databases"),
    ],
)
def test_restore_gives_the_reason(db, listed, reason):
    replace_by_backup_of("other", "foreign.vdb")
    with pytest.raises(BackupError, match=reason):
        velocity.restore([f"{name}.vdb" for name in listed.split()], "restored")
    assert not os.path.exists("restored")


def test_restore_reports_a_link_that_is_nowhere(db):
    os.remove("tue.vdb")
    code, errors = run("restore", "-d", "restored", "mon.vdb", "wed.vdb")
    assert code == 2 and "Its chain is broken" in errors


def test_a_full_backup_in_place_of_an_incremental_one_is_reported(db):
    for n in range(3):
        db["users"].put("mon.vdb", {"n": n})
    db.close()
    with velocity.open("shop", history_size=0) as db:
        db.compact()
    code, errors = run("backup", "-d", "shop", "thu.vdb", "--since", "wed.vdb")
    assert code == 0 and "thu.vdb is a full backup and starts a new chain" in errors
    assert velocity.restore("thu.vdb", "restored") == 3
