"""Hashes used as identities must differ for short inputs, on which XXH3 collides across nearby
seeds."""

import pytest

import velocity
from support.crash.files import image, segments


def test_restore_distinguishes_equal_ids_in_two_collections(tmp_path):
    ids = [str(n) for n in range(1000)]
    with velocity.open(tmp_path / "data", storage_mode="persistent") as db:
        for name in ("users", "orders"):
            db.create_collection(name).put_many((id, {}) for id in ids)
        db.backup(tmp_path / "full")
        db["users"].delete_many(ids)
        db.compact()
        assert not db.backup(tmp_path / "later", since=tmp_path / "full").full
    velocity.restore([tmp_path / "full", tmp_path / "later"], tmp_path / "new")
    with velocity.open(tmp_path / "new") as db:
        assert (len(db["users"]), len(db["orders"])) == (0, 1000)


def test_index_does_not_adopt_stored_keys_of_another_definition(tmp_path):
    with velocity.open(tmp_path / "data", storage_mode="persistent") as db:
        documents = db.create_collection("c")
        documents.put_many((str(n), {"at0": n, "at3": 1000 + n}) for n in range(100))
        documents.create_index("-at3", name="a")
    runs = image(tmp_path / "data", tmp_path / "runs")
    with velocity.open(tmp_path / "data", storage_mode="persistent") as db:
        db["c"].drop_index("a")
        db["c"].create_index("at0", name="a")
        image(tmp_path / "data", tmp_path / "now")
    (tmp_path / "now" / "MANIFEST").replace(
        runs / "MANIFEST"
    )  # a crash before the runs were stored
    with velocity.open(runs, storage_mode="persistent") as db:
        assert [d.id for d in db["c"].find({"at0": 7})] == ["7"]


def test_a_segment_compacted_in_another_copy_is_rejected(tmp_path):
    with velocity.open(tmp_path / "one", storage_mode="persistent") as db:
        documents = db.create_collection("c")
        for _ in range(2):
            documents.put_many((str(n), {"n": n}) for n in range(100))
    image(tmp_path / "one", tmp_path / "two")
    for copy in ("one", "two"):
        with velocity.open(tmp_path / copy, storage_mode="persistent") as db:
            db.compact()
    (ours,), (theirs,) = segments(tmp_path / "one"), segments(tmp_path / "two")
    theirs.replace(ours)
    with pytest.raises(velocity.CorruptionError, match="segment header does not match"):
        velocity.open(tmp_path / "one")
