"""A reader that has seen one document of a batch sees all the others."""

import time
from contextlib import nullcontext

import pytest

import velocity
from support.threads import repeating
from support.waiting import repeat_until

SIZE = 3000  # per collection; such a batch is applied without the GIL
LAST = f"d{SIZE - 1}"


def write_turn(db, turn):
    with db.transaction() as tx:
        for name in "first", "second":
            for n in range(SIZE):
                tx.put(name, f"d{n}", {"turn": turn})
        tx.put("second", f"only {turn}", {"turn": turn})
        tx.delete("second", f"only {turn - 1}")


def check(first, second):
    turn = first["d0"]["turn"]
    assert second[LAST]["turn"] >= turn
    assert f"only {turn - 1}" not in second
    assert len({each["turn"] for each in second.get_many([LAST, "d0", "d1000"])}) == 1
    return turn


@pytest.mark.parametrize("read_only", [False, True])
def test_a_batch_appears_at_one_moment(store, read_only):
    if read_only and not store.durable:
        pytest.skip("memory-only lacks read-only processes")
    db = store.open()
    db.create_collection("first")
    db.create_collection("second").create_index("turn")
    write_turn(db, 0)
    opened = velocity.open(**store.settings(read_only=True)) if read_only else nullcontext(db)
    with opened as reader, repeating(lambda number: write_turn(db, number + 1)) as turns:
        first, second = reader["first"], reader["second"]
        for _ in repeat_until(lambda: len(turns) > 20):
            check(first, second)
            time.sleep(0)
        for _ in repeat_until(lambda: len(turns) > 30):  # queries may wait, and so are separate
            assert second.find_one({"turn": {"$lt": check(first, second)}}) is None
            assert len(second) == SIZE + 1


def test_a_failed_swap_never_reports_part_of_a_batch(db):
    first, second = db.create_collection("first"), db.create_collection("second")
    second.create_index("turn")
    write_turn(db, 0)

    def reported(collection, id):
        result = collection.compare_and_swap(id, {"turn": -1}, {})
        assert not result
        return result.current_value

    with repeating(lambda number: write_turn(db, number + 1)) as turns:
        for _ in repeat_until(lambda: len(turns) > 20):
            turn = reported(first, "d0")["turn"]
            assert reported(second, LAST)["turn"] >= turn
            assert reported(second, f"only {turn - 1}") is None
            time.sleep(0)
