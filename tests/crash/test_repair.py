"""repair saves what can be read of a damaged database, and says what is lost."""

from __future__ import annotations

import random
import shutil

import pytest

import velocity
from velocity import BackupError, ConfigError, DatabaseLockedError
from velocity._core import engine

COUNT = 300


@pytest.fixture(params=["written", "compacted"])
def damaged(request, tmp_path):
    """A closed database with several segments, all of whose documents are known."""
    engine.segment_size_set(1 << 16)
    with velocity.open(tmp_path / "data", storage_mode="persistent") as db:
        users = db.create_collection("users", consistency="strong")
        for n in range(COUNT):
            users.put(f"u{n}", {"old": n})
        users.put_many(
            (f"u{n}", {"n": n, "x": random.Random(n).randbytes(500)}) for n in range(COUNT)
        )
        users.delete_many([f"u{n}" for n in range(0, COUNT, 10)])
        db.create_collection("dropped").put("a", {"b": 1})
        db.drop_collection("dropped")
        if request.param == "compacted":
            db.compact()
    engine.segment_size_set(0)
    return tmp_path / "data"


def contents(path):
    with velocity.open(path, create=False) as db:
        assert db.list_collections() == ["users"]
        assert db["users"].consistency == "strong"
        return {d.id: d.fields for d in db["users"].scan()}


def test_a_whole_database_comes_back_whole(damaged, tmp_path):
    report = velocity.repair(damaged, tmp_path / "new")
    assert report == velocity.RepairReport(True, COUNT - COUNT // 10, [])
    assert contents(tmp_path / "new") == contents(damaged)


@pytest.mark.parametrize("seed", range(12))
def test_what_is_not_damaged_is_saved(damaged, tmp_path, seed):
    """A few bytes anywhere: a document or few are lost, and named or placed."""
    wanted, chance = contents(damaged), random.Random(seed)
    file = chance.choice(sorted(damaged.glob("*.seg")))
    data = bytearray(file.read_bytes())
    at = chance.randrange(len(data) - 3)
    data[at : at + 3] = bytes(each ^ 255 for each in data[at : at + 3])
    file.write_bytes(data)
    report = velocity.repair(damaged, tmp_path / "new")
    found = contents(tmp_path / "new")
    assert report.documents == len(found)
    same = {id for id, fields in found.items() if wanted.get(id) == fields}
    assert len(same) >= len(wanted) - 25
    assert report.ok <= (found == wanted)
    assert all(str(file) in each for each in report.lost)
    assert file.read_bytes() == data


def test_a_damaged_manifest_is_used_as_far_as_it_can_be(damaged, tmp_path):
    wanted, manifest = contents(damaged), damaged / "MANIFEST"
    data = bytearray(manifest.read_bytes())
    data[17] ^= 1
    manifest.write_bytes(data)
    report = velocity.repair(damaged, tmp_path / "new")
    assert (report.ok, report.lost) == (False, [str(manifest)])
    assert contents(tmp_path / "new") == wanted


def test_without_a_manifest_documents_remain(damaged, tmp_path):
    wanted = contents(damaged)
    (damaged / "MANIFEST").unlink()
    report = velocity.repair(damaged, tmp_path / "new")
    assert report.lost == [str(damaged / "MANIFEST")]
    with velocity.open(tmp_path / "new", create=False) as db:
        users = db[db.list_collections()[0]]
        assert {d.id: [*d.fields.values()] for d in users.scan()} == {
            id: [*fields.values()] for id, fields in wanted.items()
        }


def test_a_lost_file_is_named(damaged, tmp_path):
    file = max(damaged.glob("*.seg"), key=lambda path: path.stat().st_size)
    file.unlink()
    report = velocity.repair(damaged, tmp_path / "new")
    assert str(file) in report.lost
    assert not report.ok


def test_what_is_refused(damaged, tmp_path):
    with pytest.raises(BackupError, match="in its place"):
        velocity.repair(damaged, damaged)
    with pytest.raises(BackupError, match="in its place"):
        velocity.repair(damaged, damaged / "new")
    (tmp_path / "full").mkdir()
    (tmp_path / "full" / "mine.txt").write_text("x")
    with pytest.raises(BackupError, match="is not empty"):
        velocity.repair(damaged, tmp_path / "full")
    for path in ("absent", "full"):
        with pytest.raises(ConfigError, match="there is no database"):
            velocity.repair(tmp_path / path, tmp_path / "new")
    with velocity.open(damaged), pytest.raises(DatabaseLockedError):
        velocity.repair(damaged, tmp_path / "new")
    assert not (tmp_path / "new").exists()
    shutil.rmtree(damaged)
