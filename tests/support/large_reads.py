"""Reads with small results that pass through a whole collection.

`python -m support.large_reads DIRECTORY` runs them with a small cache. It prints JSON: for each,
the bytes by which the peak resident size has grown since they all ran on a few documents.
"""

import json
import sys
import tempfile

import velocity
from support.scan_memory import peak

CACHE_SIZE = 4  # MiB
ORDERS = 60
IN_PYTHON = {"$redact": "$$KEEP"}  # it is never pushed down, nor are the stages after it
TOTAL = {"$group": {"_id": None, "total": {"$sum": "$n"}}}
UNWOUND = [{"$unwind": "$found"}, {"$group": {"_id": None, "total": {"$sum": "$found.n"}}}]
COUNTED = {"$project": {"count": {"$size": "$found"}}}
COMPUTED = {"$set": {"m": {"$multiply": ["$n", -1]}}}
ONE = {"$limit": 1}


def store(directory, count: int, size: int) -> None:
    """Store `count` products of `size` bytes, and a few orders."""
    with velocity.open(directory, storage_mode="persistent", cache_size=CACHE_SIZE) as db:
        products, step = db.create_collection("products"), 1 + 2_000_000 // (size + 200)
        products.create_index("indexed")
        for start in range(0, count, step):
            products.put_many(
                (f"p{n}", {"n": n, "indexed": n, "same": 0, "parent": n // 8, "text": "x" * size})
                for n in range(start, min(count, start + step))
            )
        numbers = (n * count // ORDERS for n in range(ORDERS))
        db.create_collection("orders").put_many(
            (f"o{at}", {"product": f"p{n}", "n": n, "same": 0}) for at, n in enumerate(numbers)
        )


def lookup(local: str, foreign: str, **more) -> dict:
    fields = {"from": "products", "localField": local, "foreignField": foreign, "as": "found"}
    return {"$lookup": fields | more}


def correlated(operator: str, *stages) -> dict:
    pipeline = [{"$match": {"$expr": {operator: ["$n", "$$n"]}}}, *stages]
    return {
        "$lookup": {"from": "products", "let": {"n": "$n"}, "pipeline": pipeline, "as": "found"}
    }


def ancestors(field: str) -> dict:
    path = {"startWith": "$n", "connectFromField": "parent", "connectToField": field}
    return {"$graphLookup": {"from": "products", "as": "found"} | path}


def reads(db) -> dict:
    """Return functions by name."""
    products, orders = db["products"], db["orders"]
    last = len(products) - 2
    ranked = {"sortBy": {"n": -1}, "output": {"rank": {"$rank": {}}}, "partitionBy": "$parent"}
    joins = {
        "join by id": [lookup("product", "_id"), *UNWOUND],
        "join by index": [lookup("n", "indexed"), COUNTED],
        "join without an index": [lookup("n", "n"), COUNTED],
        "join in Python": [IN_PYTHON, lookup("product", "_id"), *UNWOUND],
        "two joins": [lookup("product", "_id"), lookup("n", "indexed"), *UNWOUND],
        "join by equality": [correlated("$eq", {"$project": {"n": 1}}), *UNWOUND],
        "join by inequality": [ONE, correlated("$gte", TOTAL)],
        "join with everything": [ONE, lookup("same", "same"), *UNWOUND],
        "graph by index": [ancestors("indexed"), COUNTED],
        "graph without an index": [ancestors("n"), COUNTED],
        "union": [{"$unionWith": "products"}, TOTAL],
    }
    pipelines = {
        "facet": [{"$facet": {"total": [TOTAL], "count": [{"$count": "n"}]}}],
        "sample": [{"$sample": {"size": last}}, TOTAL],
        "window": [{"$setWindowFields": ranked}, TOTAL],
        "leading sort": [{"$sort": {"n": 1}}, {"$skip": last}],
        "later sort": [COMPUTED, {"$sort": {"m": 1}}, TOTAL],
        "sort by text": [COMPUTED, {"$sort": {"text": 1}}, TOTAL],
        "later page": [COMPUTED, {"$sort": {"m": 1}}, {"$skip": last}, ONE],
        "top": [{"$group": {"_id": 0, "top": {"$top": {"sortBy": {"n": 1}, "output": "$$ROOT"}}}}],
    }
    return {
        **{name: lambda each=each: orders.aggregate(each) for name, each in joins.items()},
        **{name: lambda each=each: products.aggregate(each) for name, each in pipelines.items()},
        "deep page": lambda: products.find(sort="n", offset=last, limit=1),
        "deep page of an index": lambda: products.find(
            {"indexed": {"$gte": 0}}, sort="n", limit=1, offset=last
        ),
        "fields": lambda: products.find(sort="n", limit=5000, fields=["n"]),
        "explain": lambda: products.explain({}, sort="n", limit=1, offset=last),
        "distinct": lambda: products.distinct("same"),
        "sorted cursor": lambda: sum(1 for _ in products.cursor(sort="n")),
        "scan": lambda: sum(1 for _ in products.scan(limit=10**9)),
    }


def _run(directory):
    with velocity.open(directory, storage_mode="persistent", cache_size=CACHE_SIZE) as db:
        for name, read in reads(db).items():
            assert read(), name
            yield name, peak()


def main(directory) -> None:
    with tempfile.TemporaryDirectory() as few:
        store(few, 10, 10)
        before = max(size for _, size in _run(few))
    print(json.dumps({name: size - before for name, size in _run(directory)}))


if __name__ == "__main__":
    main(sys.argv[1])
