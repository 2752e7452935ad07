"""The methods of a collection."""

from functools import partial
from tempfile import NamedTemporaryFile

from support.growth.case import Case, drain
from support.growth.counts import LINEAR, SCAN, STREAM
from support.growth.dataset import DAY, GROUPS, Dataset
from support.waiting import DEADLINE
from velocity import Schema

NEW = {"n": -1, "group": 0}
VISIT = {"$inc": {"visits": 1}}
TOTALS = {"$group": {"_id": "$group", "total": {"$sum": "$m"}}}
JOIN = {"$lookup": {"from": "users", "localField": "m", "foreignField": "n", "as": "to"}}
PAIRS = {"$group": {"_id": None, "pairs": {"$sum": {"$size": "$to"}}}}
MIB = 1 << 20
# A scan of the hash table reads a leaf of up to 4,096 documents at a time.
ONE_LEAF = {"documents": 4096, "disk_bytes": 20 * MIB, "memory": 3 * MIB}
BUFFERS = {"memory": 3 * MIB}  # the documents of the large database have 12 MiB
PAGES = {"memory": 7 * MIB}  # a server and its client hold several copies of a page
ONE_SLICE = {"disk_bytes": 3 * MIB, "memory": 2 * MIB}  # of an index

Atomic = partial(Case, needs=("atomic",))
Indexed = partial(Case, indexed=True)


def _small_collection(d):
    d.db._create_legacy(d.new).put("a", {"net": "1.50"})
    d.cleanup.callback(d.db.drop_collection, d.new)


def ten(d: Dataset) -> dict:
    return {"n": {"$gte": d.n, "$lt": d.n + 10}}


def first(d: Dataset, cursor):
    return next(d.cleanup.enter_context(cursor))


def report(*stages: dict) -> Case:
    """A pipeline that reads every document for a few rows. Python may evaluate it."""
    return Case(lambda d: d.users.aggregate(list(stages)), SCAN | {"python_calls"}, PAGES)


def popitem(d: Dataset) -> str:
    id, document = d.users.popitem()
    d.cleanup.callback(d.users.put, id, document.fields)  # a later case may require it
    return id


def watch(d: Dataset) -> bool:
    changes = d.cleanup.enter_context(d.users.watch({"_id": d.new}))
    d.users.put(d.new, NEW)
    return changes.next(DEADLINE).id == d.new


def build_text_index(d: Dataset) -> None:
    d.users.evolve(Schema("users").add_field("name", "string", fulltext=True))
    d.users.search("w0")


def import_row(d: Dataset):
    with NamedTemporaryFile("w", suffix=".csv") as file:
        print(f"key,n\n{d.new},-1", file=file, flush=True)
        return d.users.import_file(file.name, id_field="key").documents


def one_row(d: Dataset):
    import pyarrow

    return pyarrow.table({"key": [d.new], "n": [-1]})


BY_ID = {
    "get": Case(lambda d: d.users.get(d.id)),
    "get missing": Case(lambda d: d.users.get(d.new) is None),
    "get_many": Case(lambda d: all(d.users.get_many(d.ids))),
    "add": Case(lambda d: d.users.add(NEW)),
    "add_many": Case(lambda d: d.users.add_many([NEW, NEW])),
    "insert": Case(lambda d: d.users.insert(d.new, NEW)),
    "insert_many": Case(lambda d: d.users.insert_many([(d.new, NEW)])),
    "put": Case(lambda d: d.users.put(d.id, NEW)),
    "put expiring": Case(lambda d: d.users.put(d.id, NEW, ttl=DAY)),
    "put_many": Case(lambda d: d.users.put_many((id, NEW) for id in d.ids)),
    "replace": Case(lambda d: d.users.replace(d.id, NEW)),
    "update": Case(lambda d: d.users.update(d.id, NEW)),
    "update operators": Case(lambda d: d.users.update(d.id, VISIT)),
    "delete": Case(lambda d: d.users.delete(d.id)),
    "delete_many": Case(lambda d: d.users.delete_many(d.ids) == 2),
    "compare_and_swap": Atomic(lambda d: d.users.compare_and_swap(d.id, {"n": d.n}, NEW).success),
}
MAPPING = {
    "__contains__": Case(lambda d: d.users.__contains__(d.id)),
    "__getitem__": Case(lambda d: d.users.__getitem__(d.id)),
    "__setitem__": Case(lambda d: d.users.__setitem__(d.id, NEW) is None),
    "__delitem__": Case(lambda d: d.users.__delitem__(d.id) is None),
    "__len__": Case(lambda d: d.users.__len__()),
    "__iter__": Case(lambda d: drain(d.users.__iter__()), STREAM),
    "__iter__ first": Case(lambda d: next(d.users.__iter__())),
    "keys": Case(lambda d: drain(d.users.keys()), STREAM),
    "keys membership": Case(lambda d: d.id in d.users.keys()),
    "values": Case(lambda d: drain(d.users.values()), STREAM, PAGES),
    "items": Case(lambda d: drain(d.users.items()), STREAM, PAGES),
    "pop": Atomic(lambda d: d.users.pop(d.id)),
    "popitem": Atomic(popitem),
    "setdefault": Case(lambda d: d.users.setdefault(d.new, NEW)),
    # It lists the ids first, so that it deletes no document that is inserted during the call.
    "clear": Case(lambda d: d.users.clear() is None, LINEAR, destructive=True),
}
QUERIES = {
    "scan": Case(lambda d: drain(d.users.scan()), STREAM, PAGES),
    "scan page": Case(lambda d: drain(d.users.scan(start=d.id, limit=10)) == 10),
    "scan prefix": Case(lambda d: drain(d.users.scan(d.id)) == 1),
    "scan last": Case(lambda d: next(d.users.scan(reverse=True))),
    "find": Indexed(lambda d: len(d.users.find(ten(d))) == 10),
    "find $in": Indexed(lambda d: d.users.find({"n": {"$in": [d.n, d.n + 5]}})),
    "find $or": Indexed(lambda d: d.users.find({"$or": [{"n": d.n}, {"group": GROUPS}]})),
    "find ids": Case(lambda d: d.users.find({"_id": {"$in": d.ids}})),
    "find page": Indexed(lambda d: d.users.find({"group": 1}, sort="-n", limit=10)),
    "find merged page": Indexed(
        lambda d: d.users.find({"group": {"$in": [1, 2]}}, sort="n", limit=10)
    ),
    "find page of ids": Case(lambda d: d.users.find({"_id": {"$gt": d.id}}, sort="_id", limit=10)),
    "find page with ties": Indexed(
        lambda d: d.users.find({"n": {"$gt": d.n}}, sort=["n", "_id"], limit=10)
    ),
    "find newest with ties": Indexed(lambda d: d.users.find({}, sort=["-n", "_id"], limit=10)),
    "find unindexed": Case(lambda d: d.users.find({"m": d.n}), SCAN),
    "find unindexed top": Case(lambda d: d.users.find(sort="-m", limit=3), SCAN, BUFFERS),
    "find all": Case(lambda d: d.users.find(), LINEAR),
    "find_one": Indexed(lambda d: d.users.find_one({"n": d.n})),
    "find_one any": Case(lambda d: d.users.find_one()),
    "find_one of many": Indexed(lambda d: d.users.find_one({"group": 1})),
    "count": Indexed(lambda d: d.users.count(ten(d)) == 10),
    "count many": Indexed(
        lambda d: d.users.count({"group": 5}),
        before=lambda d: [d.users.count({"group": 0}) for _ in range(3)],  # prepares a statement
    ),
    "count all": Case(lambda d: d.users.count()),
    "count unindexed": Case(lambda d: d.users.count({"m": d.n}), SCAN),
    "count $expr": Case(
        lambda d: d.users.count({"$expr": {"$gt": ["$m", "$group"]}}),
        SCAN | {"python_calls"},
        BUFFERS,
    ),
    "distinct of lists": Case(lambda d: d.users.distinct("tags"), SCAN | {"python_calls"}, BUFFERS),
    "distinct": Indexed(lambda d: d.users.distinct("group", ten(d))),
    "distinct all": Case(lambda d: d.users.distinct("group"), SCAN),
    "aggregate": Indexed(lambda d: d.users.aggregate([{"$match": ten(d)}, TOTALS])),
    "aggregate top": Indexed(lambda d: d.users.aggregate([{"$sort": {"n": -1}}, {"$limit": 3}])),
    "aggregate groups": Case(lambda d: d.users.aggregate([TOTALS]), SCAN),
    "aggregate $sample": Case(
        lambda d: d.users.aggregate([{"$sample": {"size": 3}}]), SCAN | {"python_calls"}, BUFFERS
    ),
    "aggregate $lookup": Indexed(
        lambda d: d.users.aggregate([{"$match": {"n": d.n}}, JOIN])[0]["to"]
    ),
    "aggregate by month": report(
        {"$set": {"net": {"$cond": [{"$gt": ["$group", 4]}, {"$multiply": ["$m", 0.5]}, 0]}}},
        {"$group": {"_id": {"$month": "$at"}, "net": {"$sum": "$net"}}},
        {"$sort": {"net": -1}},
        {"$limit": 3},
    ),
    "aggregate $unwind": report({"$unwind": "$tags"}, {"$sortByCount": "$tags"}),
    "aggregate $count": report(
        {"$project": {"k": {"$add": ["$m", 1]}}}, {"$match": {"k": {"$gt": 9}}}, {"$count": "all"}
    ),
    "aggregate joined groups": Case(  # for many rows, the engine builds a hash table
        lambda d: d.users.aggregate([{"$match": {"m": {"$mod": [100, 1]}}}, JOIN, PAIRS]),
        SCAN | {"python_calls", "memory"},
    ),
    "cursor": Case(lambda d: drain(d.users.cursor(batch_size=100)), STREAM, BUFFERS),
    "cursor sorted": Indexed(
        lambda d: drain(d.users.cursor(sort="n", batch_size=100)), STREAM, BUFFERS
    ),
    "cursor first": Case(lambda d: first(d, d.users.cursor(batch_size=10)), bounds=ONE_LEAF),
    "cursor sorted first": Indexed(
        lambda d: first(d, d.users.cursor(sort="n", batch_size=10)), bounds=ONE_SLICE
    ),
    "cursor filtered first": Indexed(
        lambda d: first(d, d.users.cursor({"group": 1}, batch_size=10)), bounds=ONE_LEAF
    ),
    "cursor rare first": Indexed(lambda d: first(d, d.users.cursor(ten(d), batch_size=10))),
    "aggregate_cursor first": Case(
        lambda d: first(d, d.users.aggregate_cursor([{"$set": {"k": "$m"}}], batch_size=10)),
        bounds=ONE_LEAF,
    ),
    "aggregate_cursor": Case(
        lambda d: drain(d.users.aggregate_cursor([{"$set": {"k": "$m"}}], batch_size=100)),
        STREAM,
        BUFFERS,
    ),
    "explain": Indexed(lambda d: d.users.explain(ten(d)), needs=("explain",)),
    "search": Case(
        lambda d: d.users.search(f"w{d.n}", ["name"]),
        before=build_text_index,
        needs=("search",),
        destructive=True,
    ),
    "watch": Case(watch, needs=("watch",)),
}
BY_FILTER = {
    "find_one_and_update": Atomic(
        lambda d: d.users.find_one_and_update({"group": 1}, VISIT, sort="-n"), indexed=True
    ),
    "find_one_and_update upsert": Atomic(
        lambda d: d.users.find_one_and_update({"n": -d.n}, VISIT, upsert=True), indexed=True
    ),
    "find_one_and_delete": Atomic(lambda d: d.users.find_one_and_delete({"n": d.n}), indexed=True),
    "update_where": Indexed(lambda d: d.users.update_where({"n": d.n}, VISIT)),
    "update_where limit": Indexed(lambda d: d.users.update_where({"group": 1}, VISIT, limit=2)),
    "update_where many": Case(lambda d: d.users.update_where({"group": 1}, VISIT), LINEAR),
    "update_where in batches": Case(
        lambda d: d.users.update_where({"group": 1}, VISIT, batch_size=50), LINEAR
    ),
    "delete_where": Indexed(lambda d: d.users.delete_where({"n": d.n})),
    "delete_where unindexed": Case(lambda d: d.users.delete_where({"m": d.n}), SCAN),
}
COLUMNS = {
    "column": Indexed(lambda d: len(d.users.column("m", ten(d))) == 10),
    "column all": Case(lambda d: len(d.users.column("m")), LINEAR),
    "to_arrow": Indexed(lambda d: len(d.users.to_arrow(["m"], ten(d))) == 10),
    "to_arrow without fields": Indexed(lambda d: len(d.users.to_arrow(filter=ten(d))) == 10),
    "to_arrow all": Case(lambda d: len(d.users.to_arrow(["m"])), LINEAR),
    "to_pandas": Indexed(lambda d: len(d.users.to_pandas(["m"], ten(d))) == 10),
    "import_file": Case(import_row),
    "export_file": Indexed(lambda d: d.users.export_file("/dev/null", filter=ten(d)) == 10),
    "put_arrow": Case(lambda d: d.users.put_arrow(d.prepared, "key"), before=one_row),
}
DEFINITION = {
    "name": Case(lambda d: d.users.name),
    "native_types": Case(lambda d: d.users.native_types == d.db.capabilities.native_types),
    "consistency": Case(lambda d: d.users.consistency is not None),
    "change_count": Case(lambda d: d.users.change_count >= 0, needs=("change_count",)),
    "schema": Case(lambda d: d.users.schema is None),
    "shard": Case(lambda d: d.users.shard),
    "indexes": Case(lambda d: d.users.indexes),
    "evolve": Case(
        lambda d: d.users.evolve({"fields": {"n": "int"}}) is None,
        SCAN,
        before=lambda d: d.cleanup.callback(d.users.evolve, None),
    ),
    "migrate_types": Case(
        lambda d: d.db[d.new].migrate_types({"net": "decimal"}).native_types,
        before=_small_collection,
        needs=("native_types",),
    ),
    "create_index": Case(
        lambda d: d.users.create_index("m", name="m"),
        SCAN | {"memory"},
        before=lambda d: d.cleanup.callback(d.users.drop_index, "m"),
    ),
    "create_index existing": Case(lambda d: d.users.create_index("n")),
    "drop_index": Case(
        lambda d: d.users.drop_index("m") is None,
        before=lambda d: d.users.create_index("m", name="m"),
    ),
}
CASES = BY_ID | MAPPING | QUERIES | BY_FILTER | COLUMNS | DEFINITION
