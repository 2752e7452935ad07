"""Documents of several megabytes are read without a copy, but still behave as snapshots."""

import gc
import pickle
import threading

import pytest

import velocity
from support.backends import cases
from support.waiting import eventually, join

SIZES = (70_000, 300_000, 530_000, 1_000_000, 9_000_000)


def large(seed: int, size: int) -> dict[str, object]:
    return {"n": seed, "data": bytes([seed]) * size, "last": [seed, {"x": seed}]}


@pytest.mark.needs("atomic")
@pytest.mark.parametrize("size", cases(SIZES, large_writes=[9_000_000]))
def test_document_is_unchanged_by_later_writes(db, users, size):
    users.put("a", large(1, size))
    read = [users["a"], users.get("a"), users.get_many(["a"])[0], next(users.scan())]
    result = users.compare_and_swap("a", {"n": 1}, {"n": 9})
    for seed in range(2, 8):  # would reuse the old memory if it had been freed
        users.put("a", large(seed, size))
        users.put("b", large(seed, size))
    users.delete("a")
    for document in read:
        assert document["n"] == 1
        assert document["last"] == [1, {"x": 1}]
        assert document.fields == large(1, size)
    assert result.current_value == {**large(1, size), "n": 9}
    assert pickle.loads(pickle.dumps(read[0])) == read[0]


@pytest.mark.parametrize("drop", [False, True])
def test_document_outlives_its_collection_and_database(store, drop):
    db = store.open()
    users = db.create_collection("users")
    users.put("a", large(3, 2_000_000))
    document = users["a"]
    if drop:
        db.drop_collection("users")
    db.close()
    del users, db
    gc.collect()
    assert document.fields == large(3, 2_000_000)


def test_referenced_document_is_counted_only_until_it_is_replaced():
    with velocity.open() as db:
        users = db.create_collection("users")
        empty = db.stats().memory_usage
        users.put("a", large(1, 5_000_000))
        held = users["a"]
        users.put("a", {})
        eventually(lambda: db.stats().memory_usage < empty + 1_000_000)
        assert held.fields == large(1, 5_000_000)
        del held
        assert db.stats().memory_usage < empty + 1_000_000


def test_concurrent_readers_see_complete_documents(users):
    users.put("a", large(0, 600_000))
    stop = threading.Event()
    wrong = []

    def read():
        while not stop.is_set():
            document = users["a"]
            seed = document["n"]
            if document["data"] != bytes([seed]) * 600_000 or document["last"][0] != seed:
                wrong.append(seed)

    readers = [threading.Thread(target=read) for _ in range(2)]
    for reader in readers:
        reader.start()
    for turn in range(300):
        users.put("a", large(turn % 250, 600_000))
    stop.set()
    for reader in readers:
        join(reader)
    assert not wrong
