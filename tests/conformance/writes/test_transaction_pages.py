"""A transaction's `find` with a limit, after writes of its own."""

import random
import tracemalloc

import pytest

from velocity import ConflictError

pytestmark = pytest.mark.needs("atomic", "queries_in_transactions")


def test_a_page_is_a_slice_of_the_complete_result(db, users):
    rng, odd = random.Random(0), {"odd": True}
    users.put_many((f"u{n:02}", {"n": n // 2, "odd": n % 3 > 0}) for n in range(20))
    with db.transaction() as tx:
        for _ in range(25):
            id = f"u{rng.randrange(25):02}"
            if rng.random() < 0.4:
                tx.delete("users", id)
            else:
                tx.put("users", id, {"n": rng.randrange(12), "odd": rng.random() < 0.7})
            sort = rng.choice([["n", "_id"], ["-n", "-_id"]])
            limit, offset = rng.choice([0, 1, 2, 5, 2**70]), rng.choice([0, 0, 3, 30])
            everything = tx.find("users", odd, sort=sort).documents
            page = tx.find("users", odd, sort=sort, limit=limit, offset=offset)
            assert page.documents == everything[offset : offset + limit]
            assert page.total == len(everything)
            assert page.has_more == (offset + limit < len(everything))
            unsorted = tx.find("users", odd, limit=3).documents
            assert len({each.id for each in unsorted}) == 3
            assert all(each in everything for each in unsorted)


def test_total_is_that_of_the_time_of_the_query(db, users):
    users.put_many((f"u{n}", {}) for n in range(9))
    with db.transaction() as tx:
        tx.delete("users", "u0")
        page = tx.find("users", limit=1)
        tx.delete("users", "u1")
    assert page.total == 8


def test_ids_that_another_writer_has_inserted_do_not_shorten_a_page(db, users):
    users.put("last", {"n": 9})
    tx = db.transaction()
    for n in range(5):
        tx.insert("users", f"u{n}", {"n": 10})
        users.put(f"u{n}", {"n": n})
    assert tx.find_one("users", sort="n").id == "last"
    with pytest.raises(ConflictError):
        tx.commit()


def peak_of(call):
    call()  # the first call may import modules
    tracemalloc.start()
    try:
        assert call() is not None
        return tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()


def test_a_claim_takes_about_the_memory_of_a_query_outside_a_transaction(db, users):
    count, size = 200, 20_000
    users.create_index(["state", "n"])
    users.put_many((f"u{n}", {"state": 0, "n": n, "text": "x" * size}) for n in range(count))
    with db.transaction() as tx:
        tx.update("users", tx.find_one("users", {"state": 0}, sort="n").id, {"state": 1})
        outside = peak_of(lambda: users.find_one({"state": 0}, sort="n"))
        inside = peak_of(lambda: tx.find_one("users", {"state": 0}, sort="n"))
        assert tx.find_one("users", {"state": 0}, sort="n").id == "u1"
    assert inside < outside + count * size / 2
