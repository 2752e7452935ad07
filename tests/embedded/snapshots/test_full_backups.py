"""A full backup has the state at its beginning, or a later one if its snapshot cannot last."""

import pytest

import velocity
from support.stalled_backup import stalled_backup
from support.threads import running
from support.waiting import eventually

pytestmark = pytest.mark.needs("internals")

COUNT = 10_000


def contents(db):
    return {name: {id: each["turn"] for id, each in db[name].items()} for name in db}


def write(collection, turn, step=1):
    for n in range(0, COUNT, step):
        collection.put(f"d{n}", {"turn": turn, "pad": "x" * 300})


def restored(folder):
    velocity.restore(folder / "backup", folder / "new")
    with velocity.open(folder / "new") as db:
        return contents(db)


def change(collection):
    write(collection, 1, 3)
    collection.delete_many(f"d{n}" for n in range(0, COUNT, 7))
    collection.put("new", {"turn": 1})


def test_later_writes_are_not_in_the_backup(db, tmp_path):
    for name in "ab":
        write(db.create_collection(name), 0)
    before = contents(db)
    with stalled_backup(db, tmp_path / "backup"):
        change(db["a"])
        change(db["b"])
        db.create_collection("c")
    assert restored(tmp_path) == before


def test_a_drop_moves_the_backup_to_a_later_state(db, tmp_path):
    for name in "ab":
        write(db.create_collection(name), 0)

    def drop():  # it frees the collection only after the backup's current step
        eventually(lambda: "c" in db)
        db.drop_collection("b")

    with running(drop), stalled_backup(db, tmp_path / "backup"):
        change(db["a"])
        db.create_collection("c").put("from b", {"turn": 0})
        eventually(lambda: "b" not in db)
    assert restored(tmp_path) == contents(db)


@pytest.mark.parametrize("evict", [False, True])
def test_a_backup_beyond_max_memory_leaves_its_snapshot(tmp_path, evict):
    with velocity.open(max_memory=6 << 20, evict=evict) as db:
        write(db.create_collection("a"), 0)
        with stalled_backup(db, tmp_path / "backup"):
            db["a"].delete_many(f"d{n}" for n in range(10, COUNT))
        assert restored(tmp_path) == contents(db)
