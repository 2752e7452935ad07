"""Without a filter or a sort, queries and dataframes return the documents in id order."""

import random
from dataclasses import dataclass

import pytest

from support.waiting import run_async

# Some are prefixes of others, and UTF-8 orders the last two differently than UTF-16.
ODD_IDS = ["1", "10", "9", "a" * 40, "a" * 41, "é", "\uffff", "\U0001f600"]
IDS = sorted([*ODD_IDS, *(f"d{n:03}" for n in range(300))])
NOTHING = [{}, {"filter": {}}, {"sort": []}, {"filter": {}, "sort": {}}]


@dataclass
class Row:
    n: int


def fields_at(position):
    """Return fields of varying size and type, of which some are missing."""
    mixed = [position, "x" * (position % 7), None, [position], 0.5][position % 5]
    text = {"text": "y" * (position * 7 % 60)} if position % 3 else {}
    return {"n": position, "mixed": mixed, **text}


def shuffled_pairs():
    pairs = [(id, fields_at(position)) for position, id in enumerate(IDS)]
    random.Random(1).shuffle(pairs)
    return pairs


@pytest.fixture
def rows(db):
    rows = db.create_collection("rows")
    rows.put_many(shuffled_pairs())
    return rows


def ids_of(documents):
    return [each.id for each in documents]


def check_queries(find, find_one, ids):
    for nothing in NOTHING:
        assert ids_of(find(**nothing)) == ids
        assert find_one(**nothing).id == ids[0]
    assert ids_of(find(fields=["n"])) == ids
    assert ids_of(find(limit=10)) == ids[:10]
    assert ids_of(find(offset=290)) == ids[290:]
    assert ids_of(find(limit=10, offset=20, fields=["n"])) == ids[20:30]
    assert find_one(fields=["n"]).id == ids[0]


def test_queries_and_cursors(rows):
    assert ids_of(rows.values()) == IDS
    check_queries(rows.find, rows.find_one, IDS)
    assert ids_of(rows.cursor(batch_size=50)) == IDS
    assert ids_of(rows.cursor({}, limit=150, offset=20)) == IDS[20:170]
    assert rows.find()[:] == rows.find().documents


def test_typed_queries(db, rows):
    typed = db.collection("rows", Row)
    assert typed.find().ids == IDS
    assert [each.n for each in typed.cursor(offset=300)] == [*range(300, len(IDS))]
    assert typed.find_one() == Row(0)


def test_asyncio(scratch):
    async def main():
        async with scratch.open_async() as db:
            rows = await db.create_collection("rows")
            await rows.put_many(shuffled_pairs())
            for _ in range(2):  # the second time with cached plans
                assert ids_of(await rows.find()) == IDS
                assert ids_of(await rows.find(limit=5, offset=5)) == IDS[5:10]
                assert (await rows.find_one()).id == IDS[0]
                assert [each.id async for each in rows.cursor()] == IDS

    run_async(main())


def test_pages_continue_after_inserts(db):
    posts, seen = db.create_collection("posts"), []
    posts.add_many({"n": n} for n in range(100))
    for offset in range(0, 100, 10):
        seen += [post["n"] for post in posts.find(limit=10, offset=offset)]
        posts.add_many([{"n": -1}] * 20)
    assert seen == [*range(100)]


@pytest.mark.needs("atomic", "queries_in_transactions")
def test_a_transaction_sorts_its_own_writes_in(db, rows):
    with db.transaction() as tx:

        def check(ids):
            check_queries(
                lambda **options: tx.find("rows", **options),
                lambda **options: tx.find_one("rows", **options),
                ids,
            )

        check(IDS)
        for id in ("d010+", "0", "d005"):
            tx.put("rows", id, {"n": -1})
        tx.delete("rows", "d001")
        check(sorted({*IDS, "d010+", "0"} - {"d001"}))


@pytest.mark.needs("snapshots")
def test_a_snapshot(db, rows):
    with db.snapshot() as snapshot:
        rows.delete_many(IDS[::9])
        rows.put("0", {"n": -1})
        old = snapshot["rows"]
        check_queries(old.find, old.find_one, IDS)
        assert ids_of(old.cursor()) == IDS
        pytest.importorskip("numpy")
        for _ in range(3):
            assert old.column("n").tolist() == [*range(len(IDS))]


def test_dataframes(rows):
    pytest.importorskip("pandas")
    expected = [fields_at(position) for position in range(len(IDS))]
    for filter in (None, {}):
        table = rows.to_arrow(["n", "text"], filter).to_pydict()
        assert table["_id"] == IDS
        assert table["text"] == [each.get("text") for each in expected]
        assert rows.to_pandas(filter=filter)["mixed"].tolist() == [it["mixed"] for it in expected]
        assert rows.column("n", filter).tolist() == [*range(len(IDS))]


def test_a_repeated_column_stays_in_order_between_writes(rows):
    pytest.importorskip("numpy")
    rng = random.Random(2)
    for step in range(40):
        assert rows.column("n").tolist() == [each["n"] for each in rows.values()]
        rows.count({"n": {"$gt": step}})  # it shares the cached column
        rows.put_many((f"d{rng.randrange(400):03}", {"n": rng.random()}) for _ in range(step % 30))
        rows.delete(f"d{rng.randrange(400):03}")


@pytest.mark.needs("atomic", "queue_rules")
def test_the_jobs_of_a_queue(db):
    queue, ids = db.queue("mail"), [f"job{n:02}" for n in range(40)]
    for id in random.Random(3).sample(ids, len(ids)):
        queue.put(id, id=id)
    queue.pause()  # which stores a hidden document
    assert ids_of(queue.jobs.find()) == ids_of(queue.jobs.cursor()) == ids
    assert queue.jobs.find_one().id == ids[0]
    assert ids_of(queue.jobs.find(offset=9)) == ids[9:]
    assert [row["_id"] for row in queue.jobs.aggregate([{"$skip": 9}])] == ids[9:]
    pytest.importorskip("numpy")
    assert queue.jobs.column("body").tolist() == ids
