"""A backup of any backend can be restored into an embedded database."""

from __future__ import annotations

import pytest

import velocity
from support.store import contents

pytestmark = pytest.mark.needs("backup")


def test_a_full_and_an_incremental_backup_restore_the_documents(db, users, tmp_path):
    files = [tmp_path / "full.vdb", tmp_path / "incremental.vdb"]
    users.put_many((f"u{n}", {"n": n}) for n in range(100))
    users.create_index("n")
    db.backup(files[0])
    users.update("u1", {"n": -1})
    users.delete("u2")
    db.backup(files[1], since=files[0])
    velocity.restore(files, tmp_path / "restored")
    with velocity.open(tmp_path / "restored", create=False) as restored:
        assert contents(restored["users"]) == contents(users)
        assert [index.name for index in restored["users"].indexes] == ["n_1"]
