"""The cases of the query language's own tests have the same results on MongoDB."""

import itertools

import pytest

import velocity
from support.models import language_expressions
from support.models.filter_cases import Cases
from support.models.language_edges import CASES, OPERATORS, VALUES, WANTED, answer
from support.models.language_pipelines import PIPELINES, as_bag
from support.models.query_cases import INDEXES, QueryCases, answers, check
from support.mongodb import TIMEOUT, new_database
from velocity.py.mongodb.reads.filters import translate_filter


@pytest.fixture(scope="module")
def load():
    """Replaces the documents of a collection. That is much faster than creating one."""
    with new_database() as url, velocity.connect(url, timeout=TIMEOUT) as db:

        def load(name, documents):
            collection = db.create_collection(name, if_not_exists=True)
            if {each.id: each.to_dict() for each in collection.values()} != documents:
                collection.delete_where({})
                collection.put_many(documents.items())
            return collection

        yield load


def ids(documents) -> list[str]:
    return sorted(each.id for each in documents)


@pytest.mark.parametrize("name", PIPELINES)
def test_stages(load, name):
    collections, pipeline, wanted = PIPELINES[name]
    first, *_ = [load(*each) for each in collections.items()]
    assert as_bag(first.aggregate(pipeline), wanted)
    if "$documents" not in pipeline[0]:
        assert as_bag(first.aggregate([{"$match": {"absent": None}}, *pipeline]), wanted)


@pytest.mark.parametrize("documents, pipeline, wanted", CASES["pipelines"])
def test_edge_cases_of_pipelines(load, documents, pipeline, wanted):
    some = load("c", {f"{at:02}": each for at, each in enumerate(documents)})
    assert answer(lambda: some.aggregate(pipeline)) == wanted


@pytest.mark.parametrize("document, filter, fields, wanted", CASES["projections"])
def test_edge_cases_of_projections(load, document, filter, fields, wanted):
    assert load("c", {"00": document}).find_one(filter, fields=fields).to_dict() == wanted


def test_expressions_see_the_stored_values_unchanged(load):
    theirs = load("c", {"x": language_expressions.DOCUMENT})
    with velocity.open() as db:
        ours = db.create_collection("c")
        ours.put("x", language_expressions.DOCUMENT)
        for name, cases in language_expressions.EXPRESSIONS.items():
            pipeline = [{"$match": {"_id": "x"}}, {"$project": {"is": {name: cases[0][0]}}}]
            found, wanted = (answer(lambda: c.aggregate(pipeline)) for c in (theirs, ours))  # noqa: B023
            assert repr(found) == repr(wanted), pipeline


@pytest.mark.parametrize("path", ["a", "a.b"])
def test_comparisons_with_every_type(load, path):
    documents = {f"{at:02}": {"a": value} for at, value in enumerate(VALUES)} | {"none": {}}
    theirs = load("c", documents)
    with velocity.open() as db:
        ours = db.create_collection("c")
        ours.put_many(documents.items())
        filters = [{path: {name: value}} for name, value in itertools.product(OPERATORS, VALUES)]
        filters += [
            {path: {"$gte": 1}, "$expr": {name: [f"${path}", value]}}
            for name, value in itertools.product(OPERATORS, WANTED)
        ]
        for filter in filters:
            assert ids(theirs.find(filter)) == ids(ours.find(filter)), filter


def test_filters_agree_with_the_oracle(load):
    """Half of their field names are digits, so MongoDB evaluates fewer of them than is usual."""
    seeds = [Cases(seed) for seed in range(20)]
    documents = {f"{n}-{at}": each.document() for n, each in enumerate(seeds) for at in range(5)}
    some, filters = load("c", documents), [each.filter() for each in seeds for _ in range(15)]
    for filter in filters:
        assert ids(some.find(filter)) == sorted(answers(documents, filter)), filter
    assert sum(translate_filter(each).exact for each in filters) > 0.3 * len(filters)


@pytest.mark.parametrize("indexed", [False, True])
def test_sorted_pages_agree_with_the_oracle(load, indexed):
    cases = QueryCases(1 + indexed)
    documents = cases.documents(40)
    some = load("indexed" if indexed else "c", documents)
    for at, (fields, _, where) in enumerate(INDEXES if indexed else ()):
        if isinstance(fields, str) or not where:
            some.create_index(fields, where=where, name=f"index {at}")
    for _ in range(30):
        limit, offset = cases.random.choice([None, 0, 1, 5, 50]), cases.random.choice([0, 0, 1, 7])
        check(some, documents, cases.query_filter(list(documents)), cases.sort(), limit, offset)
