"""repair recovers the readable data of a corrupt database, and reports what is lost."""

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


def test_intact_database_is_recovered_completely(damaged, tmp_path):
    report = velocity.repair(damaged, tmp_path / "new")
    assert report == velocity.RepairReport(True, COUNT - COUNT // 10, [])
    assert contents(tmp_path / "new") == contents(damaged)


@pytest.mark.parametrize("seed", range(12), indirect=True)
def test_uncorrupted_documents_are_recovered(damaged, tmp_path, seed):
    """Corrupting three bytes anywhere loses few documents, and the report names the file."""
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


def test_readable_part_of_a_corrupt_manifest_is_used(damaged, tmp_path):
    wanted, manifest = contents(damaged), damaged / "MANIFEST"
    data = bytearray(manifest.read_bytes())
    data[17] ^= 1
    manifest.write_bytes(data)
    report = velocity.repair(damaged, tmp_path / "new")
    assert (report.ok, report.lost) == (False, [str(manifest)])
    assert contents(tmp_path / "new") == wanted


def test_documents_are_recovered_without_a_manifest(damaged, tmp_path):
    wanted = contents(damaged)
    (damaged / "MANIFEST").unlink()
    report = velocity.repair(damaged, tmp_path / "new")
    assert report.lost == [str(damaged / "MANIFEST")]
    with velocity.open(tmp_path / "new", create=False) as db:
        users = db[db.list_collections()[0]]
        assert {d.id: [*d.fields.values()] for d in users.scan()} == {
            id: [*fields.values()] for id, fields in wanted.items()
        }


def test_missing_segment_is_reported(damaged, tmp_path):
    file = max(damaged.glob("*.seg"), key=lambda path: path.stat().st_size)
    file.unlink()
    report = velocity.repair(damaged, tmp_path / "new")
    assert str(file) in report.lost
    assert not report.ok


def test_invalid_source_or_target_is_rejected(damaged, tmp_path):
    with pytest.raises(BackupError, match="cannot repair a database in place"):
        velocity.repair(damaged, damaged)
    with pytest.raises(BackupError, match="cannot repair a database in place"):
        velocity.repair(damaged, damaged / "new")
    (tmp_path / "full").mkdir()
    (tmp_path / "full" / "mine.txt").write_text("x")
    with pytest.raises(BackupError, match="is not empty"):
        velocity.repair(damaged, tmp_path / "full")
    for path in ("absent", "full"):
        with pytest.raises(ConfigError, match="no database found"):
            velocity.repair(tmp_path / path, tmp_path / "new")
    with velocity.open(damaged), pytest.raises(DatabaseLockedError):
        velocity.repair(damaged, tmp_path / "new")
    assert not (tmp_path / "new").exists()
    shutil.rmtree(damaged)
