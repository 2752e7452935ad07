"""Copying a file-level backup over a newer database gives the backup's documents, or open fails."""

import shutil

import pytest

import velocity
from support.crash.files import image
from velocity import CorruptionError

pytestmark = pytest.mark.needs("directory")

COUNT = 500


def write(db, value):
    users = db["users"] if "users" in db.list_collections() else db.create_collection("users")
    users.put_many((str(n), {"value": value}) for n in range(COUNT))


def nothing(store, db):
    db.close()


def compacted(store, db):
    db.compact()
    db.close()


def opened_again(store, db):
    db.close()
    db = store.open()
    db["users"].put("more", {"value": "spoilt"})
    db.close()


def compacted_then_written(store, db):
    db.compact()
    db["users"].put("more", {"value": "spoilt"})
    db.close()


@pytest.mark.parametrize("backup", ["closed", "open"])
@pytest.mark.parametrize("then", [nothing, compacted, opened_again, compacted_then_written])
def test_copy_over_existing_files_is_consistent_or_rejected(durable, tmp_path, backup, then):
    durable.verified = False
    db = durable.open()
    write(db, "good")
    if backup == "closed":
        db.close()
        shutil.copytree(durable.path, tmp_path / "backup")
        db = durable.open()
    else:
        db.compact()  # seals the segment, so that later writes start a new one
        db.flush()
        image(durable.path, tmp_path / "backup")
    write(db, "spoilt")
    then(durable, db)
    shutil.copytree(tmp_path / "backup", durable.path, dirs_exist_ok=True)
    ok = velocity.verify(durable.path).ok
    try:
        db = durable.open()
    except CorruptionError as error:
        assert "into an empty directory" in str(error)
        assert not ok
    else:
        for _ in range(2):
            assert {document["value"] for document in db["users"].values()} == {"good"}
            assert len(db["users"]) == COUNT
            db.compact()
            db = durable.reopen()
    durable.close()
    shutil.rmtree(durable.path)
    shutil.copytree(tmp_path / "backup", durable.path)
    assert {document["value"] for document in durable.open()["users"].values()} == {"good"}


def test_backup_does_not_overwrite_database_files(tmp_path):
    with velocity.open(tmp_path) as db:
        db.create_collection("users").put("a", {})
        for file in list(tmp_path.iterdir()):
            with pytest.raises(velocity.BackupError, match="name is reserved in a data directory"):
                db.backup(file)
    assert velocity.verify(tmp_path).ok
