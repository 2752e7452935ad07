"""Updates, projections and pipelines mean the same to a client as in the process that serves."""

import pytest

import velocity
from velocity import BatchOperation, QueryError
from velocity.py.api.methods import METHODS


def test_query_language_works_over_the_wire(served):
    address, _ = served
    with velocity.connect(address) as remote:
        users = remote.create_collection("people")
        users.put("a", {"n": 1, "l": [1, 5]})
        users.update("a", [{"$set": {"m": {"$add": ["$n", 1]}}}])
        users.update("a", {"$inc": {"l.$[x]": 1}}, array_filters=[{"x": {"$gt": 1}}])
        assert users["a"].to_dict() == {"n": 1, "l": [1, 6], "m": 2}
        assert users.update_where({"n": 7}, {"$set": {"k": 1}}, upsert=True) == 1
        assert users.distinct("n") == [1, 7]
        assert users.find_one_and_update({"n": 7}, {"k": 2}, ttl=500).expires is not None
        assert users.find_one_and_delete({"n": 7})["k"] == 2
        [found] = users.find({"l": 6}, fields={"l.$": 1})
        assert found.to_dict() == {"l": [6]}
        assert users.count({"$expr": {"$lt": ["$n", "$m"]}}) == 1
        operation = BatchOperation("update", "people", filter={"n": 1}, fields={"$inc": {"n": 1}})
        assert remote.batch([operation]) == [1]
        assert users.aggregate(
            [{"$set": {"n": {"$multiply": ["$n", 2]}}}, {"$project": {"_id": 0, "n": 1}}]
        ) == [{"n": 4}]
        with pytest.raises(QueryError, match=r"unknown expression operator '\$nope'"):
            users.aggregate([{"$set": {"n": {"$nope": 1}}}])


def test_pipeline_with_an_output_stage_is_not_read_only():
    assert (
        METHODS["aggregate"].only_reads([[{"$limit": 1}]])
        and METHODS["aggregate"].only_reads([[]])
        and METHODS["find"].only_reads([{}])
    )
    for last in ({"$out": "x"}, {"$merge": {"into": "x"}}):
        assert not METHODS["aggregate"].only_reads([[{"$limit": 1}, last]])
    assert not METHODS["put"].only_reads(["a", {}])
