"""Stage results according to MongoDB's documentation.

Each name maps to (collections, pipeline on the first collection, results). The results may be in
any order unless the pipeline sorts them.
"""

import math
from datetime import UTC, datetime


def alike(a, b):
    """Return whether the results are equal, with a tolerance for floats."""
    if isinstance(a, float) or isinstance(b, float):
        return type(a) is type(b) and math.isclose(a, b, rel_tol=1e-12)
    if isinstance(a, dict):
        return (
            isinstance(b, dict)
            and a.keys() == b.keys()
            and all(alike(a[name], b[name]) for name in a)
        )
    if isinstance(a, list):
        return isinstance(b, list) and len(a) == len(b) and all(map(alike, a, b))
    return type(a) is type(b) and a == b


def as_bag(found, wanted):
    rest = list(found)
    for each in wanted:
        match = next((other for other in rest if alike(other, each)), None)
        if match is None:
            return False
        rest.remove(match)
    return not rest


def day(number, hour=0):
    return datetime(2026, 3, number, hour, tzinfo=UTC)


SALES = {
    "a": {"shop": "x", "day": day(1), "n": 10},
    "b": {"shop": "y", "day": day(1), "n": 5},
    "c": {"shop": "x", "day": day(2), "n": 4},
    "d": {"shop": "x", "day": day(4), "n": 6},
}
GAPS = {
    "a": {"t": 0, "v": 1},
    "b": {"t": 1},
    "c": {"t": 3, "v": None},
    "d": {"t": 4, "v": 9},
    "e": {"t": 5},
}
STAFF = {"ann": {}, "bob": {"boss": "ann"}, "cid": {"boss": "bob"}, "dan": {"boss": "cid"}}
SECRETS = {
    "a": {"level": 1, "in": {"level": 5, "x": 1}, "all": [{"level": 1}, {"level": 9}]},
    "b": {"level": 7},
}

KEEP_LOW = {"$cond": [{"$lte": ["$level", 3]}, "$$DESCEND", "$$PRUNE"]}
BY_DAY = {"sortBy": {"day": 1}, "partitionBy": "$shop"}


def windows(**output):
    return [
        {"$setWindowFields": {**BY_DAY, "output": {"r": output}}},
        {"$sort": {"_id": 1}},
        {"$project": {"r": 1}},
    ]


def results(*values):
    return [{"_id": id, "r": value} for id, value in zip("abcde", values)]


PIPELINES = {
    "$bucket": (
        {"sales": SALES},
        [{"$bucket": {"groupBy": "$n", "boundaries": [0, 5, 8], "default": "more"}}],
        [{"_id": 0, "count": 1}, {"_id": 5, "count": 2}, {"_id": "more", "count": 1}],
    ),
    "$bucketAuto": (
        {"sales": SALES},
        [{"$bucketAuto": {"groupBy": "$n", "buckets": 2, "output": {"ids": {"$push": "$_id"}}}}],
        [
            {"_id": {"min": 4, "max": 6}, "ids": ["c", "b"]},
            {"_id": {"min": 6, "max": 10}, "ids": ["d", "a"]},
        ],
    ),
    "$bucketAuto in a series": (
        {"sales": SALES},
        [{"$bucketAuto": {"groupBy": "$n", "buckets": 2, "granularity": "R5"}}],
        [
            {"_id": {"min": 2.5, "max": 6.3}, "count": 3},
            {"_id": {"min": 6.3, "max": 16.0}, "count": 1},
        ],
    ),
    "$densify": (
        {"gaps": {"a": {"t": 1, "k": "x"}, "b": {"t": 4, "k": "x"}}},
        [
            {
                "$densify": {
                    "field": "t",
                    "partitionByFields": ["k"],
                    "range": {"step": 1, "bounds": "full"},
                }
            }
        ],
        [
            {"_id": "a", "t": 1, "k": "x"},
            {"k": "x", "t": 2},
            {"k": "x", "t": 3},
            {"_id": "b", "t": 4, "k": "x"},
        ],
    ),
    "$densify of days": (
        {"sales": {"a": {"day": day(1)}}},
        [
            {
                "$densify": {
                    "field": "day",
                    "range": {"step": 1, "unit": "day", "bounds": [day(1), day(4)]},
                }
            }
        ],
        [{"_id": "a", "day": day(1)}, {"day": day(2)}, {"day": day(3)}],
    ),
    "$documents": (
        {"sales": SALES},
        [{"$documents": [{"a": 1}]}, {"$set": {"b": 2}}],
        [{"a": 1, "b": 2}],
    ),
    "$fill": (
        {"gaps": GAPS},
        [
            {"$fill": {"sortBy": {"t": 1}, "output": {"v": {"method": "linear"}}}},
            {"$fill": {"output": {"v": {"value": 0}}}},
            {"$project": {"r": "$v"}},
        ],
        results(1, 3.0, 7.0, 9, 0),
    ),
    "$fill with the last": (
        {"gaps": GAPS},
        [
            {"$fill": {"sortBy": {"t": 1}, "output": {"v": {"method": "locf"}}}},
            {"$project": {"r": "$v"}},
        ],
        results(1, 1, 1, 9, 9),
    ),
    "$graphLookup": (
        {"staff": STAFF},
        [
            {"$match": {"_id": "dan"}},
            {
                "$graphLookup": {
                    "from": "staff",
                    "startWith": "$boss",
                    "connectFromField": "boss",
                    "connectToField": "_id",
                    "as": "up",
                    "maxDepth": 1,
                    "depthField": "far",
                }
            },
            {"$project": {"up._id": 1, "up.far": 1}},
        ],
        [{"_id": "dan", "up": [{"_id": "cid", "far": 0}, {"_id": "bob", "far": 1}]}],
    ),
    "$group with n": (
        {"sales": SALES},
        [
            {"$sort": {"n": 1}},
            {
                "$group": {
                    "_id": "$shop",
                    "r": {"$firstN": {"input": "$n", "n": 2}},
                    "top": {"$top": {"sortBy": {"n": -1}, "output": "$_id"}},
                }
            },
        ],
        [{"_id": "x", "r": [4, 6], "top": "a"}, {"_id": "y", "r": [5], "top": "b"}],
    ),
    "$group with others": (
        {"sales": SALES},
        [
            {"$match": {"shop": "x"}},
            {"$sort": {"n": 1}},
            {
                "$group": {
                    "_id": None,
                    "a": {"$bottomN": {"n": 2, "sortBy": {"n": 1}, "output": "$n"}},
                    "b": {"$maxN": {"n": 2, "input": "$n"}},
                    "c": {"$median": {"input": "$n", "method": "approximate"}},
                    "d": {"$mergeObjects": {"shop": "$shop"}},
                    "e": {"$stdDevSamp": "$n"},
                }
            },
            {"$set": {"e": {"$round": ["$e", 3]}}},
        ],
        [{"_id": None, "a": [6, 10], "b": [10, 6], "c": 6.0, "d": {"shop": "x"}, "e": 3.055}],
    ),
    "$lookup with a pipeline": (
        {"staff": STAFF, "sales": SALES},
        [
            {"$match": {"_id": "ann"}},
            {"$set": {"least": 5}},
            {
                "$lookup": {
                    "from": "sales",
                    "let": {"least": "$least"},
                    "as": "r",
                    "pipeline": [
                        {"$match": {"$expr": {"$gt": ["$n", "$$least"]}, "shop": "x"}},
                        {"$sort": {"n": 1}},
                        {"$project": {"_id": 0, "n": 1}},
                    ],
                }
            },
        ],
        [{"_id": "ann", "least": 5, "r": [{"n": 6}, {"n": 10}]}],
    ),
    "$lookup with both": (
        {"staff": {"ann": {"shop": "x"}}, "sales": SALES},
        [
            {
                "$lookup": {
                    "from": "sales",
                    "localField": "shop",
                    "foreignField": "shop",
                    "as": "r",
                    "pipeline": [{"$match": {"n": {"$gt": 5}}}, {"$count": "n"}],
                }
            }
        ],
        [{"_id": "ann", "shop": "x", "r": [{"n": 2}]}],
    ),
    "$redact": (
        {"secrets": SECRETS},
        [{"$redact": KEEP_LOW}],
        [{"_id": "a", "level": 1, "all": [{"level": 1}]}],
    ),
    "$replaceWith": (
        {"secrets": SECRETS},
        [{"$match": {"_id": "a"}}, {"$replaceWith": "$in"}],
        [{"level": 5, "x": 1}],
    ),
    "$replaceRoot": (
        {"secrets": SECRETS},
        [
            {"$match": {"_id": "a"}},
            {"$replaceRoot": {"newRoot": {"$mergeObjects": ["$in", {"y": 2}]}}},
        ],
        [{"level": 5, "x": 1, "y": 2}],
    ),
    "$set and $unset": (
        {"secrets": SECRETS},
        [{"$set": {"x.y": 1}}, {"$unset": ["in", "all.level"]}, {"$match": {"_id": "a"}}],
        [{"_id": "a", "level": 1, "all": [{}, {}], "x": {"y": 1}}],
    ),
    "$sortByCount": (
        {"sales": SALES},
        [{"$sortByCount": "$shop"}],
        [{"_id": "x", "count": 3}, {"_id": "y", "count": 1}],
    ),
    "$unionWith": (
        {"staff": {"ann": {}}, "sales": SALES},
        [
            {
                "$unionWith": {
                    "coll": "sales",
                    "pipeline": [{"$match": {"n": 5}}, {"$project": {"n": 1}}],
                }
            }
        ],
        [{"_id": "ann"}, {"_id": "b", "n": 5}],
    ),
    "a sum so far": (
        {"sales": SALES},
        windows(**{"$sum": "$n", "window": {"documents": ["unbounded", "current"]}}),
        results(10, 5, 14, 20),
    ),
    "a mean of neighbours": (
        {"sales": SALES},
        windows(**{"$avg": "$n", "window": {"documents": [-1, 1]}}),
        results(7.0, 5.0, 20 / 3, 5.0),
    ),
    "a range of days": (
        {"sales": SALES},
        windows(**{"$push": "$n", "window": {"range": [-1, "current"], "unit": "day"}}),
        results([10], [5], [10, 4], [6]),
    ),
    "$shift": (
        {"sales": SALES},
        windows(**{"$shift": {"output": "$n", "by": 1, "default": 0}}),
        results(4, 0, 6, 0),
    ),
    "$rank": (
        {"sales": SALES},
        [
            {
                "$setWindowFields": {
                    "sortBy": {"day": 1},
                    "output": {"r": {"$rank": {}}, "d": {"$denseRank": {}}},
                }
            },
            {"$project": {"r": ["$r", "$d"]}},
        ],
        results([1, 1], [1, 1], [3, 2], [4, 3]),
    ),
    "$documentNumber": ({"sales": SALES}, windows(**{"$documentNumber": {}}), results(1, 1, 2, 3)),
    "$expMovingAvg": (
        {"sales": SALES},
        windows(**{"$expMovingAvg": {"input": "$n", "N": 3}}),
        results(10, 5, 7.0, 6.5),
    ),
    "$derivative": (
        {"sales": SALES},
        windows(
            **{"$derivative": {"input": "$n", "unit": "day"}, "window": {"documents": [-1, 0]}}
        ),
        results(None, None, -6.0, 1.0),
    ),
    "$integral": (
        {"sales": SALES},
        windows(**{"$integral": {"input": "$n", "unit": "day"}}),
        results(17.0, 0, 17.0, 17.0),
    ),
    "$covariancePop": (
        {"gaps": {"a": {"t": 1}, "b": {"t": 3}}},
        [
            {"$setWindowFields": {"output": {"r": {"$covariancePop": ["$t", "$t"]}}}},
            {"$project": {"r": 1}},
        ],
        results(1.0, 1.0),
    ),
}
