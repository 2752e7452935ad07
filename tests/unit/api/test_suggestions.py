"""Errors about a misspelt collection, consistency level or key suggest the nearest name."""

import pytest

import velocity
from velocity import BatchOperation, ConfigError, ConsistencyError, NotFoundError, QueryError
from velocity.py.api.database import SUGGESTIONS_MAX


@pytest.fixture
def db():
    with velocity.open() as db:
        db.create_collection("users")
        yield db


def message_of(kind, call, *args, **kwargs):
    with pytest.raises(kind) as raised:
        call(*args, **kwargs)
    return str(raised.value)


@pytest.mark.parametrize("method", ["collection", "__getitem__", "count", "drop_collection"])
def test_misspelt_collection(db, method):
    message = message_of(NotFoundError, getattr(db, method), "usres")
    assert message.startswith("collection 'usres' does not exist. Did you mean 'users'?")


def test_unrelated_collection_name_gets_no_suggestion(db):
    assert "Did you mean" not in message_of(NotFoundError, db.collection, "orders")


def test_client_gets_one_suggestion(db):
    with velocity.serve(db, "127.0.0.1:0") as server, velocity.connect(*server.addresses) as client:
        message = message_of(NotFoundError, client.collection, "usres")
    assert message.count("Did you mean 'users'?") == 1


def test_names_are_not_compared_when_there_are_many(db):
    for number in range(SUGGESTIONS_MAX):
        db.create_collection(f"tenant {number}")
    assert "Did you mean" not in message_of(NotFoundError, db.collection, "usres")


def test_misspelt_consistency_level(db):
    message = message_of(ConsistencyError, db["users"].get, "ada", consistency="locl")
    assert message.endswith("got 'locl'. Did you mean 'local'?")


def test_misspelt_kind_of_operation(db):
    message = message_of(QueryError, db.batch, [BatchOperation("insrt", "users", "ada", {})])
    assert message.startswith("operation 0: ") and message.endswith("Did you mean 'insert'?")


def test_misspelt_key_of_a_condition(db):
    message = message_of(QueryError, db.transact, [{"collection": "users", "exist": True}])
    assert message.endswith("Did you mean 'exists'?")


def test_misspelt_url_scheme():
    message = message_of(ConfigError, velocity.connect, "velocty://unused")
    assert message.endswith("Did you mean 'velocity'?")


def test_misspelt_setting():
    assert "Did you mean 'share'?" in message_of(ConfigError, velocity.open, shared=True)
