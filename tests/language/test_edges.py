"""Edge cases of the query language. The last value of each case in edges.json is the result from
MongoDB 8.3.7."""

import pytest

import velocity
from support.models.language_edges import CASES, answer


@pytest.fixture(params=[(), ("a", "a.b", "name")], ids=["scan", "indexed"])
def some(request):
    with velocity.open() as db:
        made = db.create_collection("c")
        for path in request.param:
            made.create_index(path)
        yield made


@pytest.mark.parametrize("expression, wanted", CASES["expressions"])
def test_expressions(some, expression, wanted):
    some.put("00", {"name": "a"})
    assert (
        answer(
            lambda: some.aggregate([{"$match": {"name": "a"}}, {"$project": {"r": expression}}])[0][
                "r"
            ]
        )
        == wanted
    )


@pytest.mark.parametrize("documents, pipeline, wanted", CASES["pipelines"])
def test_pipelines(some, documents, pipeline, wanted):
    some.put_many((f"{at:02}", each) for at, each in enumerate(documents))
    assert answer(lambda: some.aggregate(pipeline)) == wanted


@pytest.mark.parametrize("document, filter, update, wanted", CASES["updates"])
def test_updates(some, document, filter, update, wanted):
    some.put("00", document)
    assert answer(lambda: some.find_one_and_update(filter, update).to_dict()) == wanted


@pytest.mark.parametrize("document, filter, fields, wanted", CASES["projections"])
def test_projections(some, document, filter, fields, wanted):
    some.put("00", document)
    assert some.find_one(filter, fields=fields).to_dict() == wanted
