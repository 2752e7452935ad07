"""A backup of any backend can be restored into an embedded database."""

import pytest

import velocity
from support.store import contents

pytestmark = pytest.mark.needs("backup")


def assert_restores(files, users, directory):
    velocity.restore(files, directory)
    with velocity.open(directory, create=False) as restored:
        assert contents(restored["users"]) == contents(users)
        assert [index.name for index in restored["users"].indexes] == ["n_1"]


@pytest.fixture
def full(db, users, tmp_path):
    users.put_many((f"u{n}", {"n": n}) for n in range(100))
    users.create_index("n")
    db.backup(tmp_path / "full.vdb")
    return tmp_path / "full.vdb"


def test_a_full_backup_restores_the_documents(users, full, tmp_path):
    assert_restores([full], users, tmp_path / "restored")


@pytest.mark.needs("single_node")  # the backup of a node is always a full one
def test_an_incremental_backup_restores_the_changes(db, users, full, tmp_path):
    users.update("u1", {"n": -1})
    users.delete("u2")
    db.backup(tmp_path / "incremental.vdb", since=full)
    assert_restores([full, tmp_path / "incremental.vdb"], users, tmp_path / "restored")


@pytest.mark.needs("stats")
def test_backup_replaces_only_a_backup_or_an_empty_file(db, tmp_path):
    db.create_collection("orders").put("a", {})
    file = tmp_path / "orders.csv"
    file.write_text("id,total\n")
    with pytest.raises(velocity.BackupError, match="exists and is not a backup"):
        db.backup(file)
    assert file.read_text() == "id,total\n"
    assert list(tmp_path.glob("orders.*")) == [file]
    for size in (0, 4, 50, None):
        file.write_bytes(file.read_bytes()[:size])
        assert db.backup(file).documents == 1
        assert velocity.verify(file).ok
