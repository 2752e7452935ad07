"""When columns are cached, and when their memory is freed.

tests/property/test_column_cache.py checks that cached columns match the documents.
"""

from datetime import UTC, datetime

import pytest

import velocity
from support.waiting import repeat_until
from velocity import MemoryLimitError

COUNT = 2000


def cached(db) -> int:
    return db.stats().extra["column_memory"]


def fill(db, count=COUNT, **more):
    users = db.create_collection("users")
    users.put_many(
        (f"u{n}", {"n": n, "state": "even odd".split()[n % 2], **more}) for n in range(count)
    )
    return users


@pytest.mark.parametrize(
    "read",
    [
        lambda users: users._columns(["n"])[0].count,
        lambda users: users.count({"state": "odd", "n": {"$gte": 0}}),
        lambda users: users.aggregate([{"$group": {"_id": "$state", "sum": {"$sum": "$n"}}}]),
    ],
    ids=["column", "count", "aggregate"],
)
def test_the_second_read_caches(read):
    with velocity.open() as db:
        users = fill(db)
        first = read(users)
        assert cached(db) < COUNT * 2
        assert read(users) == first
        assert COUNT * 9 < cached(db) < COUNT * 40
        assert read(users) == first
        before = db.stats().memory_usage
        users._clear_column_cache()
        assert cached(db) == 0
        assert db.stats().memory_usage < before - COUNT * 9


def test_dropping_a_collection_frees_its_columns():
    with velocity.open() as db:
        users = fill(db)
        for _ in range(2):
            users.count({"n": {"$lt": 10}})
        assert cached(db) > COUNT * 9
        db.drop_collection("users")
        assert cached(db) == 0


def test_an_expired_document_has_no_row():
    """The row disappears at the expiry time, even before the document is removed."""
    with velocity.open() as db:
        users = fill(db)
        for _ in range(2):
            assert users._columns(["n"])[0].count == COUNT
        for turn in range(30):
            users.insert(f"short{turn}", {"n": -1}, ttl=0.01)
            doc = users.get(f"short{turn}")
            # Busy-wait, because the reaper also wakes at that instant.
            for _ in repeat_until(lambda doc=doc: doc is None or datetime.now(UTC) > doc.expires):
                pass
            assert users._columns(["n"])[0].count == COUNT
        assert cached(db) > COUNT * 9


def test_long_or_high_cardinality_strings_are_not_cached():
    with velocity.open() as db:
        users = db.create_collection("users")
        users.put_many((f"u{n}", {"long": "x" * 300, "name": f"name {n}"}) for n in range(70_000))
        for _ in range(3):
            for field in ("long", "name"):
                [data] = users._columns([field])
                assert data.count == len(users)
            assert users.count({"name": "name 7"}) == 1
        assert cached(db) < 70_000


def test_columns_are_evicted_for_documents():
    """As many documents fit under max_memory as without cached columns."""
    counts = []
    for reads in (0, 3):
        with velocity.open(max_memory=8 << 20) as db:
            users = fill(db, 20_000)
            for _ in range(reads):
                assert users._columns(["n"])[0].count == 20_000
            assert bool(cached(db)) == bool(reads)
            with pytest.raises(MemoryLimitError):
                for n in range(1_000_000):
                    users.insert(f"more{n}", {"text": "x" * 100})
            assert db.stats().memory_usage <= 8 << 20
            assert cached(db) == 0
            counts.append(len(users))
    assert counts[1] == pytest.approx(counts[0], rel=0.01)


def test_a_column_that_exceeds_the_budget_is_not_filled_again(tmp_path):
    """Each attempt would cost more than a scan, and discard the other columns."""
    with velocity.open(tmp_path, storage_mode="persistent", cache_size=1) as db:
        users = db.create_collection("users")
        users.put_many((f"u{n}", {"n": n, "text": f"{n:0250}"}) for n in range(2 * COUNT))
        for query in [{"text": {"$gt": ""}}] * 2 + [{"n": {"$gte": 0}}] * 2:
            assert users.count(query) == 2 * COUNT
        before = cached(db)
        assert users.count({"text": {"$gt": ""}}) == 2 * COUNT
        assert cached(db) == before > COUNT * 9
