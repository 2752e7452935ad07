"""Errors for common mistakes name the remedy."""

import pytest

import velocity


@pytest.fixture
def db():
    with velocity.open() as db:
        db.create_collection("users").create_index("a")
        yield db


def test_the_suggestion_precedes_the_advice_to_create_a_collection(db):
    with pytest.raises(velocity.NotFoundError, match=r"mean 'users'\? Otherwise, create it with"):
        db.collection("usres")


@pytest.mark.parametrize(("name", "hint"), [("usres", ". Did you mean 'users'?"), ("jobs", "")])
def test_a_failed_drop_does_not_advise_creating_the_collection(db, name, hint):
    with pytest.raises(velocity.NotFoundError) as failed:
        db.drop_collection(name)
    assert str(failed.value) == f"collection {name!r} does not exist{hint}"


def test_a_missing_index_lists_the_existing_ones(db):
    with pytest.raises(velocity.NotFoundError, match="Existing indexes: a_1$"):
        db["users"].drop_index("a")


@pytest.mark.parametrize(
    ("name", "hint"), [("$mean", r"mean '\$avg'"), ("$paint", r"expected one of .*\$sum")]
)
def test_an_unknown_accumulator(db, name, hint):
    with pytest.raises(velocity.QueryError, match=hint):
        db["users"].aggregate([{"$group": {"_id": None, "n": {name: "$a"}}}])


@pytest.mark.parametrize("schema", [{"name": str}, {"age": "int"}])
def test_a_field_map_is_not_a_schema(db, schema):
    with pytest.raises(velocity.SchemaError, match="Put the fields under 'fields'"):
        db.create_collection("people", schema)


def test_a_field_map_that_could_be_a_schema_is_rejected(db):
    with pytest.raises(velocity.SchemaError, match="named 'string' and has no fields"):
        db.create_collection("people", {"name": "string"})
    people = db.create_collection("people")
    with pytest.raises(velocity.SchemaError, match="named 'INT' and has no fields"):
        people.evolve({"name": "INT"})
    assert people.schema is None
    for intended in ({"name": "people"}, velocity.Schema("date"), {"name": "date", "fields": {}}):
        people.evolve(intended)


def test_a_missing_await():
    with pytest.raises(AttributeError, match="'create_collection'.*Use `await`"):
        velocity.aio.open().create_collection("users")
