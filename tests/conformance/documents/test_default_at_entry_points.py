"""Every entry point converts its documents, filters, updates and projections with `default`."""

from collections.abc import Iterator
from uuid import UUID

import pytest

from support.waiting import DEADLINE, run_async
from velocity import BatchOperation, Compare

OLD, NEW = UUID(int=1), UUID(int=2)
MATCH = {"owner": OLD}
TAGGED = {"tags": {"$elemMatch": {"$eq": OLD}}}
UPDATES = {  # each gives the document the tag NEW
    "merge": ({"tags": [NEW]}, None),
    "operator": ({"$addToSet": {"tags": NEW}}, None),
    "pipeline": ([{"$set": {"tags": [NEW]}}], None),
    "array filters": ({"$set": {"tags.$[tag]": NEW}}, [{"tag": OLD}]),
}


class Opaque:
    """Only `default` makes a document of it."""


def default(value):
    if isinstance(value, Opaque):
        return {"tags": [NEW]}
    return list(value) if isinstance(value, Iterator) else str(value)


@pytest.fixture
def db(scratch):
    db = scratch.open(default=default)
    db.create_collection("jobs").put("a", {"owner": OLD, "tags": [OLD]})
    return db


def in_transaction(db, name, *args, **kwargs):
    with db.transaction() as tx:
        tx.put("jobs", "other", {})  # its queries must then evaluate the filter themselves
        return getattr(tx, name)("jobs", *args, **kwargs)


def by_name(db, name, *args, **kwargs):
    return getattr(db, name)("jobs", *args, **kwargs)


def on_handle(db, name, *args, **kwargs):
    return getattr(db["jobs"], name)(*args, **kwargs)


def callers(need):
    calls = [on_handle, by_name, pytest.param(in_transaction, marks=pytest.mark.needs(need))]
    return pytest.mark.parametrize("call", calls)


def has_new_tag(db):
    return str(NEW) in db["jobs"]["a"]["tags"]


@callers("queries_in_transactions")
def test_queries(db, call):
    for _ in range(2):  # the second round has cached plans
        assert call(db, "count", MATCH) == len(call(db, "find", MATCH)) == 1
        assert call(db, "find_one", MATCH, fields=TAGGED)["tags"] == [str(OLD)]
        assert call(db, "find_one", {"tags": OLD}, fields=["tags.$"])["tags"] == [str(OLD)]


@callers("atomic")
@pytest.mark.parametrize("form", UPDATES)
def test_update(db, call, form):
    update, filters = UPDATES[form]
    call(db, "update", "a", update, array_filters=filters)
    assert has_new_tag(db)


@callers("atomic")
@pytest.mark.needs("atomic")
def test_compare_and_swap(db, call):
    assert call(db, "compare_and_swap", "a", MATCH, Opaque()) and has_new_tag(db)


@pytest.mark.needs("atomic")
@pytest.mark.parametrize("name", ["update_where", "find_one_and_update"])
@pytest.mark.parametrize("form", UPDATES)
def test_updates_by_filter(db, name, form):
    update, filters = UPDATES[form]
    assert on_handle(db, name, MATCH, update, array_filters=filters) and has_new_tag(db)


@pytest.mark.needs("atomic")
def test_the_projection_of_a_claim(db):
    assert db["jobs"].find_one_and_update(MATCH, {"n": 1}, fields=TAGGED)["tags"] == [str(OLD)]
    assert db["jobs"].find_one_and_delete(MATCH, fields=TAGGED)["tags"] == [str(OLD)]


@pytest.mark.needs("atomic")
@pytest.mark.parametrize("conditional", [False, True])
@pytest.mark.parametrize("target", [{"id": "a"}, {"filter": MATCH}], ids=["id", "filter"])
@pytest.mark.parametrize("form", UPDATES)
def test_operations(db, conditional, target, form):
    update, filters = UPDATES[form]
    operations = [BatchOperation("update", "jobs", fields=update, array_filters=filters, **target)]
    if conditional:
        assert db.transact([Compare("jobs", "a", MATCH)], operations).succeeded
    else:
        db.batch(operations)
    assert has_new_tag(db)


def test_a_batch_converts_each_value_once(db):
    db.batch(
        [
            BatchOperation("put", "jobs", "b", {"n": iter([1, 2])}),
            BatchOperation("put", "jobs", "a", Opaque()),
            BatchOperation("update", "jobs", None, {"n": 1}, filter={"owner": NEW}, upsert=True),
        ]
    )
    assert db["jobs"]["b"]["n"] == [1, 2] and has_new_tag(db)
    assert db["jobs"].count({"owner": str(NEW)}) == 1


def test_bulk_writes(db):
    jobs = db["jobs"]
    jobs.put_many({"b": MATCH})
    jobs.insert_many([("c", MATCH)])
    jobs.add_many([MATCH])
    assert jobs.setdefault("d", MATCH)["owner"] == str(OLD)
    jobs.update("e", {"$set": MATCH}, upsert=True)
    assert jobs.delete_where(MATCH) == 6


def test_pipelines_and_cursors(db):
    jobs, pipeline = db["jobs"], [{"$match": MATCH}, {"$project": {"to": {"$literal": NEW}}}]
    expected = [{"_id": "a", "to": str(NEW)}]
    assert jobs.aggregate(pipeline) == list(jobs.aggregate_cursor(pipeline)) == expected
    assert [each["tags"] for each in jobs.cursor(MATCH, fields=TAGGED)] == [[str(OLD)]]
    assert jobs.distinct("owner", MATCH) == [str(OLD)]


def test_columns(db):
    pytest.importorskip("pyarrow")
    assert len(db["jobs"].to_arrow(["owner"], MATCH)) == len(db["jobs"].to_arrow(None, MATCH)) == 1


def test_a_partial_index(db):
    db["jobs"].create_index("n", where=MATCH)
    assert [index.where for index in db["jobs"].indexes] == [{"owner": str(OLD)}]


@pytest.mark.needs("watch")
def test_a_change_stream(db):
    with db["jobs"].watch({"owner": NEW}) as changes:
        db["jobs"].put_many({"b": MATCH, "c": {"owner": NEW}})
        assert changes.next(DEADLINE).id == "c"


@pytest.mark.needs("atomic")
def test_a_queue(db):
    queue = db.queue("mail", keep=None)
    queue.put(MATCH)
    with db.transaction() as tx:
        tx.enqueue(queue, MATCH)
    first, second = queue.claim_many(2)
    first.done(NEW)
    with db.transaction() as tx:
        tx.done(second, NEW)
    assert first.body == second.body == {"owner": str(OLD)}
    assert queue.get(first.id).result == queue.get(second.id).result == str(NEW)


@pytest.mark.needs("atomic")
def test_asyncio(scratch):
    async def main():
        async with scratch.open_async(default=default) as db:
            jobs = await db.create_collection("jobs")
            for update, filters in UPDATES.values():
                await jobs.put("a", {"owner": OLD, "tags": [OLD]})
                assert (await jobs.find_one(MATCH, fields=TAGGED))["tags"] == [str(OLD)]
                await db.update("jobs", "a", update, array_filters=filters)
                assert await jobs.count({"tags": NEW}) == 1
            assert (await db.transact([Compare("jobs", "a", MATCH)])).succeeded

    run_async(main())
