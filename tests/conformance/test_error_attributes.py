"""Every backend raises errors with the same attributes."""

import pytest

from velocity import BatchOperation, VelocityError


def failure(call, *args):
    with pytest.raises(VelocityError) as raised:
        call(*args)
    return raised.value


def test_collections(db, users):
    error = failure(db.collection, "usres")
    assert error.code == "collection_not_found"
    assert error.problem == "collection 'usres' does not exist"
    assert error.remedy == "Create it with create_collection('usres')"
    error = failure(db.drop_collection, "usres")
    assert (error.code, error.remedy) == ("collection_not_found", None)
    error = failure(db.create_collection, "users")
    assert error.code == "collection_exists" and "if_not_exists" in error.remedy
    db.drop_collection("users")
    assert failure(users.put, "a", {}).code == "collection_dropped"


def test_documents(users):
    users.put("a", {})
    error = failure(users.insert, "a", {})
    assert (error.code, error.position) == ("document_exists", None) and "put()" in error.remedy
    assert failure(users.__getitem__, "b").code == "document_not_found"
    assert failure(users.update, "b", {"n": 1}).code == "document_not_found"


def test_positions(db, users):
    error = failure(db.batch, [BatchOperation("insert", "users", id, {}) for id in "aba"])
    assert (error.code, error.position) == ("document_exists", 2)
    assert str(error) == f"operation 2: {error.problem}. {error.remedy}"
    error = failure(users.put_many, [("a", {}), ("", {})])
    assert (error.position, str(error)) == (1, f"item 1: {error.problem}")


def test_suggestions(users):
    users.put("a", {})
    for error, name in (
        (failure(users.find, {"$or": [{"n": {"$gtt": 1}}]}), "$gt"),
        (failure(users.update, "a", {"$icn": {"n": 1}}), "$inc"),
        (failure(users.aggregate, [{"$mtch": {}}]), "$match"),
        (failure(users.aggregate, [{"$limit": 1}, {"$match": {"n": {"$gtt": 1}}}]), "$gt"),
    ):
        assert (error.code, error.suggestions) == ("invalid_query", (name,))
        assert str(error) == f"{error.problem}. Did you mean {name!r}?"
