"""Random filters, sorts, groups and distinct values, with the embedded engine as the oracle."""

import os
from collections import Counter
from contextlib import suppress

import pytest

import velocity
from support.random_queries import RandomQueries
from support.seeds import SEED
from velocity import QueryError, SchemaError
from velocity._core.usage import unchecked
from velocity.py.language.expressions.sort import sort_key
from velocity.py.mongodb.client.transfer import Transfer
from velocity.py.mongodb.reads.filters import translate_filter
from velocity.py.values.ordering import order_key

CASES = int(os.environ.get("VELOCITY_TEST_CASES", "200"))
INDEXES = ["a", "b", "a.b", "a.a", "_v", "~", "tags", "text", ["number", "-time"]]


def outcome(call):
    try:
        return call()
    except QueryError as error:
        return str(error)


def check_filter(ours, theirs, make, tally) -> None:
    filter = make.filter()
    expected = outcome(lambda: sorted(each.id for each in ours.find(filter)))
    assert outcome(lambda: sorted(each.id for each in theirs.find(filter))) == expected, filter
    if not isinstance(expected, str):
        assert theirs.count(filter) == len(expected), filter
        tally["filters"] += 1
        tally["exact"] += translate_filter(filter).exact
        tally["selective"] += 0 < len(expected) < len(ours)


def check_sort(ours, theirs, make, tally) -> None:
    filter, sort = make.choice([{}, make.filter()]), make.sort()
    limit, offset = make.choice([None, 1, 3, 10]), make.choice([0, 0, 2, 30])

    def found(collection):
        documents = collection.find(filter, sort=sort, limit=limit, offset=offset)
        return [sort_key({**each.fields, "_id": each.id}, sort) for each in documents]

    def aggregated(collection):
        pipeline = [{"$match": filter}, {"$sort": dict(sort)}, {"$skip": offset}]
        return [sort_key(each, sort) for each in collection.aggregate(pipeline)]

    keys = make.choice([found, found, found, aggregated])
    case = keys.__name__, filter, sort, limit, offset
    assert outcome(lambda: keys(theirs)) == outcome(lambda: keys(ours)), case


def check_group(ours, theirs, make, tally) -> None:
    pipeline = [{"$match": make.choice([{}, make.filter()])}, {"$group": make.group()}]

    def described(collection):
        """Of equal keys and extremes, such as 1 and 1.0, any may be returned. Sums have a type."""
        sums = [name for name in ("first", "_v") if "$sum" in pipeline[1]["$group"][name]]
        return sorted(
            (order_key(each), [type(each[name]).__name__ for name in sums], offsets(each))
            for each in collection.aggregate(pipeline)
        )

    transfer = Transfer()
    found = transfer.measure(lambda: outcome(lambda: described(theirs)))
    assert found == outcome(lambda: described(ours)), pipeline
    tally["groups"] += 1
    tally["grouped by MongoDB"] += not transfer.remedies


def check_distinct(ours, theirs, make, tally) -> None:
    path, filter = make.sort()[0][0], make.choice([{}, make.filter()])

    def described(collection):
        values = collection.distinct(path, filter)
        return order_key(values), offsets(values)

    assert outcome(lambda: described(theirs)) == outcome(lambda: described(ours)), (path, filter)


def offsets(value) -> list:
    if isinstance(value, dict):
        return offsets([value[name] for name in sorted(value)])
    if isinstance(value, list):
        return [offset for each in value for offset in offsets(each)]
    return [value.utcoffset()] if getattr(value, "tzinfo", None) else []


@pytest.mark.parametrize("indexes", [[], INDEXES], ids=["unindexed", "indexed"])
@pytest.mark.parametrize("native_types", [False, True], ids=["legacy", "native"])
@pytest.mark.filterwarnings("ignore::velocity.UsageWarning")
def test_results_equal_those_of_the_embedded_engine(db, indexes, native_types):
    tally = Counter()
    make = RandomQueries(SEED + len(indexes), native_types)
    with velocity.open() as embedded:
        ours, theirs = (
            (each.create_collection if native_types else each._create_legacy)("things")
            for each in (embedded, db)
        )
        for fields in indexes:
            ours.create_index(fields)
        for number in range(120):
            with suppress(SchemaError):  # it cannot be indexed
                unchecked(ours.put, make.choice(["a", "é", "ab"]) + str(number), make.document())
        theirs.put_many(ours.values())
        for fields in indexes:
            theirs.create_index(fields)
        differences = []
        for _ in range(CASES):
            others = make.choice([check_sort, check_sort, check_group, check_distinct])
            for check in (check_filter, others):
                try:
                    unchecked(check, ours, theirs, make, tally)  # with any operands
                except (AssertionError, velocity.StorageError) as error:
                    differences.append(str(error)[:400])
    assert not differences, "\n".join([*differences[:20], f"{len(differences)} in all"])
    assert tally["filters"] > 0.8 * CASES, tally
    assert tally["selective"] > 0.2 * tally["filters"], tally
    assert tally["exact"] > 0.55 * tally["filters"], tally
    assert tally["grouped by MongoDB"] > 0.1 * tally["groups"] > 0, tally
