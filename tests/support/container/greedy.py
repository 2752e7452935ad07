"""The forms of each method that take or return as much as they can."""

from collections.abc import Callable
from functools import partial
from itertools import islice
from typing import Any

from support.container.dataset import Dataset
from support.growth.case import Case, drain
from support.growth.cases.collection import JOIN, NEW, VISIT
from support.growth.counts import LINEAR
from support.growth.dataset import id_of
from support.waiting import DEADLINE
from velocity import BatchOperation, Compare, HistoryLostError, Query, Schema

FITTING_BYTES = 24 << 20  # of documents in a large call that must work
KEY_MAX = 1000  # characters that an index can hold
EVERY = {"n": {"$gte": 0}}  # by an index
IN_PYTHON = {"$redact": "$$KEEP"}  # this and the later stages are never pushed down
COUNTED = {"$count": "n"}
PUSHED = {"$group": {"_id": "$group", "all": {"$push": "$data"}}}
RANKED = {"$setWindowFields": {"sortBy": {"m": 1}, "output": {"rank": {"$rank": {}}}}}

Greedy = partial(Case, linear=LINEAR)  # may raise MemoryLimitError
Changing = partial(Case, destructive=True)
GreedyChanging = partial(Greedy, destructive=True)


def fitting(d: Dataset) -> int:
    return FITTING_BYTES // d.shape.document_size


def some(d: Dataset) -> dict[str, Any]:
    return {"n": {"$gte": d.size - fitting(d)}}


def new_pairs(d: Dataset):
    return d.shape.pairs(prefix=d.new)


def puts(d: Dataset):
    return (BatchOperation("put", "users", id, fields) for id, fields in new_pairs(d))


def pipeline(*stages: dict) -> Case:
    return Greedy(lambda d: d.users.aggregate(list(stages)))


def in_transaction(call: Callable[[Dataset, Any], object]) -> Callable[[Dataset], object]:
    def run(d: Dataset) -> object:
        with d.db.transaction() as tx:
            return call(d, tx)

    return run


def in_snapshot(call: Callable[[Dataset, Any], object]) -> Callable[[Dataset], object]:
    return lambda d: call(d, d.cleanup.enter_context(d.db.snapshot())["users"])


def put_all(d: Dataset, tx: Any) -> int:
    return drain(tx.put("users", id, fields) for id, fields in new_pairs(d))


def rewrite_a_third(d: Dataset) -> int:
    return d.users.update_where(
        {"n": {"$gte": d.size * 2 // 3}}, VISIT, batch_size=fitting(d) // 10
    )


def rewrite_beside(d: Dataset, users: Any) -> bool:
    """The snapshot is revoked if its versions exceed their share of the cache."""
    rewrite_a_third(d)
    try:
        return "visits" not in users[id_of(d.size - 10)]
    except HistoryLostError:
        return True


def watch_history(d: Dataset) -> bool:
    with d.users.watch() as changes:
        token = changes.resume_token
    count = rewrite_a_third(d)
    with d.users.watch(since=token) as changes:
        return all(changes.next(DEADLINE) for _ in range(count))


def export_and_import(d: Dataset) -> bool:
    count = d.users.export_file(d.directory / "users.jsonl")
    return d.db.create_collection(d.new).import_file(d.directory / "users.jsonl").documents == count


def arrow_stream(d: Dataset) -> Any:
    import pyarrow

    schema = pyarrow.schema({"_id": pyarrow.string(), "data": pyarrow.string()})
    rows = ({"_id": id, "data": fields["data"]} for id, fields in new_pairs(d))
    slices = iter(lambda: list(islice(rows, fitting(d) // 10)), [])
    batches = (pyarrow.RecordBatch.from_pylist(each, schema) for each in slices)
    return pyarrow.RecordBatchReader.from_batches(schema, batches)


def search_field(d: Dataset, name: str, text: str) -> Any:
    d.users.evolve(Schema("users").add_field(name, "string", fulltext=True))
    return d.users.search(text, limit=d.size) is not None


def index(d: Dataset, *fields: str, **options: Any) -> bool:
    d.users.create_index(list(fields), name=d.new, **options)
    return d.users.drop_index(d.new) is None


READS = {
    "get_many all": Greedy(lambda d: d.users.get_many(d.all_ids)),
    "get_many fitting": Case(lambda d: d.users.get_many(islice(d.all_ids, fitting(d)))),
    "__iter__ list": Greedy(lambda d: list(d.users)),
    "keys list": Greedy(lambda d: list(d.users.keys())),
    "values list": Greedy(lambda d: list(d.users.values())),
    "items dict": Greedy(lambda d: dict(d.users.items())),
    "scan list": Greedy(lambda d: list(d.users.scan())),
    "scan dicts": Greedy(lambda d: [each.to_dict() for each in d.users.scan(reverse=True)]),
    "find everything": Greedy(lambda d: d.users.find({})),
    "find by index": Greedy(lambda d: d.users.find(EVERY, sort="n")),
    "find by ids": Greedy(lambda d: d.users.find({"_id": {"$gte": "u"}})),
    "find sorted": Greedy(lambda d: d.users.find({}, sort="-m")),
    "find projected": Greedy(lambda d: d.users.find({}, fields=["data", "tags"])),
    "find computed": Greedy(lambda d: d.users.find({}, fields={"data": {"$toUpper": "$data"}})),
    "find last page": Case(lambda d: d.users.find({}, sort="m", limit=3, offset=d.size - 100)),
    "find fitting": Case(lambda d: len(d.users.find(some(d), sort="-m")) == fitting(d)),
    "find to_pandas": Greedy(lambda d: len(d.users.find(limit=3 * fitting(d)).to_pandas())),
    "find_one sorted": Case(lambda d: d.users.find_one({}, sort="data")),
    "count by text": Case(lambda d: d.users.count({"data": {"$gt": "8"}})),
    "count by text repeated": Case(
        lambda d: all(d.users.count({"data": {"$gt": c}}) for c in "123")
    ),
    "distinct numbers": Greedy(lambda d: d.users.distinct("m")),
    "distinct texts": Greedy(lambda d: d.users.distinct("data")),
    "aggregate everything": pipeline(),
    "aggregate computed": pipeline({"$set": {"k": {"$add": ["$m", 1]}}}),
    "aggregate $sort": pipeline({"$sort": {"data": 1}}),
    "aggregate $group": pipeline({"$group": {"_id": "$data"}}, COUNTED),
    "aggregate $group by id": pipeline({"$group": {"_id": "$_id", "n": {"$sum": 1}}}),
    "aggregate $push": pipeline(PUSHED),
    "aggregate $addToSet": pipeline({"$group": {"_id": 0, "all": {"$addToSet": "$data"}}}),
    "aggregate $lookup all": pipeline(JOIN),
    "aggregate $lookup of many": pipeline(
        {"$limit": 9},
        {"$lookup": JOIN["$lookup"] | {"localField": "group", "foreignField": "group"}},
    ),
    "aggregate $facet": pipeline({"$facet": {"all": [COUNTED]}}),
    "aggregate $setWindowFields": pipeline(RANKED, COUNTED),
    "aggregate $bucketAuto": pipeline({"$bucketAuto": {"groupBy": "$data", "buckets": 3}}),
    "aggregate $sample all": pipeline({"$sample": {"size": 10**9}}),
    "aggregate $range": pipeline({"$set": {"all": {"$range": [0, 10**5]}}}),
    "aggregate $sort in Python": pipeline(IN_PYTHON, {"$sort": {"data": 1}}, COUNTED),
    "aggregate $push in Python": pipeline(IN_PYTHON, PUSHED),
    "cursor list": Greedy(lambda d: list(d.users.cursor())),
    "cursor fetchmany": Greedy(lambda d: d.users.cursor(batch_size=d.size).fetchmany(d.size)),
    "cursor unindexed sort": Greedy(lambda d: drain(d.users.cursor(sort="data"))),
    "aggregate_cursor list": Greedy(lambda d: list(d.users.aggregate_cursor([]))),
    "explain everything": Greedy(lambda d: d.users.explain({}, sort="m")),
    "query everything": Greedy(lambda d: d.db.query(Query("users"))),
    "column texts": Greedy(lambda d: len(d.users.column("data"))),
    "column names": Greedy(lambda d: len(d.users.column("name"))),
    "column lists": Greedy(lambda d: len(d.users.column("tags"))),
    "to_arrow everything": Greedy(lambda d: len(d.users.to_arrow())),
    "to_arrow by index": Greedy(lambda d: len(d.users.to_arrow(filter=EVERY))),
    "to_arrow small fields": Greedy(lambda d: len(d.users.to_arrow(["-data"]))),
    "to_pandas everything": Greedy(lambda d: len(d.users.to_pandas())),
    "to_pandas lists": Greedy(lambda d: len(d.users.to_pandas(["tags"]))),
    "snapshot find": Greedy(in_snapshot(lambda d, users: users.find({}))),
    "snapshot scan": Case(in_snapshot(lambda d, users: drain(users.scan()))),
    "transaction find": Greedy(in_transaction(lambda d, tx: tx.find("users", {}))),
    "transaction scan": Greedy(in_transaction(lambda d, tx: drain(tx.scan("users")))),
    "transaction get_many": Greedy(in_transaction(lambda d, tx: tx.get_many("users", d.all_ids))),
    "transaction get": Greedy(
        in_transaction(lambda d, tx: drain(tx.get("users", id) for id in d.all_ids))
    ),
}
WRITES = {
    "add_many all": GreedyChanging(lambda d: d.users.add_many(each for _, each in new_pairs(d))),
    "insert_many all": GreedyChanging(lambda d: d.users.insert_many(new_pairs(d))),
    "put_many all": GreedyChanging(lambda d: d.users.put_many(new_pairs(d))),
    "put_many shrinking": GreedyChanging(lambda d: d.users.put_many((id, NEW) for id in d.all_ids)),
    "put_many fitting": Case(lambda d: d.users.put_many(islice(d.shape.pairs(), fitting(d)))),
    "put_arrow all": GreedyChanging(lambda d: d.users.put_arrow(arrow_stream(d))),
    "delete_many all": GreedyChanging(lambda d: d.users.delete_many(d.all_ids)),
    "find_one_and_update sorted": Case(
        lambda d: d.users.find_one_and_update({}, VISIT, sort="data")
    ),
    "find_one_and_delete sorted": Case(lambda d: d.users.find_one_and_delete({}, sort="-m")),
    "update_where all": GreedyChanging(lambda d: d.users.update_where({}, VISIT)),
    "update_where computed": GreedyChanging(
        lambda d: d.users.update_where({}, [{"$replaceWith": {"copy": "$$ROOT"}}])
    ),
    "update_where growing": GreedyChanging(
        lambda d: d.users.update_where(some(d), {"more": "x" * 20 * d.shape.document_size})
    ),
    "delete_where all": GreedyChanging(lambda d: d.users.delete_where({})),
    "delete_where in batches": Changing(lambda d: d.users.delete_where({}, batch_size=1000)),
    "aggregate $out": GreedyChanging(lambda d: d.users.aggregate([{"$out": d.new}]) == []),
    "aggregate $merge": GreedyChanging(lambda d: d.users.aggregate([{"$merge": "other"}]) == []),
    "batch all": GreedyChanging(lambda d: d.db.batch(puts(d))),
    "batch by filter": GreedyChanging(
        lambda d: d.db.batch([BatchOperation("update", "users", fields=VISIT, filter={})])
    ),
    "transact all": GreedyChanging(lambda d: d.db.transact([], puts(d))),
    "transact comparisons": Greedy(
        lambda d: d.db.transact((Compare("users", id, exists=True) for id in d.all_ids), [])
    ),
    "transaction put": GreedyChanging(in_transaction(put_all)),
    "run_transaction update": GreedyChanging(
        lambda d: d.db.run_transaction(
            lambda tx: drain(
                tx.update("users", id_of(n), VISIT) for n in range(d.size // 2, d.size)
            )
        )
    ),
    "queue put_many": GreedyChanging(lambda d: d.queue.put_many(each for _, each in new_pairs(d))),
    "snapshot beside writes": Changing(in_snapshot(rewrite_beside)),
    "watch history": Changing(watch_history),
    "import_file all": Changing(export_and_import),
}
NAMED = {"name": {"$exists": True}}  # earlier cases add documents without a name
DEFINITION = {
    "create_index unique": Case(lambda d: index(d, "name", unique=True, where=NAMED)),
    "create_index lists": Case(lambda d: index(d, "tags", "at")),
    "create_index texts": Case(lambda d: d.shape.document_size > KEY_MAX or index(d, "data")),
    "search texts": Changing(lambda d: search_field(d, "data", "0")),
    "evolve default": Changing(
        lambda d: d.users.evolve(Schema("users").add_field("k", "int", default=1)) is None
    ),
    "migrate_types all": Changing(lambda d: d.users.migrate_types({"m": "decimal"}).native_types),
    "compact all": Changing(
        lambda d: d.db.compact() > 0,
        before=lambda d: d.users.delete_where({"group": {"$lt": 3}}, batch_size=1000),
    ),
}
CASES = READS | WRITES | DEFINITION
